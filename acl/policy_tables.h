// The rules of each large policy, arranged once for all tokens that have it. Thread-safe.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "acl/authorizer.h"
#include "base/mutex.h"
#include "registry/acl/acl_state.h"

namespace pharos::acl {

class PolicyTables {
 public:
  // The rules of a smaller policy are copied, since each table costs every check a lookup.
  static constexpr int kSharedRulesMin = 32;

  // As acl::RulesOf, but the rules of large policies are added to `shared` instead.
  std::vector<Rule> RulesOf(const State& state, const v1::Grants& grants,
                            std::string_view datacenter, Authorizer::Tables& shared);

 private:
  struct Known {
    uint64_t rules_index = 0;  // When the policy was last compared with `digest`.
    std::string digest;
    std::weak_ptr<const RuleTable> table;
  };

  std::shared_ptr<const RuleTable> TableOf(const v1::Policy& policy, uint64_t rules_index);

  Mutex mutex_;
  absl::flat_hash_map<std::string, Known> known_ ABSL_GUARDED_BY(mutex_);  // By policy ID.
};

}  // namespace pharos::acl
