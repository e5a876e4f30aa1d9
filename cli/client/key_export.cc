#include "cli/client/key_export.h"

#include <algorithm>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <sstream>
#include <string_view>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/status_macros.h"
#include "config/syntax/source_text.h"

namespace pharos::agent {
namespace {

absl::Status ExportError(std::string_view text, size_t offset, std::string_view what) {
  const std::string_view before = text.substr(0, offset);
  const std::string_view line = before.substr(before.rfind('\n') + 1);
  const auto starts_character = [](char c) { return (static_cast<uint8_t>(c) & 0xC0) != 0x80; };
  return absl::InvalidArgumentError(absl::StrFormat(
      "Cannot unmarshal data: line %d, column %d: %s", std::ranges::count(before, '\n') + 1,
      std::ranges::count_if(line, starts_character) + 1, what));
}

}  // namespace

absl::StatusOr<std::vector<KeyEntry>> ParseKeyExport(std::string data) {
  using nlohmann::json;
  EndLinesInLf(data);
  // The parser reports no positions, but the stream knows how far it has read.
  std::istringstream stream(std::move(data));
  const auto last_read = [&stream] {
    const std::streamoff next = stream.rdbuf()->pubseekoff(0, std::ios::cur, std::ios::in);
    return static_cast<size_t>(std::max<std::streamoff>(next, 1) - 1);
  };
  if (const size_t first = stream.view().find_first_not_of(" \t\r\n");
      first == std::string_view::npos || stream.view()[first] != '[') {
    return ExportError(stream.view(), first,
                       "expected a JSON list from `pharos kv export`, or @FILE");
  }
  std::vector<KeyEntry> entries;
  absl::Status error;
  size_t start = 0;
  const auto take = [&](int depth, json::parse_event_t event, const json& value) {
    if (depth != 1 || !error.ok()) return error.ok();
    if (event != json::parse_event_t::object_end) start = last_read();
    if (event == json::parse_event_t::object_start) return true;
    if (std::optional<KeyEntry> entry = ParseKeyEntry(value)) {
      entries.push_back(*std::move(entry));
    } else {
      error = ExportError(stream.view(), start,
                          absl::StrFormat("entry %d is invalid; expected \"key\", a number in "
                                          "\"flags\" and base64 in \"value\"",
                                          entries.size() + 1));
    }
    return false;
  };
  const bool is_json = !json::parse(stream, take, false).is_discarded();
  RETURN_IF_ERROR(error);
  if (is_json) return entries;
  // That parser reads on after an error.
  stream.clear();
  stream.seekg(0);
  CHECK(!json::accept(stream));
  const bool is_cut = stream.eof() && !stream.view().ends_with(']');
  return ExportError(stream.view(), last_read(),
                     is_cut ? "the text ends here; expected the rest of the JSON list"
                            : "invalid JSON; expected a list from `pharos kv export`");
}

}  // namespace pharos::agent
