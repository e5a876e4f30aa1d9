#include "dns/pending_queries.h"

#include <map>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "base/containers/recycling_allocator.h"
#include "base/log/log.h"
#include "dns/answer/alias.h"
#include "dns/answer/handler.h"
#include "dns/answer/names/reverse_name.h"
#include "dns/answer/record_answer.h"
#include "dns/forward/cache/forwarded_reply.h"
#include "dns/forward/upstreams/forward_zone.h"
#include "dns/rebind.h"
#include "dns/wire/reply_writer.h"

namespace pharos::dns {
namespace {

// In place of an answer that could be used for rebinding: no records, and nothing to cache.
UpstreamAnswer MakeWithheld() {
  UpstreamAnswer withheld;
  withheld.rcode = Rcode::kNoError;
  withheld.extended_error = {InfoCode::kBlocked, "external name has a private address"};
  return withheld;
}

// Whether the name is the apex of one of our zones or of a forward zone.
bool IsApex(const AnswerConfig& config, const Name& name) {
  return IsInZones(config, name) ||
         config.forward_zones.Find(name) != config.forward_zones.Find(name.Parent());
}

}  // namespace

// A query whose answer is not there yet.
struct PendingQueries::Waiting {
  Waiting(const Query& asked_query, const ReplyPath& client_path, const Random& random_before,
          MutableOctets reply)
      : request(asked_query.message.begin(), asked_query.message.end()),
        query(asked_query),
        path(client_path),
        random(random_before),
        reply_at_once(reply) {
    query.BorrowFrom({request.data(), request.size()});
  }

  absl::InlinedVector<uint8_t, 128> request;
  std::shared_ptr<const AnswerConfig> config;
  Query query;  // Borrows from `request` and `config`.
  ReplyPath path;
  Random random;  // As it was before the first try, so that every try makes the same choices.
  std::vector<ExternalAnswer> external;
  std::vector<NeededPart> unavailable;
  // What was answered so far, where an alias leads on from it, to which name, and the how manieth
  // that is.
  std::unique_ptr<UpstreamAnswer> chain;
  Name chain_end;
  int aliases = 0;
  int part_rounds = 0;
  size_t missing = 0;
  int rounds = 0;
  bool forwarded = false;     // Its own name is external.
  bool from_records = false;  // Its own name has an own record.
  bool can_relay = false;
  bool is_unsigned = false;  // It waits only for a signature, and not within its client's limit.
  std::optional<MonotonicTime> held_at;  // By Hold. The infinite future after AnswerHeld.
  absl::Time asked;
  MonotonicTime waits_since;            // Unless `at_once`.
  uint64_t number = 0;                  // In waiting_.
  std::list<uint64_t>::iterator place;  // In by_client_.
  // While Add is still running, where its reply goes.
  bool at_once = true;
  MutableOctets reply_at_once;
  std::optional<size_t> reply_octets;
};

PendingQueries::PendingQueries(AnswerSources& sources, Resolver& resolver, ReplyFinisher& finisher,
                               SignedAnswers& signed_answers, WorkerCounters& counters)
    : sources_(sources),
      resolver_(resolver),
      finisher_(finisher),
      signed_answers_(signed_answers),
      counters_(counters),
      late_reply_(kMessageOctetsMax),
      shed_reply_(kMessageOctetsMax) {}

PendingQueries::~PendingQueries() = default;

std::optional<size_t> PendingQueries::Add(const Query& query, const Handled& handled,
                                          const Random& random_before, const ReplyPath& path,
                                          MutableOctets reply) {
  // A flood of uncached names can outrun the resolver. Cached ones must not fail because of that.
  std::vector<ExternalAnswer> cached;
  if (questions_ >= kQuestionsMax && !handled.from_records) {
    cached = FindCached(query, handled);
    if (cached.empty()) {
      counters_.refused_at_bound.Add();
      return Refuse({path, query, AnswerSource::kBound}, reply);
    }
  }
  const std::shared_ptr<Waiting> waiting = BeginWaiting(query, random_before, path, reply);
  if (handled.from_records) {
    FollowRecords(waiting);
  } else if (handled.outcome == Outcome::kForward) {
    counters_.forwarded.Add();
    if (query.qtype == RrType::kPtr) counters_.reverse_forwarded.Add();
    waiting->forwarded = true;
    if (cached.empty()) {
      AskFor(waiting, QuestionOf(query));
    } else {
      OnForwarded(waiting, cached.front().answer);
    }
  } else if (handled.outcome == Outcome::kResolve) {
    counters_.resolved.Add();
    if (cached.empty()) {
      ResolveNext(waiting, handled.needed);
    } else {
      waiting->external = std::move(cached);
      waiting->rounds = kResolveRoundsMax;
      AnswerResolved(waiting);
    }
  } else {
    counters_.remote.Add();
    WantPart(waiting, handled);
  }
  return Leave(*waiting);
}

std::shared_ptr<PendingQueries::Waiting> PendingQueries::BeginWaiting(const Query& query,
                                                                      const Random& random_before,
                                                                      const ReplyPath& path,
                                                                      MutableOctets reply) {
  auto waiting = std::allocate_shared<Waiting>(RecyclingAllocator<Waiting>(), query, path,
                                               random_before, reply);
  waiting->number = next_number_++;
  waiting_.emplace(waiting->number, waiting);
  waiting->config = sources_.shared_config();
  waiting->asked = sources_.Now();
  return waiting;
}

void PendingQueries::DeferSigningOn(uv_loop_t* loop) { signing_.Init(this, uv_idle_init, loop); }

bool PendingQueries::ShouldDeferSigning(const IpAddress& client, uint64_t batch) {
  const bool is_first = std::exchange(signed_in_batch_, batch) != batch;
  if (!signing_ || unsigned_.size() >= kUnsignedMax || waiting_.size() >= kWaitingMax) return false;
  return !is_first || (!unsigned_.empty() && unsigned_.back()->path.client.ip == client);
}

void PendingQueries::SignLater(const Query& query, const Random& random_before,
                               const ReplyPath& path) {
  Waiting& waiting = *unsigned_.emplace_back(BeginWaiting(query, random_before, path, {}));
  waiting.at_once = false;
  waiting.waits_since = sources_.Monotonic();
  waiting.is_unsigned = true;
  uv_idle_start(signing_.get(),
                [](uv_idle_t* idle) { static_cast<PendingQueries*>(idle->data)->SignNext(); });
}

void PendingQueries::SignNext() {
  for (size_t i = 0; i < kSignedPerTurn && !unsigned_.empty(); ++i) {
    const std::shared_ptr<Waiting> waiting = std::move(unsigned_.front());
    unsigned_.pop_front();
    if (waiting_.contains(waiting->number)) AnswerResolved(waiting);
  }
  if (unsigned_.empty()) uv_idle_stop(signing_.get());
}

void PendingQueries::Hold(const Query& query, const Random& random_before, const ReplyPath& path) {
  const std::shared_ptr<Waiting> waiting = BeginWaiting(query, random_before, path, {});
  waiting->can_relay = true;
  waiting->held_at = sources_.Monotonic();
  Leave(*waiting);
}

void PendingQueries::AnswerHeld(MonotonicTime held_before) {
  std::map<uint64_t, std::shared_ptr<Waiting>> due;  // In the order of arrival.
  for (const auto& [number, waiting] : waiting_) {
    if (waiting->held_at && *waiting->held_at < held_before) due.emplace(number, waiting);
  }
  for (const auto& [number, waiting] : due) {
    waiting->held_at = MonotonicTime::InfiniteFuture();
    waiting->can_relay = false;
    if (waiting_.contains(number)) AnswerResolved(waiting);
  }
}

std::vector<PendingQueries::Relayed> PendingQueries::ListRelayed() const {
  std::vector<Relayed> found;
  for (const auto& [number, waiting] : waiting_) {
    if (!waiting->can_relay) continue;
    found.push_back(
        {number, waiting->path.transport, {waiting->request.begin(), waiting->request.end()}});
  }
  return found;
}

void PendingQueries::AnswerRelayed(const Relayed& reply) {
  const auto found = waiting_.find(reply.number);
  if (found == waiting_.end()) return;
  const std::shared_ptr<Waiting> waiting = found->second;
  EndWaiting(*waiting);
  waiting->path.listener->Send(waiting->path, reply.message);
}

std::vector<ExternalAnswer> PendingQueries::FindCached(const Query& query, const Handled& handled) {
  std::vector<ExternalAnswer> cached;
  if (handled.outcome == Outcome::kForward) {
    const UpstreamQuestion question = QuestionOf(query);
    std::optional<UpstreamAnswer> answer = resolver_.FindCached(question);
    // Following an alias may mean waiting.
    if (answer && !FindOpenAlias(sources_.config(), question, *answer) &&
        !CutAtRecords(sources_.config(), question, *answer)) {
      cached.push_back({question, *std::move(answer)});
    }
  } else if (handled.outcome == Outcome::kResolve) {
    for (const UpstreamQuestion& question : handled.needed) {
      std::optional<UpstreamAnswer> answer = resolver_.FindCached(question);
      if (!answer) return {};
      cached.push_back({question, *std::move(answer)});
    }
  }
  return cached;
}

void PendingQueries::Shed(uint64_t number, Counter& counter) {
  // A TCP client that gets its SERVFAIL may have its next query handled before Send returns; were
  // that to shed in turn, there would be no end to it. So it may take one place too many.
  if (std::exchange(shedding_, true)) return;
  const std::shared_ptr<Waiting> oldest = waiting_.at(number);
  EndWaiting(*oldest);
  if (counter.value() % kWaitingMax == 0) {
    PHAROS_LOG(kWarn, "agent.dns",
               "Too many queries are waiting, giving up on the oldest: client=%s limit=%s",
               oldest->path.client.ip.ToString(),
               &counter == &counters_.shed ? "total" : "dns_config.forwards_per_client_max");
  }
  counter.Add();
  const MutableOctets reply(shed_reply_);
  std::vector<ExternalAnswer> cached;
  if (oldest->forwarded) cached = FindCached(oldest->query, {.outcome = Outcome::kForward});
  const size_t octets =
      cached.empty()
          ? Refuse({oldest->path, oldest->query, AnswerSource::kBound, &oldest->asked}, reply)
          : finisher_.FinishReply(
                {oldest->path, oldest->query, AnswerSource::kCache, &oldest->asked}, reply,
                WriteForwarded(*oldest, cached.front().answer, reply));
  if (octets > 0) oldest->path.listener->Send(oldest->path, reply.first(octets));
  shedding_ = false;
}

void PendingQueries::FailAll() {
  while (!waiting_.empty()) {
    const std::shared_ptr<Waiting> oldest = waiting_.at(oldest_number_);
    ReplyWriter writer(oldest->query, late_reply_, kPlainUdpOctetsMax, true);
    writer.SetError({InfoCode::kNotReady, "the agent is stopping"});
    Deliver(oldest, writer.Finish(Rcode::kServFail, kFlagRa));
  }
}

void PendingQueries::AskFor(const std::shared_ptr<Waiting>& waiting,
                            const UpstreamQuestion& question) {
  // Add has admitted this query, since its CNAME might have needed no recursor.
  if (waiting->from_records && questions_ >= kQuestionsMax) {
    return OnUpstreamAnswer(waiting, resolver_.FindCached(question).value_or(UpstreamAnswer()));
  }
  ++questions_;
  const auto done = [this, number = waiting->number](const UpstreamAnswer& answer) {
    const std::shared_ptr<Waiting> found = TakeCallback(number);
    if (found == nullptr) return;
    OnUpstreamAnswer(found, answer);
  };
  // The NXDOMAIN of a zone's server is an answer if the recursors fail.
  const bool is_optional = waiting->chain != nullptr && waiting->chain->rcode == Rcode::kNxDomain &&
                           sources_.config().forward_zones.Find(question.qname) == nullptr;
  if (is_optional) return resolver_.ResolveOptional(question, sources_.Monotonic(), done);
  resolver_.Resolve(question, sources_.Monotonic(), done);
}

void PendingQueries::FollowRecords(const std::shared_ptr<Waiting>& waiting) {
  waiting->from_records = true;
  waiting->chain = nullptr;
  waiting->chain_end = Name();
  waiting->aliases = 0;
  OnForwarded(waiting, *FindRecordAnswer(sources_.config(), QuestionOf(waiting->query)));
}

void PendingQueries::OnUpstreamAnswer(const std::shared_ptr<Waiting>& waiting,
                                      const UpstreamAnswer& answer) {
  if (sources_.config().records == nullptr) return OnForwarded(waiting, answer);
  UpstreamQuestion question = QuestionOf(waiting->query);
  if (waiting->chain != nullptr) question.qname = waiting->chain_end;
  const std::optional<UpstreamAnswer> cut = CutAtRecords(sources_.config(), question, answer);
  OnForwarded(waiting, cut ? *cut : answer);
}

void PendingQueries::OnForwarded(const std::shared_ptr<Waiting>& waiting,
                                 const UpstreamAnswer& answer) {
  if (waiting->chain == nullptr) {
    if (!FindOpenAlias(sources_.config(), QuestionOf(waiting->query), answer)) [[likely]] {
      return Deliver(waiting, WriteForwarded(*waiting, answer, BufferFor(*waiting)));
    }
    waiting->chain = std::make_unique<UpstreamAnswer>(answer);
  } else if (answer.rcode == Rcode::kNoError || answer.rcode == Rcode::kNxDomain ||
             (waiting->chain->rcode != Rcode::kNxDomain && !waiting->chain->authority.empty()) ||
             sources_.config().forward_zones.Find(waiting->chain_end) != nullptr ||
             sources_.config().HasRecords(waiting->chain->answer.back().owner)) {
    // A failure replaces only the word of a server that does not know the target.
    JoinAnswers(answer, *waiting->chain);
  }
  FollowAliases(waiting);
}

void PendingQueries::FollowAliases(const std::shared_ptr<Waiting>& waiting) {
  UpstreamAnswer& chain = *waiting->chain;
  UpstreamQuestion question = QuestionOf(waiting->query);
  while (waiting->aliases < kAliasesMax) {
    const std::optional<Name> next = FindOpenAlias(sources_.config(), question, chain);
    if (!next || *next == waiting->chain_end) break;
    if (!IsInZones(sources_.config(), *next)) {
      ++waiting->aliases;
      UpstreamQuestion rest = question;
      rest.qname = waiting->chain_end = *next;
      const std::optional<UpstreamAnswer> records = FindRecordAnswer(sources_.config(), rest);
      if (!records) return AskFor(waiting, rest);
      JoinAnswers(*records, chain);
      continue;
    }
    sources_.BeginBatch();
    AnswerContext context = sources_.MakeContext(waiting->path);
    context.may_resolve = false;
    context.unavailable = &waiting->unavailable;
    // Only this part is signed: the recursor's part may have forged records of our zones.
    const OwnAnswer own =
        AnswerOwnName(waiting->query, *next, question.qtype, context, kMessageOctetsMax,
                      [this](const Query& query, const AnswerContext& from, MutableOctets reply) {
                        if (!from.config.NeedsSigner(query)) return Answer(query, from, reply);
                        Random unused = from.random;
                        return signed_answers_.Answer(query, nullptr, from, reply, unused);
                      });
    sources_.EndBatch();
    if (own.handled.outcome == Outcome::kNeedsPart) {
      return WantPart(waiting, own.handled, &PendingQueries::FollowAliases);
    }
    ++waiting->aliases;
    waiting->chain_end = *next;
    if (own.handled.outcome != Outcome::kReply) break;
    if (holds_failures_ && waiting->from_records && waiting->at_once &&
        own.answer.rcode == Rcode::kServFail) {
      waiting->can_relay = true;
      waiting->held_at = sources_.Monotonic();
      return;
    }
    JoinAnswers(own.answer, chain);
    chain.truncated = chain.truncated || own.cut;
  }
  // AA is about the first name of a chain (RFC 1035 section 4.1.1).
  if (waiting->from_records) chain.authoritative = true;
  Deliver(waiting, WriteForwarded(*waiting, chain, BufferFor(*waiting)));
}

std::optional<size_t> PendingQueries::Leave(Waiting& waiting) {
  if (waiting.reply_octets) {
    EndWaiting(waiting);
    return waiting.reply_octets;
  }
  waiting.at_once = false;
  waiting.waits_since = sources_.Monotonic();
  std::list<uint64_t>& of_client = by_client_[waiting.path.client.ip];
  waiting.place = of_client.insert(of_client.end(), waiting.number);
  // All programs of a node share an address, so the newest query must not be the one to fail.
  if (of_client.size() > per_client_max_) {
    Shed(of_client.front(), counters_.refused_at_client_bound);
  } else if (waiting_.size() > kWaitingMax) {
    Shed(oldest_number_, counters_.shed);
  }
  return std::nullopt;
}

void PendingQueries::EndWaiting(const Waiting& waiting) {
  if (!waiting.at_once) {
    const int64_t waited_ns = sources_.Monotonic().nanos() - waiting.waits_since.nanos();
    (waiting.forwarded ? counters_.forwarded_latency : counters_.latency)
        .Add(static_cast<uint64_t>(waited_ns));
  }
  if (!waiting.at_once && !waiting.is_unsigned) {
    const auto of_client = by_client_.find(waiting.path.client.ip);
    of_client->second.erase(waiting.place);
    if (of_client->second.empty()) by_client_.erase(of_client);
  }
  waiting_.erase(waiting.number);
  if (waiting.number != oldest_number_) return;
  while (++oldest_number_ < next_number_ && !waiting_.contains(oldest_number_)) {
  }
}

std::shared_ptr<PendingQueries::Waiting> PendingQueries::TakeCallback(uint64_t number) {
  --questions_;
  const auto found = waiting_.find(number);
  return found == waiting_.end() ? nullptr : found->second;
}

MutableOctets PendingQueries::BufferFor(const Waiting& waiting) {
  return waiting.at_once ? waiting.reply_at_once : MutableOctets(late_reply_);
}

size_t PendingQueries::WriteForwarded(const Waiting& waiting, const UpstreamAnswer& answer,
                                      MutableOctets target) {
  const size_t octets_max = ReplyOctetsMax(waiting.query, waiting.path.transport);
  if (IsRebinding(sources_.config(), waiting.query.qname, answer)) {
    counters_.rebindings.Add();
    return WriteForwardedReply(waiting.query, MakeWithheld(), octets_max, target,
                               sources_.config().compression);
  }
  if (answer.rcode == Rcode::kNxDomain) {
    // The parent of a private zone denies its name, which a resolver would apply to all names below
    // it (RFC 8020). The zone exists, and only has no DS record.
    if (waiting.query.qtype == kTypeDs && IsApex(sources_.config(), waiting.query.qname)) {
      UpstreamAnswer no_data = answer;
      no_data.rcode = Rcode::kNoError;
      no_data.authentic_data = false;
      return WriteForwardedReply(waiting.query, no_data, octets_max, target,
                                 sources_.config().compression);
    }
    if (const size_t octets = AnswerAboveOurs(waiting, target); octets > 0) return octets;
  }
  // A new answer keeps its order, which the upstream may have weighted.
  const uint32_t turn = answer.cached ? static_cast<uint32_t>(sources_.random().Next()) : 0;
  return WriteForwardedReply(waiting.query, answer, octets_max, target,
                             sources_.config().compression, turn);
}

size_t PendingQueries::AnswerAboveOurs(const Waiting& waiting, MutableOctets target) {
  size_t octets = 0;
  sources_.BeginBatch();
  if (IsAboveRegistered(waiting.query.qname, sources_.snapshot())) {
    AnswerContext context = sources_.MakeContext(waiting.path);
    context.may_resolve = false;
    octets = Answer(waiting.query, context, target).reply_octets;
  }
  sources_.EndBatch();
  return octets;
}

void PendingQueries::WantPart(const std::shared_ptr<Waiting>& waiting, const Handled& handled,
                              Again again) {
  const NeededPart& part = *handled.part;
  waiting->can_relay = true;
  ++questions_;
  // After the last round nothing more is asked for.
  const bool last = ++waiting->part_rounds >= kPartRoundsMax;
  if (last) waiting->unavailable.push_back(part);
  sources_.remote().want(part, [this, number = waiting->number, part, again](bool there) {
    const std::shared_ptr<Waiting> found = TakeCallback(number);
    if (found == nullptr) return;
    found->can_relay = false;
    if (!there) found->unavailable.push_back(part);
    (this->*again)(found);
  });
  for (const NeededPart& next : handled.next_parts) sources_.remote().want(next, [](bool) {});
}

void PendingQueries::ResolveNext(const std::shared_ptr<Waiting>& waiting,
                                 const std::vector<UpstreamQuestion>& needed) {
  ++waiting->rounds;
  // One more than is asked, so that answers which come at once do not finish the round early.
  waiting->missing = needed.size() + 1;
  for (const UpstreamQuestion& question : needed) {
    ++questions_;
    // The host name itself is an answer that many can do with.
    resolver_.ResolveOptional(
        question, sources_.Monotonic(),
        [this, number = waiting->number, question](const UpstreamAnswer& answer) {
          const std::shared_ptr<Waiting> found = TakeCallback(number);
          if (found == nullptr) return;
          found->external.push_back({question, answer});
          OnResolved(found);
        });
  }
  OnResolved(waiting);
}

void PendingQueries::OnResolved(const std::shared_ptr<Waiting>& waiting) {
  if (--waiting->missing == 0) AnswerResolved(waiting);
}

void PendingQueries::AnswerResolved(const std::shared_ptr<Waiting>& waiting) {
  sources_.BeginBatch();
  // After the last round what is still missing counts as resolved to nothing.
  const bool last = waiting->rounds >= kResolveRoundsMax;
  Random random = waiting->random;
  AnswerContext context = sources_.MakeContext(waiting->path, random, waiting->external);
  context.may_resolve = !last;
  context.unavailable = &waiting->unavailable;
  const MutableOctets target = BufferFor(*waiting);
  Handled handled = HandleQuery(waiting->query.message, context, waiting->query, target);
  if (handled.outcome == Outcome::kReply && context.config.NeedsSigner(waiting->query)) {
    handled.reply_octets = signed_answers_.Sign(waiting->query, context, target,
                                                handled.reply_octets, waiting->is_unsigned);
  }
  sources_.EndBatch();
  switch (handled.outcome) {
    case Outcome::kResolve:
      return ResolveNext(waiting, handled.needed);
    case Outcome::kNeedsPart:
      return WantPart(waiting, handled);
    case Outcome::kReply:
      return Deliver(waiting, handled.reply_octets);
    case Outcome::kDrop:
    case Outcome::kElsewhere:
    case Outcome::kTransfer:
    case Outcome::kForward: {
      if (handled.from_records) return FollowRecords(waiting);
      // A reload has moved the zones from under the query. The client asks again.
      ReplyWriter writer(waiting->query, target, kPlainUdpOctetsMax, true);
      return Deliver(waiting, writer.Finish(Rcode::kServFail, kFlagRa));
    }
  }
}

void PendingQueries::Deliver(const std::shared_ptr<Waiting>& waiting, size_t reply_octets) {
  const auto finish = [&](AnswerSource source, MutableOctets reply) {
    if (waiting->from_records) source = AnswerSource::kRecord;
    return finisher_.FinishReply({waiting->path, waiting->query, source, &waiting->asked}, reply,
                                 reply_octets);
  };
  if (waiting->at_once) {
    waiting->reply_octets = finish(AnswerSource::kCache, waiting->reply_at_once);
    return;
  }
  EndWaiting(*waiting);
  const size_t octets = finish(
      waiting->is_unsigned || waiting->held_at ? AnswerSource::kZone : AnswerSource::kUpstream,
      late_reply_);
  if (octets > 0) {
    waiting->path.listener->Send(waiting->path, Octets(late_reply_).first(octets));
  }
}

size_t PendingQueries::Refuse(const ReplyOrigin& origin, MutableOctets reply) {
  ReplyWriter writer(origin.query, reply, kPlainUdpOctetsMax, true);
  writer.SetError({InfoCode::kOther, "too many pending queries"});
  return finisher_.FinishReply(origin, reply, writer.Finish(Rcode::kServFail, kFlagRa));
}

}  // namespace pharos::dns
