#include "base/machine/proc_file.h"

#include <charconv>
#include <fstream>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/files/file.h"
#include "base/text/text.h"

namespace pharos {

KeyedLines ParseKeyedLines(std::istream& text, char separator) {
  KeyedLines values;
  for (std::string line; std::getline(text, line);) {
    const std::pair<absl::string_view, absl::string_view> parts =
        absl::StrSplit(line, absl::MaxSplits(separator, 1));
    const absl::string_view value = absl::StripAsciiWhitespace(parts.second);
    values.emplace(absl::StripAsciiWhitespace(parts.first),
                   absl::StripSuffix(absl::StripPrefix(value, "\""), "\""));
  }
  return values;
}

KeyedLines ReadKeyedLines(const std::string& path, char separator) {
  std::ifstream file(path);
  return ParseKeyedLines(file, separator);
}

uint64_t LeadingNumber(const KeyedLines& lines, const std::string& key, uint64_t otherwise) {
  uint64_t number = otherwise;
  if (const auto found = lines.find(key); found != lines.end())
    std::from_chars(found->second.data(), found->second.data() + found->second.size(), number);
  return number;
}

std::optional<ProcessStat> ParseProcessStat(const std::string& text) {
  // The name, field 2, may contain spaces, parentheses and newlines. Indexes count from field 3.
  constexpr size_t kState = 0, kParent = 1, kSession = 3, kStartTime = 19;
  const size_t name_end = text.rfind(") ");
  if (name_end == std::string::npos) return std::nullopt;
  const std::vector<std::string> fields = absl::StrSplit(text.substr(name_end + 2), ' ');
  ProcessStat stat;
  if (fields.size() <= kStartTime || !ParseInteger(fields[kParent], stat.parent) ||
      !ParseInteger(fields[kSession], stat.session) ||
      !ParseInteger(fields[kStartTime], stat.start_ticks)) {
    return std::nullopt;
  }
  stat.is_zombie = fields[kState] == "Z";
  return stat;
}

std::optional<ProcessStat> ReadProcessStat(const std::string& pid) {
  constexpr size_t kStatBytesMax = 4096;
  return ParseProcessStat(ReadFile("/proc/" + pid + "/stat", kStatBytesMax).value_or(""));
}

}  // namespace pharos
