#include "dns/answer/answer.h"

#include <algorithm>

#include "dns/answer/alias.h"
#include "dns/answer/answerer.h"
#include "dns/forward/forward_zone.h"
#include "dns/forward/special_names.h"

namespace pharos::dns {
namespace {

constexpr std::string_view kAnyDatacenter = "any";
constexpr std::string_view kStaleThereText =
    "the datacenter is unreachable: serving its last known data";

}  // namespace

Answerer::Answerer(const Query& query, const AnswerContext& context, MutableOctets reply)
    : Answerer(query, context, reply, ReplyLimits::For(query, context.transport)) {}

Answerer::Answerer(const Query& query, const AnswerContext& context, MutableOctets reply,
                   const ReplyLimits& limits)
    : query_(query),
      context_(context),
      config_(context.config),
      snapshot_(context.snapshot),
      limits_(limits),
      reply_(reply),
      writer_(query, reply, limits_.octets_max, context.config.compression) {}

Handled Answerer::Answer() {
  ParseNameQuestion(query_.qname, query_.qtype, config_, question_);
  if (explains()) ExplainForm();
  if (question_.form == NameForm::kReverse) return AnswerReverse();
  if (question_.form == NameForm::kOutside) {
    if (config_.CanForward(query_.qname) || IsSpecialName(query_.qname)) {
      return {.outcome = Outcome::kForward, .reply_octets = 0, .needed = {}};
    }
    return Refuse(Rcode::kRefused, {InfoCode::kNotAuthoritative});
  }
  if (query_.qclass != RrClass::kIn) {
    return Refuse(Rcode::kRefused, {InfoCode::kNotSupported, "only class IN is served"});
  }
  if (query_.qtype == RrType::kAxfr || query_.qtype == RrType::kIxfr) {
    if (config_.IsTransferred(query_.qname)) {
      return {.outcome = Outcome::kTransfer, .reply_octets = 0, .needed = {}};
    }
    return Refuse(Rcode::kRefused, {InfoCode::kNotSupported, "zone transfer not offered"});
  }
  if (query_.qtype == kTypeDs && ForwardsToParent()) {
    return {.outcome = Outcome::kForward, .reply_octets = 0, .needed = {}};
  }
  if (context_.rights != nullptr && (question_.form == NameForm::kPreparedQuery ||
                                     context_.freshness == registry::Freshness::kAbsent)) {
    if (std::optional<Handled> answered = AnswerByRights()) return *std::move(answered);
  }
  // Without a catalog, never answer NXDOMAIN.
  const bool none = snapshot_.index() == 0 && context_.parts == nullptr;
  if (none || context_.freshness == registry::Freshness::kAbsent) {
    return Refuse(Rcode::kServFail, {InfoCode::kNotReady});
  }
  if (context_.freshness == registry::Freshness::kExpired) {
    return Refuse(Rcode::kServFail,
                  {InfoCode::kNoReachableAuthority, "servers unreachable for too long"});
  }
  return AnswerZone();
}

bool Answerer::ForwardsToParent() const {
  if (question_.form != NameForm::kApex || !query_.recursion_desired || !context_.may_resolve) {
    return false;
  }
  const Name parent = query_.qname.Parent();
  return !IsInZones(config_, parent) && config_.CanForward(parent) &&
         config_.MayRecurse(context_.client);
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

std::optional<Handled> Answerer::AnswerByRights() {
  const QuestionRights& rights = *context_.rights;
  if (question_.form == NameForm::kPreparedQuery && KnowsDatacenter()) {
    const Published<registry::Snapshot>::ReadGuard whole(rights.whole);
    const auto resolved = ResolveQueryName(*whole, question_.name);
    // That there is no such query may be known to all.
    if (!resolved.ok()) return AnswerFromWhole(*whole, *acl::Authorizer::Nothing());
    if (const std::string& token = resolved->definition().token(); !token.empty()) {
      const acl::AccessControl::Result viewer =
          rights.access.Resolve(*whole, token, rights.clock.Now());
      if (viewer.ok()) return AnswerFromWhole(*whole, **viewer);
      return Refuse(Rcode::kServFail,
                    {InfoCode::kProhibited, "the prepared query's token does not exist"});
    }
  }
  if (rights.has_token || context_.freshness != registry::Freshness::kAbsent) return std::nullopt;
  if (question_.form == NameForm::kApex) return AnswerApex();
  // The token may be in what has not arrived yet.
  const registry::Freshness known = rights.freshness.load(std::memory_order_relaxed);
  if (known == registry::Freshness::kAbsent || known == registry::Freshness::kCatchingUp) {
    return std::nullopt;
  }
  // Or it has just arrived, and the thread that sets has_token is still to see it.
  const Published<registry::Snapshot>::ReadGuard whole(rights.whole);
  const std::string secret = rights.access.own_token(acl::OwnToken::kDns);
  if (!secret.empty() && rights.access.Resolve(*whole, secret, rights.clock.Now()).ok()) {
    return std::nullopt;
  }
  return Refuse(Rcode::kServFail, {InfoCode::kProhibited, "the agent's DNS token does not exist"});
}

std::shared_ptr<const acl::Authorizer> Answerer::ViewerElsewhere(
    const registry::Snapshot* queries) const {
  if (context_.rights == nullptr) return nullptr;
  const QuestionRights& rights = *context_.rights;
  const Published<registry::Snapshot>::ReadGuard whole(rights.whole);
  if (queries != nullptr) {
    const auto resolved = ResolveQueryName(*queries, question_.name);
    if (resolved.ok() && !resolved->definition().token().empty()) {
      const auto own =
          rights.access.Resolve(*whole, resolved->definition().token(), rights.clock.Now());
      if (own.ok()) return *own;
    }
  }
  if (rights.sees_all) return nullptr;
  return rights.access.ForQuestions(*whole, rights.clock.Now());
}

Handled Answerer::AnswerFromWhole(const registry::Snapshot& whole, const acl::Authorizer& viewer) {
  AnswerContext there = WithSnapshot(context_, whole);
  there.freshness = context_.rights->freshness.load(std::memory_order_relaxed);
  there.rights = nullptr;
  there.viewer = &viewer;
  // What else the answer leads to is what questions see of it.
  there.home = context_.home != nullptr ? context_.home : &context_;
  return Answerer(query_, there, reply_).Answer();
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

bool Answerer::IsUnavailable(const std::string& datacenter, const registry::Topic& part) const {
  if (context_.unavailable == nullptr) return false;
  const NeededPart wanted{datacenter, part};
  return std::find(context_.unavailable->begin(), context_.unavailable->end(), wanted) !=
         context_.unavailable->end();
}

registry::Topic Answerer::PartOf(const NameQuestion& question) const {
  switch (question.form) {
    case NameForm::kNode:
      return registry::Topic::Node(question.name);
    case NameForm::kService:
      return registry::Topic::Service(question.name);
    case NameForm::kConnect:
      return registry::Topic::Connect(question.name);
    case NameForm::kIngress:
      return registry::Topic::Ingress();
    case NameForm::kPreparedQuery:
      return context_.query_snapshot == nullptr ? registry::Topic::Queries() : registry::Topic();
    case NameForm::kApex:
    case NameForm::kNameServer:
      return registry::Topic::Service("consul");  // The servers.
    default:
      return {};
  }
}

std::optional<registry::Freshness> UsePart(const AnswerContext& context,
                                           const registry::Topic& part) {
  const auto found = context.parts->find(part);
  if (found == context.parts->end()) return std::nullopt;
  if (context.clock != nullptr) {
    found->second->used_ns.store(context.clock->Monotonic().nanos(), std::memory_order_relaxed);
  }
  return found->second->freshness.load(std::memory_order_relaxed);
}

bool Answerer::Lacks(const registry::Topic& part) {
  if (context_.parts == nullptr || part.empty()) return false;
  const std::optional<registry::Freshness> freshness = UsePart(context_, part);
  if (!freshness) {
    needed_part_ = std::make_unique<NeededPart>(NeededPart{config_.datacenter, part});
    return true;
  }
  part_freshness_ = std::max(part_freshness_, *freshness);
  return false;
}

Handled Answerer::AnswerFrom(const std::string& datacenter,
                             const registry::RemoteCatalogs::Datacenter& known,
                             const registry::Snapshot* query_snapshot) {
  static const registry::PartUses& none = *new const registry::PartUses();
  static const registry::Snapshot& empty = *new const registry::Snapshot();
  const AnswerConfig* const config = context_.others->ConfigFor(config_, datacenter);
  if (config == nullptr) return Negative(Rcode::kNxDomain);
  const bool asks_query = question_.form == NameForm::kPreparedQuery && query_snapshot == nullptr;
  const auto viewer = ViewerElsewhere(asks_query ? known.snapshot.get() : nullptr);
  const AnswerContext there{.config = *config,
                            .snapshot = known.snapshot == nullptr ? empty : *known.snapshot,
                            .transport = context_.transport,
                            .random = context_.random,
                            .scratch = context_.scratch,
                            .external = context_.external,
                            .may_resolve = context_.may_resolve,
                            .client = context_.client,
                            .idle_timeout = context_.idle_timeout,
                            .cookies = context_.cookies,
                            .clock = context_.clock,
                            .freshness = known.freshness,
                            // A query that is asked there may fail over from there.
                            .others = asks_query ? context_.others : nullptr,
                            .parts = known.parts == nullptr ? &none : known.parts.get(),
                            .is_any = question_.datacenter == kAnyDatacenter,
                            .home = context_.home != nullptr ? context_.home : &context_,
                            .depth = context_.depth,
                            .query_snapshot = query_snapshot,
                            .viewer = viewer != nullptr ? viewer.get() : context_.viewer,
                            .unavailable = context_.unavailable,
                            .explanation = context_.explanation};
  return Answerer(query_, there, reply_).Answer();
}

Handled Answerer::AnswerOtherDatacenter() {
  if (context_.others == nullptr) return Negative(Rcode::kNxDomain);
  const auto* const known = context_.others->catalogs.Find(question_.datacenter);
  if (known != nullptr) return AnswerFrom(std::string(question_.datacenter), *known, nullptr);
  if (config_.any_datacenter && question_.datacenter == kAnyDatacenter) {
    if (question_.form == NameForm::kService || question_.form == NameForm::kConnect) {
      return AnswerAnyDatacenter();
    }
    if (question_.form == NameForm::kEmptyNonTerminal || question_.form == NameForm::kTag) {
      return Negative(Rcode::kNoError);
    }
  }
  return DenyDatacenter();
}

bool Answerer::KnowsAllDatacenters() const {
  if (context_.others == nullptr) return true;
  // Without a server to ask, the list may be outdated.
  const AnswerContext& home = context_.home != nullptr ? *context_.home : context_;
  return context_.others->catalogs.complete && home.freshness == registry::Freshness::kFresh;
}

Handled Answerer::DenyDatacenter() {
  if (KnowsAllDatacenters()) return Negative(Rcode::kNxDomain);
  return Fail({InfoCode::kNoReachableAuthority, "no server available to list datacenters"});
}

Handled Answerer::AnswerAnyDatacenter() {
  AnswerContext here = context_;
  here.is_any = true;
  Handled own = Answerer(query_, here, reply_).Answer();
  if (own.outcome != Outcome::kElsewhere) return own;
  const registry::Topic part = PartOf(question_);
  bool all_known = KnowsAllDatacenters();
  const std::vector<std::string>& nearest = context_.others->catalogs.nearest;
  for (size_t i = 0; i < nearest.size(); ++i) {
    const std::string& name = nearest[i];
    const auto* const known = context_.others->catalogs.Find(name);
    if (known == nullptr) continue;
    const registry::Freshness freshness = known->FreshnessOf(part);
    if (freshness == registry::Freshness::kAbsent && !IsUnavailable(name, part)) {
      needed_part_ = std::make_unique<NeededPart>(NeededPart{name, part});
      return NeedsPartOr(std::span(nearest).subspan(i + 1));
    }
    all_known = all_known && freshness == registry::Freshness::kFresh;
    if (!IsServed(freshness)) continue;
    Handled answered = AnswerFrom(name, *known, nullptr);
    if (answered.outcome == Outcome::kElsewhere) continue;
    if (explains())
      Tell("datacenter", "answered by the nearest datacenter with a match, \"" + name + "\"");
    return answered;
  }
  if (all_known) return Negative(Rcode::kNxDomain);
  return Fail(kCandidateUnreachable);
}

std::optional<Handled> Answerer::LookForPart() {
  const registry::Topic part = PartOf(question_);
  if (!Lacks(part)) {
    if (part_freshness_ != registry::Freshness::kExpired) return std::nullopt;
    return Refuse(Rcode::kServFail,
                  {InfoCode::kNoReachableAuthority, "data expired; no server reachable"});
  }
  if (!IsUnavailable(config_.datacenter, part)) return NeedsPart();
  return Refuse(Rcode::kServFail, kUnreachable);
}

Handled Answerer::AnswerZone() {
  if (!KnowsDatacenter()) return AnswerOtherDatacenter();
  if (context_.parts != nullptr) {
    if (std::optional<Handled> lacking = LookForPart()) return *std::move(lacking);
  }
  if (IsStale(context_.freshness) || IsStale(part_freshness_)) {
    const bool is_other = context_.home != nullptr;
    writer_.SetError(is_other ? ExtendedError{InfoCode::kStaleAnswer, kStaleThereText}
                              : kStaleCatalog);
  }
  switch (question_.form) {
    case NameForm::kApex:
      return AnswerApex();
    case NameForm::kNameServer:
      return AnswerNameServer();
    case NameForm::kEmptyNonTerminal:
      if (query_.qtype == RrType::kSoa && (config_.IsTransferred(query_.qname) ||
                                           (question_.keyword_offset == 0 && HasSoaAtKeyword()))) {
        AddSoa(Section::kAnswer);
        return Positive();
      }
      return Negative(Rcode::kNoError);
    case NameForm::kTag:
      // No part says which tags there are.
      return Negative(NoErrorIf(context_.parts != nullptr || snapshot_.HasTag(question_.tag)));
    case NameForm::kNode:
      return AnswerNode();
    case NameForm::kService:
    case NameForm::kConnect:
    case NameForm::kIngress:
    case NameForm::kPreparedQuery:
      return AnswerInstances();
    case NameForm::kAddress:
      return AnswerSpelledAddress();
    default:
      if (question_.name.empty()) return Negative(Rcode::kNxDomain);
      return IsOtherDatacenter(question_.name) ? Negative(Rcode::kNoError) : DenyDatacenter();
  }
}

bool Answerer::IsOtherDatacenter(std::string_view name) const {
  if (context_.others == nullptr || name.empty()) return false;
  return context_.others->catalogs.Find(name) != nullptr ||
         (config_.any_datacenter && name == kAnyDatacenter);
}

bool Answerer::KnowsDatacenter() const {
  // Of a query that failed over to here, the name says where it stands.
  return question_.datacenter.empty() || question_.datacenter == config_.datacenter ||
         context_.query_snapshot != nullptr ||
         (context_.is_any && question_.datacenter == kAnyDatacenter);
}

// A reverse name we know is answered from the catalog, whatever its health; any other is for the
// recursors. Without them we stand for the whole reverse tree, as nobody else can be asked.
Handled Answerer::AnswerReverse() {
  if (query_.qtype == RrType::kAxfr || query_.qtype == RrType::kIxfr) {
    return Refuse(Rcode::kRefused, {InfoCode::kNotSupported, "reverse zone transfer unsupported"});
  }
  const auto may_forward = [this] {
    return context_.may_resolve && config_.CanForward(query_.qname);
  };
  const ReverseName reverse = ReadReverseName(query_.qname);
  // Their records name the main domain: a reverse name does not say which was meant.
  question_.zone = &config_.zones.front();
  registry::AddressHolders holders;
  const bool believed = IsServed(context_.freshness);
  if (believed && reverse.kind == ReverseName::kAddress && query_.qclass == RrClass::kIn) {
    holders = snapshot_.FindAddress(reverse.address);
  }
  if (!holders.empty() && IsStale(context_.freshness)) {
    writer_.SetError(kStaleCatalog);
  }
  if (!holders.empty()) {
    const bool wants_ptr = query_.qtype == RrType::kPtr || query_.qtype == RrType::kAny;
    if (wants_ptr) AddReverseTarget(holders);
    if (writer_.answer_count() > 0) return Positive();
    if (wants_ptr && may_forward())
      return {.outcome = Outcome::kForward, .reply_octets = 0, .needed = {}};
  } else if (may_forward()) {
    return {.outcome = Outcome::kForward, .reply_octets = 0, .needed = {}};
  }
  if (reverse.kind == ReverseName::kOther || query_.qclass != RrClass::kIn) {
    return Refuse(Rcode::kRefused, {InfoCode::kNotAuthoritative});
  }
  const bool exists = !holders.empty() || reverse.kind == ReverseName::kPart;
  if (!believed || (!exists && context_.freshness == registry::Freshness::kCatchingUp)) {
    return Refuse(Rcode::kServFail, {InfoCode::kNotReady});
  }
  AddReverseSoa(reverse);
  return FinishWith(exists ? Rcode::kNoError : Rcode::kNxDomain);
}

Handled Answerer::NeedsPart() {
  return {.outcome = Outcome::kNeedsPart,
          .reply_octets = 0,
          .needed = {},
          .part = std::move(needed_part_),
          .next_parts = std::move(next_parts_)};
}

Handled Answerer::NeedsPartOr(std::span<const std::string> next_datacenters) {
  const registry::Topic& part = needed_part_->part;
  for (const std::string& name : next_datacenters) {
    const auto* const known = context_.others->catalogs.Find(name);
    if (known == nullptr || (known->parts != nullptr && known->parts->contains(part))) continue;
    next_parts_.push_back({name, part});
  }
  return NeedsPart();
}

Handled Answerer::Positive() {
  if (needed_part_ != nullptr && !IsUnavailable(needed_part_->datacenter, needed_part_->part)) {
    return NeedsPart();
  }
  if (!needed_.empty())
    return {.outcome = Outcome::kResolve, .reply_octets = 0, .needed = std::move(needed_)};
  return FinishWith(chain_end_);
}

Handled Answerer::Negative(Rcode rcode) {
  // NXDOMAIN is final: clients try no other server, and resolvers cache it.
  if (rcode == Rcode::kNxDomain) {
    if (const std::optional<ExtendedError> doubt = DoubtAboutDenial()) return Fail(*doubt);
  }
  AddSoa(Section::kAuthority);
  return FinishWith(rcode);
}

std::optional<ExtendedError> Answerer::DoubtAboutDenial() const {
  const registry::Freshness freshness = std::max(context_.freshness, part_freshness_);
  if (freshness == registry::Freshness::kCatchingUp) return ExtendedError{InfoCode::kNotReady};
  if (freshness == registry::Freshness::kFresh || context_.home == nullptr ||
      context_.home->config.datacenter == config_.datacenter) {
    return std::nullopt;
  }
  return kUnreachable;
}

Handled Answerer::Fail(const ExtendedError& why) {
  Answerer failure(query_, context_, reply_, limits_);
  failure.question_.zone = question_.zone;
  return failure.Refuse(Rcode::kServFail, why);
}

Handled Answerer::FinishWith(Rcode rcode) {
  const bool truncated =
      cut_partial_ || (cut_ && TruncatesCut(config_, limits_, writer_.answer_count()));
  if (explains()) ExplainReply(rcode, truncated, nullptr);
  const uint16_t flags = AuthoritativeFlags(config_, truncated);
  return {.outcome = Outcome::kReply, .reply_octets = writer_.Finish(rcode, flags), .needed = {}};
}

Handled Answerer::Refuse(Rcode rcode, const ExtendedError& why) {
  writer_.SetError(why);
  if (explains()) ExplainReply(rcode, false, &why);
  uint16_t flags = config_.recursion_available ? kFlagRa : 0;
  // Of a zone of ours that is said with authority.
  if (rcode == Rcode::kServFail && question_.zone != nullptr) flags |= kFlagAa;
  return {.outcome = Outcome::kReply, .reply_octets = writer_.Finish(rcode, flags), .needed = {}};
}

Handled Answer(const Query& query, const AnswerContext& context, MutableOctets reply) {
  return Answerer(query, context, reply).Answer();
}

Handled AnswerInFull(const Query& query, const AnswerContext& context, MutableOctets reply) {
  return Answerer(query, context, reply, {reply.size(), false, false}).Answer();
}

}  // namespace pharos::dns
