#include "acl/check_and_set.h"

namespace pharos::acl {

uint64_t ModifyIndexBefore(const State& state, const v1::Change& change) {
  const auto index_of = [](const auto* record) -> uint64_t {
    return record == nullptr ? 0 : record->modify_index;
  };
  switch (change.change_case()) {
    case v1::Change::kSetPolicy:
      return index_of(state.FindPolicy(change.set_policy().policy().id()));
    case v1::Change::kSetRole:
      return index_of(state.FindRole(change.set_role().role().id()));
    case v1::Change::kSetToken:
      return index_of(state.FindToken(change.set_token().token().accessor_id()));
    case v1::Change::kSetAuthMethod:
      return index_of(state.FindAuthMethod(change.set_auth_method().name()));
    case v1::Change::kSetBindingRule:
      return index_of(state.FindBindingRule(change.set_binding_rule().rule().id()));
    default:
      return 0;
  }
}

absl::Status ChangedSinceRead() {
  return absl::AbortedError("Nothing was saved: the object has changed since it was read");
}

}  // namespace pharos::acl
