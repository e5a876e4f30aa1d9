#include "rpc/discovery/seen_instances.h"

namespace pharos::rpc {

SeenInstances::Id SeenInstances::Add(SeenInstance seen) {
  auto& record = *records_.try_emplace(std::move(seen)).first;
  if (record.second.count++ > 0) return record.second.id;
  if (free_ids_.empty()) {
    free_ids_.push_back(static_cast<Id>(by_id_.size()));
    by_id_.emplace_back();
  }
  record.second.id = free_ids_.back();
  free_ids_.pop_back();
  by_id_[record.second.id] = &record;
  return record.second.id;
}

void SeenInstances::Release(Id id) {
  if (--by_id_[id]->second.count > 0) return;
  records_.erase(records_.find(by_id_[id]->first));
  free_ids_.push_back(id);
}

}  // namespace pharos::rpc
