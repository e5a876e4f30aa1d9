#include "dns/answer/datacenters.h"

#include <algorithm>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "dns/answer/choice/prepared_choice.h"
#include "registry/records/records.h"
#include "registry/snapshot/prepared_query.h"

namespace pharos::dns {
namespace {

Handled AnswerFrom(PendingReply& reply, const std::string& datacenter,
                   const registry::RemoteCatalogs::Datacenter& known,
                   const registry::Snapshot* query_snapshot,
                   registry::Freshness of_part = registry::Freshness::kFresh) {
  static const registry::PartUses& none = *new const registry::PartUses();
  static const registry::Snapshot& empty = *new const registry::Snapshot();
  const AnswerConfig* const config = reply.context.others->ConfigFor(reply.config, datacenter);
  if (config == nullptr) return reply.Negative(Rcode::kNxDomain);
  const bool asks_query =
      reply.question.form == NameForm::kPreparedQuery && query_snapshot == nullptr;
  const auto viewer = ViewerElsewhere(reply, asks_query ? known.snapshot.get() : nullptr);
  const AnswerContext there{
      .config = *config,
      .snapshot = known.snapshot == nullptr ? empty : *known.snapshot,
      .transport = reply.context.transport,
      .random = reply.context.random,
      .scratch = reply.context.scratch,
      .external = reply.context.external,
      .may_resolve = reply.context.may_resolve,
      .client = reply.context.client,
      .idle_timeout = reply.context.idle_timeout,
      .cookies = reply.context.cookies,
      .clock = reply.context.clock,
      .freshness = std::max(known.freshness, of_part),
      // A query that is asked there may fail over from there.
      .others = asks_query ? reply.context.others : nullptr,
      .parts = known.parts == nullptr ? &none : known.parts.get(),
      .is_any = reply.question.datacenter == kAnyDatacenter,
      .home = reply.context.home != nullptr ? reply.context.home : &reply.context,
      .depth = reply.context.depth,
      .query_snapshot = query_snapshot,
      .viewer = viewer != nullptr ? viewer.get() : reply.context.viewer,
      .unavailable = reply.context.unavailable,
      .explanation = reply.context.explanation};
  return Answer(reply.query, there, reply.buffer);
}

Handled AnswerAnyDatacenter(PendingReply& reply) {
  AnswerContext here = reply.context;
  here.is_any = true;
  Handled own = Answer(reply.query, here, reply.buffer);
  if (own.outcome != Outcome::kElsewhere) return own;
  const registry::Topic part = PartOf(reply.context, reply.question);
  bool all_known = reply.KnowsAllDatacenters();
  const std::vector<std::string>& nearest = reply.context.others->catalogs.nearest;
  for (size_t i = 0; i < nearest.size(); ++i) {
    const std::string& name = nearest[i];
    const auto* const known = reply.context.others->catalogs.Find(name);
    if (known == nullptr) continue;
    const registry::Freshness freshness = known->FreshnessOf(part);
    if (freshness == registry::Freshness::kAbsent && !reply.parts.IsUnavailable(name, part)) {
      reply.parts.SetMissing(std::make_unique<NeededPart>(NeededPart{name, part}));
      return reply.parts.Request(std::span(nearest).subspan(i + 1));
    }
    all_known = all_known && freshness == registry::Freshness::kFresh;
    if (!IsServed(freshness)) continue;
    Handled answered = AnswerFrom(reply, name, *known, nullptr);
    if (answered.outcome == Outcome::kElsewhere) continue;
    if (reply.explains())
      reply.Tell("datacenter", "answered by the nearest datacenter with a match, \"" + name + "\"");
    return answered;
  }
  if (all_known) return reply.Negative(Rcode::kNxDomain);
  return reply.Fail(kCandidateUnreachable);
}

std::vector<std::string> FailOverOrder(PendingReply& reply,
                                       const catalog::v1::PreparedQuery::Failover& failover) {
  // Seen from another datacenter, this agent's own one is the nearest: the client is here.
  std::vector<std::string> nearest;
  if (reply.context.home != nullptr) nearest.push_back(reply.context.home->config.datacenter);
  const std::vector<std::string>& others = reply.context.others->catalogs.nearest;
  nearest.insert(nearest.end(), others.begin(), others.end());
  std::erase(nearest, reply.config.datacenter);
  const size_t wanted = static_cast<size_t>(std::max(failover.nearest_n(), 0));
  nearest.resize(std::min(nearest.size(), wanted));
  for (const std::string& given : failover.datacenters()) {
    const std::string name = registry::LowerCase(given);
    if (std::find(nearest.begin(), nearest.end(), name) == nearest.end()) nearest.push_back(name);
  }
  return nearest;
}

}  // namespace

std::shared_ptr<const acl::Authorizer> ViewerElsewhere(PendingReply& reply,
                                                       const registry::Snapshot* queries) {
  if (reply.context.rights == nullptr) return nullptr;
  const QuestionRights& rights = *reply.context.rights;
  const Published<registry::Snapshot>::ReadGuard whole(rights.whole);
  if (queries != nullptr) {
    const auto resolved = ResolveQueryName(*queries, reply.question.name);
    const std::string digest = resolved.ok() ? acl::TokenDigestOf(resolved->definition()) : "";
    if (!digest.empty()) {
      const auto own = rights.access.ResolveByDigest(*whole, digest, rights.clock.Now());
      if (own.ok()) return *own;
    }
  }
  if (rights.sees_all) return nullptr;
  return rights.access.ForQuestions(*whole, rights.clock.Now());
}

Handled AnswerOtherDatacenter(PendingReply& reply) {
  if (reply.context.others == nullptr) return reply.Negative(Rcode::kNxDomain);
  const auto* const known = reply.context.others->catalogs.Find(reply.question.datacenter);
  if (known != nullptr)
    return AnswerFrom(reply, std::string(reply.question.datacenter), *known, nullptr);
  if (reply.config.any_datacenter && reply.question.datacenter == kAnyDatacenter) {
    if (reply.question.form == NameForm::kService || reply.question.form == NameForm::kConnect) {
      return AnswerAnyDatacenter(reply);
    }
    if (reply.question.form == NameForm::kEmptyNonTerminal ||
        reply.question.form == NameForm::kTag) {
      return reply.Negative(Rcode::kNoError);
    }
  }
  return DenyDatacenter(reply);
}

Handled DenyDatacenter(PendingReply& reply) {
  if (reply.KnowsAllDatacenters()) return reply.Negative(Rcode::kNxDomain);
  return reply.Fail({InfoCode::kNoReachableAuthority, "no server available to list datacenters"});
}

std::optional<Handled> FailOver(PendingReply& reply) {
  // What a query failed over to does not go on to others.
  if (reply.context.others == nullptr || reply.context.query_snapshot != nullptr)
    return std::nullopt;
  const auto resolved = ResolveQueryName(reply.snapshot, reply.question.name);
  if (!resolved.ok()) return std::nullopt;
  const auto& selection = resolved->definition().service();
  const registry::RemoteCatalogs& catalogs = reply.context.others->catalogs;
  const registry::Topic part = PartOfSelection(selection);
  const AnswerContext* const home = reply.context.home;
  const std::vector<std::string> order = FailOverOrder(reply, selection.failover());
  // Whether each datacenter so far is known to have no instances.
  const size_t others = catalogs.nearest.size();
  bool all_known =
      reply.KnowsAllDatacenters() || std::cmp_less_equal(selection.failover().nearest_n(), others);
  // A datacenter's instances may all be hidden from the viewer.
  const auto unless_denied = [&](Handled handled) {
    const bool denied = handled.outcome == Outcome::kReply &&
                        static_cast<Rcode>(reply.buffer[3] & 0x0f) == Rcode::kNxDomain;
    return denied && !all_known ? reply.Fail(kCandidateUnreachable) : std::move(handled);
  };
  for (size_t i = 0; i < order.size(); ++i) {
    const std::string& name = order[i];
    if (name == reply.config.datacenter) continue;
    if (home != nullptr && home->parts == nullptr && name == home->config.datacenter) {
      if (!IsServed(home->freshness) || !registry::SelectsAny(home->snapshot, selection)) {
        all_known = all_known && home->freshness == registry::Freshness::kFresh;
        continue;
      }
      if (reply.explains())
        reply.Tell("failover", "answered by datacenter \"" + name + "\" (the local datacenter)");
      AnswerContext here = *home;
      here.query_snapshot = &reply.snapshot;
      return unless_denied(Answer(reply.query, here, reply.buffer));
    }
    const auto* const known = catalogs.Find(name);
    if (known == nullptr) {
      all_known = all_known && reply.KnowsAllDatacenters();
      continue;
    }
    const registry::Freshness freshness = known->FreshnessOf(part);
    if (freshness == registry::Freshness::kAbsent && !reply.parts.IsUnavailable(name, part)) {
      reply.parts.SetMissing(std::make_unique<NeededPart>(NeededPart{name, part}));
      return reply.parts.Request(std::span(order).subspan(i + 1));
    }
    if (!IsServed(freshness) || !registry::SelectsAny(*known->snapshot, selection)) {
      all_known = all_known && freshness == registry::Freshness::kFresh;
      continue;
    }
    if (reply.explains()) reply.Tell("failover", "answered by datacenter \"" + name + "\"");
    return unless_denied(AnswerFrom(reply, name, *known, &reply.snapshot, freshness));
  }
  if (!all_known) return reply.Fail(kCandidateUnreachable);
  // The list of datacenters is a copy, which may lack one that has just joined.
  for (const std::string& name : order) {
    const bool is_own =
        name == reply.config.datacenter || (home != nullptr && name == home->config.datacenter);
    if (is_own || catalogs.Find(name) != nullptr || reply.parts.IsUnavailable(name, part)) continue;
    reply.parts.SetMissing(std::make_unique<NeededPart>(NeededPart{name, part}));
    return reply.parts.Request();
  }
  return std::nullopt;
}

}  // namespace pharos::dns
