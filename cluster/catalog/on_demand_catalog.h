// The catalog as an agent has it that keeps only the parts it is asked for: what is there is read
// from PartCache, and a ReplicaCatalog without a copy knows the servers and sends them changes.
// What concerns the whole catalog (lists of nodes and services) is not to be had here.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "cluster/catalog/catalog_access.h"
#include "cluster/catalog/replica_catalog.h"
#include "cluster/parts/part_cache.h"
#include "registry/snapshot/topic.h"

namespace pharos::cluster {

class OnDemandCatalog : public CatalogAccess {
 public:
  // `replica` is without a copy, and `parts` finds servers by it.
  OnDemandCatalog(std::string datacenter, std::unique_ptr<ReplicaCatalog> replica,
                  std::shared_ptr<PartCache> parts);

  // CatalogAccess. A change is visible here soon after it was acknowledged, not before.
  using CatalogAccess::Propose;
  void Propose(catalog::v1::Command command, Author author, Done done) override;
  bool IsReadable(ReadMode mode) const override { return replica_->IsReadable(mode); }
  void WhenReadable(ReadMode mode, StatusDone done) override;
  Subscription Subscribe(Observer observer) override {
    return parts_->Subscribe(std::move(observer));
  }
  Subscription OnCaughtUp(std::function<void()> listener) override;
  void Fetch(const std::vector<registry::Topic>& topics, StatusDone done) override;
  std::shared_ptr<void> KeepFetched(const std::vector<registry::Topic>& topics) override;
  const ConsensusCounters& counters() const override { return replica_->counters(); }
  const ReplicaCounters* replica_counters() const override { return replica_->replica_counters(); }
  const Published<registry::Snapshot>& published() const override {
    return parts_->own_published();
  }
  // What is published are parts; Fetch says of each whether it is there.
  const registry::SharedFreshness& freshness() const override { return parts_->own_freshness(); }
  bool has_leader() const override { return replica_->has_leader(); }
  bool is_leader() const override { return false; }
  absl::Duration last_contact() const override { return replica_->last_contact(); }
  void WithStatus(View view, std::function<void(ConsensusStatus)> done) override;
  ConsensusStatus status() override { return replica_->status(); }

 private:
  const std::string datacenter_;
  const std::unique_ptr<ReplicaCatalog> replica_;
  const std::shared_ptr<PartCache> parts_;
  const Subscription own_changes_;
};

}  // namespace pharos::cluster
