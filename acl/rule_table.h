// Rules arranged for lookups by name. Immutable; any thread.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "registry/acl/acl_rule.h"

namespace pharos::acl {

// The level of two rules for the same name: deny if either denies, otherwise the higher.
Level Combine(std::optional<Level> first, Level second);

class RuleTable {
 public:
  using Prefix = std::pair<std::string, Level>;
  struct Rules {
    absl::flat_hash_map<std::string, Level> exact;
    std::vector<Prefix> prefixes;  // By name, each once.
  };

  explicit RuleTable(const std::vector<Rule>& rules);

  const Rules& of(Resource resource) const { return rules_[static_cast<size_t>(resource)]; }
  // Null if `name` begins with none.
  const Prefix* FindLongestPrefix(Resource resource, std::string_view name) const;
  // Equal for tables with the same rules, in whatever order they were given.
  const std::string& digest() const { return digest_; }

 private:
  std::array<Rules, kResources> rules_;
  std::string digest_;
};

}  // namespace pharos::acl
