#include "acl/rule_table.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "registry/acl/acl_state.h"

namespace pharos::acl {

Level Combine(std::optional<Level> first, Level second) {
  if (!first) return second;
  return *first == Level::kDeny || second == Level::kDeny ? Level::kDeny : std::max(*first, second);
}

RuleTable::RuleTable(const std::vector<Rule>& rules) {
  std::map<std::tuple<Resource, bool, std::string_view>, Level> sorted;
  for (const Rule& rule : rules) {
    Level& level =
        sorted.try_emplace({rule.resource, rule.prefix, rule.name}, rule.level).first->second;
    level = Combine(level, rule.level);
  }
  std::string text;
  for (const auto& [key, level] : sorted) {
    const auto& [resource, is_prefix, view] = key;
    std::string name(view);
    absl::StrAppend(&text, static_cast<int>(resource), is_prefix ? "*" : "=", name.size(), ":",
                    name, static_cast<int>(level), ",");
    Rules& to = rules_[static_cast<size_t>(resource)];
    if (is_prefix) {
      to.prefixes.emplace_back(std::move(name), level);
    } else {
      to.exact.emplace(std::move(name), level);
    }
  }
  digest_ = DigestOf(text);
}

// Every prefix of `name` is also a prefix of the last rule that does not sort after `name`.
const RuleTable::Prefix* RuleTable::FindLongestPrefix(Resource resource,
                                                      std::string_view name) const {
  const std::vector<Prefix>& prefixes = of(resource).prefixes;
  for (auto end = prefixes.end();; --end) {
    end = std::partition_point(prefixes.begin(), end,
                               [name](const Prefix& each) { return each.first <= name; });
    if (end == prefixes.begin()) return nullptr;
    const Prefix& last = *std::prev(end);
    if (name.starts_with(last.first)) return &last;
    name = name.substr(
        0, static_cast<size_t>(std::ranges::mismatch(name, last.first).in1 - name.begin()));
  }
}

}  // namespace pharos::acl
