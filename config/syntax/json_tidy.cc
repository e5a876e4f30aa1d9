#include "config/syntax/json_tidy.h"

#include <algorithm>
#include <optional>

#include "config/syntax/source_text.h"

namespace pharos::agent {
namespace {

// The offset behind the comment that begins at `at`; `at` itself if none does, or if it does not
// end.
size_t EndOfComment(std::string_view json, size_t at) {
  const std::string_view rest = json.substr(at);
  if (rest.starts_with('#') || rest.starts_with("//")) {
    return std::min(json.find('\n', at), json.size());
  }
  const size_t end = rest.starts_with("/*") ? json.find("*/", at + 2) : std::string_view::npos;
  return end == std::string_view::npos ? at : end + 2;
}

// The offset after the quoted string that begins at `at`.
size_t EndOfJsonString(std::string_view json, size_t at) {
  for (++at; at < json.size() && json[at] != '"'; ++at) {
    if (json[at] == '\\') ++at;
  }
  return std::min(at + 1, json.size());
}

}  // namespace

std::string BlankExtras(std::string_view json) {
  std::string tidy(json);
  std::optional<size_t> comma;  // That may turn out to be the last of its object or list.
  char before = '[';            // The last octet that counts.
  for (size_t at = 0; at < json.size();) {
    const char c = json[at];
    if (c == ' ' || c == '\t' || c == '\r' || c == '\n') {
      ++at;
    } else if (const size_t length = UnicodeBlankLength(json.substr(at)); length > 0) {
      tidy.replace(at, length, length, ' ');
      at += length;
    } else if (const size_t end = EndOfComment(json, at); end > at) {
      for (; at < end; ++at) {
        if (json[at] != '\n') tidy[at] = ' ';
      }
    } else {
      if ((c == '}' || c == ']') && comma) tidy[*comma] = ' ';
      const bool behind_element = c == ',' && before != '{' && before != '[' && before != ',';
      comma = behind_element ? std::optional(at) : std::nullopt;
      before = c;
      at = c == '"' ? EndOfJsonString(json, at) : at + 1;
    }
  }
  return tidy;
}

}  // namespace pharos::agent
