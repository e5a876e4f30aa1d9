// Checks whose state is none of the three that Health has. Others may register any word; it counts
// as a warning, but for the weight of SRV records, which is then 1. The word stands in the check's
// definition (`"Status":"WORD"`), a text that every server keeps as it is.
#pragma once

#include <string_view>

namespace pharos::registry {

// The word as it stands there, JSON's escapes and all; empty: the check is in one of the three.
inline std::string_view OtherState(std::string_view definition) {
  // Within a text of the definition its quotes would be escaped.
  constexpr std::string_view kKey = "\"Status\":\"";
  const size_t at = definition.find(kKey);
  if (at == std::string_view::npos) return {};
  const size_t begin = at + kKey.size();
  size_t end = begin;
  while (end < definition.size() && definition[end] != '"') end += definition[end] == '\\' ? 2 : 1;
  return definition.substr(begin, end - begin);
}

}  // namespace pharos::registry
