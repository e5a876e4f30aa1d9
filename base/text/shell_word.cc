#include "base/text/shell_word.h"

#include <cstdint>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "base/text/terminal_text.h"
#include "base/text/text.h"

namespace pharos {
namespace {

// Not $'...', which dash lacks.
std::string WordFromPrintf(const std::string& text) {
  // The shell drops newlines from the end of a command's output.
  const size_t end = text.find_last_not_of('\n') + 1;
  std::string format;
  for (const char c : text.substr(0, end)) {
    if (IsAlphanumericOr("/._ ", {&c, 1})) {
      format += c;
    } else {
      absl::StrAppendFormat(&format, "\\%03o", static_cast<uint8_t>(c));
    }
  }
  return absl::StrCat("\"$(printf '", format, "')\"",
                      end == text.size() ? "" : "'" + text.substr(end) + "'");
}

}  // namespace

std::string ShellWord(const std::string& text) {
  if (!text.empty() && IsAlphanumericOr("/._-", text)) return text;
  if (EscapeLine(text) != text) return WordFromPrintf(text);
  return absl::StrCat("'", absl::StrReplaceAll(text, {{"'", "'\\''"}}), "'");
}

std::string ShellPath(const std::string& path) {
  return ShellWord(path.starts_with('-') ? "./" + path : path);
}

}  // namespace pharos
