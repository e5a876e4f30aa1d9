#include "config/names.h"

#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "config/definition.h"

namespace pharos::agent {

std::string EscapeControls(std::string_view text) {
  return absl::Utf8SafeCEscape(absl::string_view(text.data(), text.size()));
}

std::string WhyNodeNotInDns(std::string_view name) {
  // A question has as many labels as the name.
  for (const std::string& label :
       std::vector<std::string>(absl::StrSplit(absl::string_view(name.data(), name.size()), '.'))) {
    if (std::string why = WhyNotDnsLabel(label); !why.empty()) return why;
  }
  return {};
}

}  // namespace pharos::agent
