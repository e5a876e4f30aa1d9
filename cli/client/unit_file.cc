#include "cli/client/unit_file.h"

#include <string_view>

#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/text/text.h"

namespace pharos::agent {

std::vector<UnitAssignment> ParseUnitFile(const std::string& text) {
  std::vector<UnitAssignment> found;
  std::string section, joined;
  // The added empty line ends a continuation on the last line.
  for (const absl::string_view piece : absl::StrSplit(text + "\n", '\n')) {
    const absl::string_view start = absl::StripLeadingAsciiWhitespace(piece).substr(0, 1);
    if (start == "#" || start == ";") continue;
    const std::string part(absl::StripSuffix(piece, "\r"));
    joined += part;
    const size_t backslashes = part.size() - (part.find_last_not_of('\\') + 1);
    if (backslashes % 2 == 1) {
      joined.back() = ' ';
      continue;
    }
    const std::string_view line = TrimSpace(joined);
    if (line.starts_with('[')) {
      section = line;
    } else if (const size_t equals = line.find('='); equals != std::string_view::npos) {
      found.push_back({section, std::string(TrimSpace(line.substr(0, equals))),
                       std::string(TrimSpace(line.substr(equals + 1)))});
    }
    joined.clear();
  }
  return found;
}

}  // namespace pharos::agent
