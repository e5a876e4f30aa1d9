#include "acl/policy_tables.h"

#include <bit>
#include <utility>

namespace pharos::acl {

std::vector<Rule> PolicyTables::RulesOf(const State& state, const v1::Grants& grants,
                                        std::string_view datacenter, Authorizer::Tables& shared) {
  return acl::RulesOf(state, grants, datacenter, [&](const v1::Policy& policy) {
    if (policy.rules_size() < kSharedRulesMin) return false;
    shared.push_back(TableOf(policy, state.rules_index()));
    return true;
  });
}

std::shared_ptr<const RuleTable> PolicyTables::TableOf(const v1::Policy& policy,
                                                       uint64_t rules_index) {
  const MutexLock lock(mutex_);
  // Unused entries are dropped each time the map has doubled.
  if (!known_.contains(policy.id()) && std::has_single_bit(known_.size()))
    absl::erase_if(known_, [](const auto& entry) { return entry.second.table.expired(); });
  Known& known = known_[policy.id()];
  std::shared_ptr<const RuleTable> table = known.table.lock();
  if (std::exchange(known.rules_index, rules_index) == rules_index && table != nullptr)
    return table;
  // After a restore, a policy may have the same index and other rules.
  const std::string digest = DigestOf(policy.SerializeAsString());
  if (std::exchange(known.digest, digest) == digest && table != nullptr) return table;
  std::vector<Rule> rules;
  AddRulesOf(policy, rules);
  table = std::make_shared<const RuleTable>(rules);
  known.table = table;
  return table;
}

}  // namespace pharos::acl
