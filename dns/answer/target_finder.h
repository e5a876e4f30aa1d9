// Gives registry::Steer the catalogs that a DNS query may use, and keeps the records of each
// target.
#pragma once

#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "dns/answer/choice/chosen_instances.h"
#include "dns/answer/instance_choice.h"
#include "dns/answer/pending_reply.h"
#include "registry/steering/steering.h"

namespace pharos::dns {

// For the question of `reply`. What it finds is valid as long as the finder and the snapshots are.
class TargetFinder final : public registry::SteeringInput {
 public:
  explicit TargetFinder(PendingReply& reply)
      : reply_(reply), home_(reply.context.home != nullptr ? *reply.context.home : reply.context) {}

  Source Find(std::string_view datacenter, std::string_view service) override;
  bool MayRead(std::string_view datacenter, const registry::ConfigEntry& entry) override;
  void Count(size_t index, registry::SteeredTarget& target) override;

  // The outcome that requests the parts which the query has to wait for; nullopt: there are none.
  std::optional<Handled> RequestMissing();
  // Of steering.targets[index], which has instances.
  Candidates CandidatesOf(const registry::Steering& steering, size_t index) const;
  // Whether the question has a tag, and a target has others that end in it.
  bool HasTagsBelow(const registry::Steering& steering);
  // The question's zone with the names of that datacenter. Null if they would be too long.
  const Zone* ZoneOf(std::string_view datacenter) const;
  std::string_view own_datacenter() const { return home_.config.datacenter; }

 private:
  struct Records {
    const registry::RecordSet* records = nullptr;
    std::shared_ptr<const ChosenInstances> owner = nullptr;  // Null: the service has them.
  };

  Source FindInContext(const AnswerContext& context, std::string_view service);
  Source Judge(std::string_view datacenter, std::string_view service,
               const registry::Snapshot* catalog, registry::Freshness freshness);
  // Null: nothing is hidden.
  const acl::Authorizer* ViewerIn(std::string_view datacenter);
  std::shared_ptr<const ChosenInstances> Filter(const registry::SteeredTarget& target,
                                                const acl::Authorizer* viewer) const;

  PendingReply& reply_;
  const AnswerContext& home_;
  absl::InlinedVector<Records, 4> records_;  // By target.
  std::vector<NeededPart> missing_;
  std::optional<std::shared_ptr<const acl::Authorizer>> viewer_elsewhere_;
};

}  // namespace pharos::dns
