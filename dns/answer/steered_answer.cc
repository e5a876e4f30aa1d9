#include "dns/answer/steered_answer.h"

#include <algorithm>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "dns/answer/datacenters.h"
#include "dns/answer/explain.h"
#include "dns/answer/service_answer.h"
#include "dns/answer/target_finder.h"
#include "registry/named_ports.h"

namespace pharos::dns {
namespace {

using registry::Steering;
using registry::TargetShare;

// A position in `shares`.
size_t DrawShare(const AnswerContext& context, std::span<const TargetShare> shares) {
  const uint64_t number = context.random.Next();
  if (!context.scratch.repeats_draw) context.scratch.draw = number;
  double rest = static_cast<double>(context.scratch.draw.value_or(number) >> 11) * 0x1p-53;
  for (size_t i = 1; i < shares.size(); ++i) {
    rest -= shares[i].share;
    if (rest < 0) return i;
  }
  return 0;
}

bool HasRecordsFor(const Candidates& candidates, RrType type) {
  const registry::Selection* const addresses = SelectionFor(*candidates.records, type);
  return (addresses != nullptr && addresses->Count(candidates.include) > 0) ||
         candidates.records->names.Count(candidates.include) > 0;
}

// Equal for instances whose SRV records differ at most in their weights.
using SrvKey = std::tuple<registry::SrvTarget, absl::string_view, int>;
SrvKey SrvKeyOf(const registry::Instance& instance, std::string_view port) {
  const std::string_view target = instance.srv_target == registry::SrvTarget::kNode
                                      ? std::string_view(instance.node->name)
                                  : instance.srv_target == registry::SrvTarget::kName
                                      ? std::string_view(instance.dns.name_wire.get())
                                      : AsText(AddressFor(instance.dns, RrType::kSrv));
  return {
      instance.srv_target,
      {target.data(), target.size()},
      port.empty() ? instance.service->port : registry::FindPort(*instance.service, port)->port};
}

// The targets take turns, so that a reply without room for all still has each of them. The shares
// are divided among the records that fit.
Handled AnswerSplitSrv(PendingReply& reply, const Steering& steering, const TargetFinder& finder,
                       const Zone& zone) {
  std::vector<std::vector<const registry::Instance*>> drawn;
  size_t available = 0, turns = 0;
  uint32_t ttl_s = UINT32_MAX;
  for (const TargetShare& share : steering.shares) {
    const Candidates candidates = finder.CandidatesOf(steering, share.target);
    const registry::Selection& srv = candidates.records->srv;
    const size_t own = srv.Count(candidates.include);
    const size_t count = std::min(LimitCount(reply.config, reply.limits, own, false).count,
                                  SrvRecords::CountMax(reply.writer));
    auto& instances = drawn.emplace_back();
    for (const uint32_t position : PickInstances(reply.context, candidates, srv, count))
      instances.push_back(&candidates.At(srv, position));
    available += own;
    turns = std::max(turns, count);
    ttl_s = std::min(ttl_s, candidates.ttl_s);
  }
  std::vector<const registry::Instance*> listed;
  std::vector<registry::TargetMember> members;
  absl::flat_hash_map<SrvKey, size_t> positions;
  for (size_t turn = 0; turn < turns; ++turn) {
    for (size_t i = 0; i < drawn.size(); ++i) {
      if (turn >= drawn[i].size()) continue;
      const registry::Instance& instance = *drawn[i][turn];
      const auto [position, is_new] =
          positions.try_emplace(SrvKeyOf(instance, reply.question.port), listed.size());
      is_new ? listed.push_back(&instance) : static_cast<void>(--available);
      members.push_back({i, position->second, instance.srv_weight});
    }
  }
  const registry::RecordSet unused;
  const Candidates all{registry::InstanceList(listed), &unused, registry::Include::kAll, ttl_s};
  SrvRecords records(reply.context, reply.limits, zone, all, reply.writer, available);
  if (!records.ChooseListed()) return reply.Negative(Rcode::kNoError);
  std::erase_if(members, [kept = records.records()](const registry::TargetMember& member) {
    return !std::ranges::binary_search(kept, member.record, {}, &SrvRecord::position);
  });
  const std::vector<uint16_t> weights = DivideShares(steering.shares, members, listed.size());
  for (SrvRecord& record : records.records()) record.weight = weights[record.position];
  return FinishSrv(reply, records, ttl_s);
}

Handled DenySteered(PendingReply& reply, const Steering& steering, TargetFinder& finder) {
  if (reply.context.is_any) return {.outcome = Outcome::kElsewhere};
  if (steering.IsUncertain(finder.own_datacenter())) return reply.Fail(kCandidateUnreachable);
  if (const std::optional<size_t> heaviest = steering.FindHeaviestWithInstances()) {
    const Candidates failing = finder.CandidatesOf(steering, *heaviest);
    if (reply.explains()) ExplainCandidates(reply, *steering.targets[*heaviest].catalog, failing);
    return DenyFailing(reply, failing);
  }
  return reply.Negative(NoErrorIf(finder.HasTagsBelow(steering)));
}

void MarkIfStale(PendingReply& reply, const registry::SteeredTarget& target,
                 const TargetFinder& finder) {
  if (!IsStale(target.freshness)) return;
  reply.writer.SetError(target.datacenter == finder.own_datacenter() ? kStaleCatalog
                                                                     : kStaleDatacenter);
}

Handled AnswerFromAllTargets(PendingReply& reply, Steering& steering, const TargetFinder& finder) {
  const Zone* const zone = finder.ZoneOf(steering.targets[steering.shares[0].target].datacenter);
  if (zone == nullptr) return reply.Negative(Rcode::kNoError);
  // Clients that take the first record follow the shares too.
  if (reply.config.draws_targets)
    std::swap(steering.shares[0], steering.shares[DrawShare(reply.context, steering.shares)]);
  for (const TargetShare& share : steering.shares)
    MarkIfStale(reply, steering.targets[share.target], finder);
  if (reply.explains())
    reply.Tell("weights", "the SRV records have all targets, and their weights carry the shares");
  return AnswerSplitSrv(reply, steering, finder, *zone);
}

Handled AnswerFromOneTarget(PendingReply& reply, const Steering& steering,
                            const TargetFinder& finder) {
  const RrType type = reply.query.qtype;
  reply.is_drawn = steering.shares.size() > 1 && reply.config.draws_targets;
  size_t chosen =
      steering.shares[reply.is_drawn ? DrawShare(reply.context, steering.shares) : 0].target;
  Candidates candidates = finder.CandidatesOf(steering, chosen);
  // Another draw would give all lookups of an address family to the one target that has it.
  if (type != RrType::kSrv && !HasRecordsFor(candidates, type)) {
    chosen = steering.shares[0].target;
    candidates = finder.CandidatesOf(steering, chosen);
  }
  if (reply.is_drawn) candidates.ttl_s = 0;
  const registry::SteeredTarget& target = steering.targets[chosen];
  MarkIfStale(reply, target, finder);
  if (reply.explains()) {
    if (reply.is_drawn) {
      reply.Tell("draw", "each answer has one target; this one has " +
                             DescribeTarget(target, reply.config.datacenter));
    }
    ExplainCandidates(reply, *target.catalog, candidates);
  }
  if (type != RrType::kSrv) return AnswerServiceAddresses(reply, candidates);
  const Zone* const zone = finder.ZoneOf(target.datacenter);
  return zone == nullptr ? reply.Negative(Rcode::kNoError)
                         : AnswerServiceSrv(reply, candidates, *zone);
}

}  // namespace

Handled AnswerSteered(PendingReply& reply) {
  reply.is_steered = true;
  TargetFinder finder(reply);
  Steering steering = registry::Steer({.datacenter = reply.config.datacenter,
                                       .service = reply.question.name,
                                       .has_tag = !reply.question.tag.empty(),
                                       .lists_unused = reply.explains()},
                                      finder);
  if (std::optional<Handled> waiting = finder.RequestMissing()) return *std::move(waiting);
  if (reply.explains()) ExplainSteering(reply, steering);
  if (steering.shares.empty()) {
    const std::optional<size_t> heaviest = steering.FindHeaviestUndrained();
    if (!heaviest || reply.config.panic_percent == 0) return DenySteered(reply, steering, finder);
    steering.shares.push_back({*heaviest, 1});
  }
  // The targets of one reply's SRV records are names in one datacenter.
  const auto is_with_first = [&steering](const TargetShare& share) {
    return steering.targets[share.target].datacenter ==
           steering.targets[steering.shares[0].target].datacenter;
  };
  if (reply.query.qtype == RrType::kSrv && steering.is_split &&
      std::ranges::all_of(steering.shares, is_with_first)) {
    return AnswerFromAllTargets(reply, steering, finder);
  }
  return AnswerFromOneTarget(reply, steering, finder);
}

}  // namespace pharos::dns
