// Finds the instances that a name stands for: those of a service, its proxies, its ingress
// gateways, or a prepared query.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "dns/answer/choice/prepared_choice.h"
#include "dns/answer/instance_choice.h"
#include "dns/answer/pending_reply.h"

namespace pharos::dns {

// What it finds is valid as long as the finder and the snapshot are.
class CandidateFinder {
 public:
  // It notes missing parts of the catalog in `reply`, and the scope of a client subnet.
  explicit CandidateFinder(PendingReply& reply) : reply_(reply) {}

  // For the forms that name instances: kService, kConnect, kIngress and kPreparedQuery.
  Found FindCandidates(const NameQuestion& name);
  // Takes out the instances that the viewer does not see, or that lack the question's port.
  void KeepSeen(Found& found);

 private:
  Found FindIngress(const NameQuestion& name);
  Found FindPreparedQuery(const NameQuestion& name);
  // `choice` is null if there is no such query.
  Found FindByChoice(const NameQuestion& name, const PreparedChoice* choice);
  // For choice.service, which is large. nullopt: no instance matches.
  std::optional<Candidates> FindInLargeService(const PreparedChoice& choice, std::string_view name,
                                               uint32_t ttl_s);
  // The instances of a large service that have the question's tag and that the viewer sees.
  std::shared_ptr<const ChosenInstances> SeenInLargeService(const registry::ServiceEntry& service);
  // The included instances that the viewer sees; nullopt if there are none.
  std::optional<Candidates> OnlySeen(const Candidates& all);
  // Whether the viewer, if there is one, sees the instance, and it has the question's port.
  bool IsSeen(const registry::Instance& instance) const;
  // All of them, by the records made here.
  Candidates Choose(std::vector<const registry::Instance*> instances, uint32_t ttl_s);
  // Keeps them alive for as long as this answer.
  Candidates Keep(std::shared_ptr<const ChosenInstances> chosen, uint32_t ttl_s);

  PendingReply& reply_;
  // What candidates were chosen from, where the snapshot has nothing ready.
  absl::InlinedVector<std::shared_ptr<const ChosenInstances>, 1> chosen_;
};

}  // namespace pharos::dns
