#include "dns/answer/answer.h"

#include <string_view>
#include <utility>

#include "dns/answer/alias.h"
#include "dns/answer/choice/prepared_choice.h"
#include "dns/answer/datacenters.h"
#include "dns/answer/explain.h"
#include "dns/answer/record_answer.h"
#include "dns/answer/service_answer.h"
#include "dns/answer/soa_record.h"
#include "dns/answer/zone_answer.h"
#include "dns/forward/special_names.h"
#include "dns/forward/upstreams/forward_zone.h"

namespace pharos::dns {
namespace {

bool ForwardsToParent(PendingReply& reply) {
  if (reply.question.form != NameForm::kApex || !reply.query.recursion_desired ||
      !reply.context.may_resolve) {
    return false;
  }
  const Name parent = reply.query.qname.Parent();
  return !IsInZones(reply.config, parent) && reply.config.CanForward(parent) &&
         reply.config.MayRecurse(reply.context.client);
}

Handled AnswerFromWhole(PendingReply& reply, const registry::Snapshot& whole,
                        registry::Freshness freshness, const acl::Authorizer& viewer) {
  AnswerContext there = WithSnapshot(reply.context, whole);
  there.freshness = freshness;
  there.rights = nullptr;
  there.viewer = &viewer;
  // What else the answer leads to is what questions see of it.
  there.home = reply.context.home != nullptr ? reply.context.home : &reply.context;
  return Answer(reply.query, there, reply.buffer);
}

// The answers that do not go by the agent's DNS token: a prepared query with a token of its own,
// and everything while that token does not exist. nullopt for all others.
std::optional<Handled> AnswerByRights(PendingReply& reply) {
  const QuestionRights& rights = *reply.context.rights;
  if (reply.question.form == NameForm::kPreparedQuery && reply.KnowsDatacenter()) {
    // Before the snapshot, which is then at least that fresh.
    const registry::Freshness freshness = rights.freshness.load();
    const Published<registry::Snapshot>::ReadGuard whole(rights.whole);
    const auto resolved = ResolveQueryName(*whole, reply.question.name);
    // That there is no such query may be known to all.
    if (!resolved.ok())
      return AnswerFromWhole(reply, *whole, freshness, *acl::Authorizer::Nothing());
    if (const std::string digest = acl::TokenDigestOf(resolved->definition()); !digest.empty()) {
      const acl::AccessControl::Result viewer =
          rights.access.ResolveByDigest(*whole, digest, rights.clock.Now());
      if (viewer.ok()) return AnswerFromWhole(reply, *whole, freshness, **viewer);
      if (absl::IsUnavailable(viewer.status())) {
        return reply.Refuse(Rcode::kServFail,
                            {InfoCode::kNotReady, "the agent lacks the current ACL tokens"});
      }
      return reply.Refuse(Rcode::kServFail,
                          {InfoCode::kProhibited, "the prepared query's token does not exist"});
    }
  }
  if (rights.has_token || reply.context.freshness != registry::Freshness::kAbsent)
    return std::nullopt;
  // The name servers come from the catalog.
  if (reply.question.form == NameForm::kApex && reply.query.qtype != RrType::kNs)
    return AnswerApex(reply);
  // The token may be in what has not arrived yet.
  const registry::Freshness known = rights.freshness.load();
  if (known == registry::Freshness::kAbsent || known == registry::Freshness::kCatchingUp) {
    return std::nullopt;
  }
  if (!rights.access.HasAllTokens(Published<registry::Snapshot>::ReadGuard(rights.whole)->acl()))
    return std::nullopt;
  // Or it has just arrived, and the thread that sets has_token is still to see it.
  const Published<registry::Snapshot>::ReadGuard whole(rights.whole);
  const std::string secret = rights.access.own_token(acl::OwnToken::kDns);
  if (!secret.empty() && !absl::IsPermissionDenied(
                             rights.access.Resolve(*whole, secret, rights.clock.Now()).status())) {
    return std::nullopt;
  }
  return reply.Refuse(Rcode::kServFail,
                      {InfoCode::kProhibited, "the agent's DNS token does not exist"});
}

// For a snapshot of parts: the outcome if the question's part is missing or too old.
std::optional<Handled> LookForPart(PendingReply& reply) {
  if (reply.parts.Lacks(PartOf(reply.context, reply.question))) {
    return reply.parts.should_wait() ? reply.parts.Request()
                                     : reply.Refuse(Rcode::kServFail, kUnreachable);
  }
  if (reply.parts.freshness() != registry::Freshness::kExpired) return std::nullopt;
  return reply.Refuse(Rcode::kServFail,
                      {InfoCode::kNoReachableAuthority, "data expired; no server reachable"});
}

Handled AnswerZone(PendingReply& reply) {
  if (!reply.KnowsDatacenter()) return AnswerOtherDatacenter(reply);
  if (reply.context.parts != nullptr) {
    if (std::optional<Handled> lacking = LookForPart(reply)) return *std::move(lacking);
  }
  if (IsStale(reply.context.freshness) || IsStale(reply.parts.freshness())) {
    const bool is_other = reply.context.home != nullptr;
    reply.writer.SetError(is_other ? kStaleDatacenter : kStaleCatalog);
  }
  switch (reply.question.form) {
    case NameForm::kApex:
      return AnswerApex(reply);
    case NameForm::kNameServer:
      return AnswerNameServer(reply);
    case NameForm::kEmptyNonTerminal:
      if (reply.query.qtype == RrType::kSoa &&
          (reply.config.IsTransferred(reply.query.qname) ||
           (reply.question.keyword_offset == 0 && reply.HasSoaAtKeyword()))) {
        reply.AddSoa(Section::kAnswer);
        return reply.Positive();
      }
      return reply.Negative(Rcode::kNoError);
    case NameForm::kTag:
      // No part says which tags there are.
      return reply.Negative(
          NoErrorIf(reply.context.parts != nullptr || reply.snapshot.HasTag(reply.question.tag)));
    case NameForm::kNode:
      return AnswerNode(reply);
    case NameForm::kService:
    case NameForm::kConnect:
    case NameForm::kIngress:
    case NameForm::kPreparedQuery:
      return AnswerInstances(reply);
    case NameForm::kAddress:
      return AnswerSpelledAddress(reply);
    default:
      if (reply.question.name.empty()) return reply.Negative(Rcode::kNxDomain);
      if (reply.IsOtherDatacenter(reply.question.name)) return reply.Negative(Rcode::kNoError);
      // No datacenter has an address. Such queries come from a search list, which musl would
      // abandon at SERVFAIL. A validating resolver would deny all names below it (RFC 8020).
      if ((reply.query.qtype == RrType::kA || reply.query.qtype == RrType::kAaaa) &&
          !(reply.query.edns && reply.query.edns->dnssec_ok)) {
        return reply.Negative(Rcode::kNxDomain);
      }
      return DenyDatacenter(reply);
  }
}

// Programs such as PgBouncer poll the SOA record of a host's parent name, and resolve the host
// again when the serial changes. A resolver that sets DO would reject a record of another name.
bool IsSerialPoll(const PendingReply& reply) {
  const Query& query = reply.query;
  return query.qtype == RrType::kSoa && !reply.config.standard &&
         !(query.edns && query.edns->dnssec_ok) && reply.question.form != NameForm::kApex &&
         !reply.config.IsTransferred(query.qname);
}

// The serial is the present time, because the catalog's own would miss a second change within a
// second, and changes in other datacenters.
Handled AnswerSerialPoll(PendingReply& reply) {
  reply.must_truncate =
      !AddPolledSoaRecord(reply.writer, reply.ZoneOwner(), *reply.question.zone, reply.context);
  return reply.Positive();
}

Handled Dispatch(PendingReply& reply) {
  ParseNameQuestion(reply.query.qname, reply.query.qtype, reply.config, reply.question);
  if (reply.config.records != nullptr) {
    if (std::optional<Handled> own = AnswerFromRecords(reply)) return *std::move(own);
  }
  if (reply.explains()) ExplainForm(reply);
  if (reply.question.form == NameForm::kReverse) return AnswerReverse(reply);
  if (reply.question.form == NameForm::kOutside) {
    if (reply.config.CanForward(reply.query.qname) || IsSpecialName(reply.query.qname)) {
      return {.outcome = Outcome::kForward};
    }
    return reply.Refuse(Rcode::kRefused, {InfoCode::kNotAuthoritative});
  }
  if (reply.query.qclass != RrClass::kIn) {
    return reply.Refuse(Rcode::kRefused, {InfoCode::kNotSupported, "only class IN is served"});
  }
  if (reply.query.qtype == RrType::kAxfr || reply.query.qtype == RrType::kIxfr) {
    if (reply.context.transport == Transport::kHttps) {
      return reply.Refuse(Rcode::kNotImp, {InfoCode::kNotSupported, "no zone transfer over HTTPS"});
    }
    if (reply.config.IsTransferred(reply.query.qname)) {
      return {.outcome = Outcome::kTransfer};
    }
    return reply.Refuse(Rcode::kRefused, {InfoCode::kNotSupported, "zone transfer not offered"});
  }
  if (reply.query.qtype == kTypeDs && ForwardsToParent(reply)) {
    return {.outcome = Outcome::kForward};
  }
  if (reply.context.rights != nullptr &&
      (reply.question.form == NameForm::kPreparedQuery ||
       reply.context.freshness == registry::Freshness::kAbsent)) {
    if (std::optional<Handled> answered = AnswerByRights(reply)) return *std::move(answered);
  }
  // Without a catalog, never answer NXDOMAIN.
  const bool none = reply.snapshot.index() == 0 && reply.context.parts == nullptr;
  if (none || reply.context.freshness == registry::Freshness::kAbsent) {
    return reply.Refuse(Rcode::kServFail, {InfoCode::kNotReady});
  }
  if (reply.context.freshness == registry::Freshness::kExpired) {
    return reply.Refuse(Rcode::kServFail,
                        {InfoCode::kNoReachableAuthority, "servers unreachable for too long"});
  }
  return IsSerialPoll(reply) ? AnswerSerialPoll(reply) : AnswerZone(reply);
}

}  // namespace

Handled Answer(const Query& query, const AnswerContext& context, MutableOctets reply) {
  PendingReply pending(query, context, reply, ReplyLimits::For(query, context.transport));
  return Dispatch(pending);
}

Handled AnswerInFull(const Query& query, const AnswerContext& context, MutableOctets reply) {
  PendingReply pending(query, context, reply, {reply.size(), false, false});
  return Dispatch(pending);
}

AnswerContext WithSnapshot(const AnswerContext& context, const registry::Snapshot& snapshot) {
  return {.config = context.config,
          .snapshot = snapshot,
          .transport = context.transport,
          .random = context.random,
          .scratch = context.scratch,
          .external = context.external,
          .may_resolve = context.may_resolve,
          .client = context.client,
          .idle_timeout = context.idle_timeout,
          .cookies = context.cookies,
          .clock = context.clock,
          .freshness = context.freshness,
          .others = context.others,
          .parts = context.parts,
          .is_any = context.is_any,
          .home = context.home,
          .depth = context.depth,
          .query_snapshot = context.query_snapshot,
          .rights = context.rights,
          .viewer = context.viewer,
          .unavailable = context.unavailable,
          .explanation = context.explanation};
}

AnswerContext WithOwnParts(const AnswerContext& context) {
  static const registry::PartUses& none = *new const registry::PartUses();
  const auto* const own = context.others->catalogs.Find(context.config.datacenter);
  const bool any = own != nullptr && own->snapshot != nullptr;
  // What a narrow token sees of the parts is published before they are.
  const bool is_filtered = context.rights != nullptr && !context.rights->sees_all;
  AnswerContext of_parts =
      WithSnapshot(context, any && !is_filtered ? *own->snapshot : context.snapshot);
  of_parts.parts = any ? own->parts.get() : &none;
  return of_parts;
}

const AnswerConfig* OtherDatacenters::ConfigFor(const AnswerConfig& own,
                                                const std::string& datacenter) const {
  const auto found = configs.find(datacenter);
  if (found != configs.end()) return found->second.get();
  auto config = std::make_shared<AnswerConfig>(own);
  config->datacenter = datacenter;
  for (Zone& zone : config->zones) {
    absl::StatusOr<Zone> of_it = Zone::Make(zone.name.ToText(), datacenter);
    if (!of_it.ok()) return nullptr;
    zone = *std::move(of_it);
  }
  return configs.emplace(datacenter, std::move(config)).first->second.get();
}

std::optional<registry::Freshness> UsePart(const AnswerContext& context,
                                           const registry::Topic& part) {
  const auto* const found = context.parts->Find(part);
  if (found == nullptr) return std::nullopt;
  if (context.clock != nullptr) {
    (*found)->used_ns.store(context.clock->Monotonic().nanos(), std::memory_order_relaxed);
  }
  return (*found)->freshness.load(std::memory_order_relaxed);
}

}  // namespace pharos::dns
