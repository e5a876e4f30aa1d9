#include "base/json/json_size.h"

#include <algorithm>

namespace pharos {
namespace {

// Of nlohmann::json: a value with its string or container, or a member's name with its map node.
constexpr size_t kParsedValueBytes = 64;

}  // namespace

JsonSize MeasureJson(std::string_view text) {
  JsonSize size = {.depth = 0, .parsed_bytes = text.size()};
  int depth = 0;
  bool in_string = false, escaped = false;
  for (const char c : text) {
    if (in_string) {
      in_string = escaped || c != '"';
      escaped = !escaped && c == '\\';
    } else if (c == '"') {
      in_string = true;
    } else if (c == '[' || c == '{') {
      size.depth = std::max(size.depth, ++depth);
      size.parsed_bytes += kParsedValueBytes;
    } else if (c == ']' || c == '}') {
      --depth;
    } else if (c == ',' || c == ':') {
      size.parsed_bytes += kParsedValueBytes;
    }
  }
  return size;
}

}  // namespace pharos
