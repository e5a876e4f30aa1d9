#include "dns/worker.h"

#include <uv.h>

#include <algorithm>
#include <utility>

#include "dns/answer/alias.h"
#include "dns/answer/handler.h"
#include "dns/answer/names/reverse_name.h"
#include "dns/transfer/transfer.h"
#include "dns/wire/reply_writer.h"

namespace pharos::dns {
namespace {

bool HoldsFailure(const WorkerSettings& settings, const Query& query) {
  const AnswerConfig& config = *settings.config;
  return settings.holds_failures || (settings.is_starting && (IsInZones(config, query.qname) ||
                                                              !config.CanForward(query.qname)));
}

}  // namespace

Worker::Worker(WorkerSettings settings, std::unique_ptr<Resolver> resolver, const Clock& clock,
               uint64_t seed)
    : clock_(clock),
      resolver_(std::move(resolver)),
      sources_(*settings.catalog, clock, settings.config, seed),
      fast_path_(resolver_->cache_reader()),
      finisher_(sources_, clock, counters_, seed),
      signed_answers_(counters_, seed),
      pending_(sources_, *resolver_, finisher_, signed_answers_, counters_),
      batch_sample_(seed) {
  sources_.SetPreparedChoices(prepared_choices_);
  Change([&settings](WorkerSettings& first) { first = std::move(settings); });
}

void Worker::Close(std::function<void()> closed) {
  resolver_->Close(std::move(closed));
  pending_.FailAll();
}

void Worker::Change(const std::function<void(WorkerSettings&)>& edit) {
  const std::shared_ptr<const AnswerConfig> before = settings_.config;
  edit(settings_);
  if (settings_.config != before) {
    sources_.SetConfig(settings_.config);
    fast_path_.SetConfig(sources_.config());
    signed_answers_.SetConfig(sources_.config());
  }
  sources_.SetCatalog(*settings_.catalog);
  sources_.SetFreshness(settings_.freshness);
  sources_.SetRights(settings_.rights);
  sources_.SetRemote(settings_.remote);
  finisher_.names().SetEnabled(settings_.counts_names);
  finisher_.SetRateLimit(settings_.options.rate_limit);
  finisher_.SetPadding(settings_.options.pads_replies);
  pending_.SetHoldsFailures(settings_.holds_failures || settings_.is_starting);
  pending_.SetClientLimit(settings_.options.forwards_per_client_max);
}

std::vector<SampledName> Worker::EndInterval() {
  batch_sample_.Restart();
  return finisher_.names().Take();
}

void Worker::BeginBatch() {
  sources_.BeginBatch();
  if (batch_depth_++ > 0) return;
  fast_path_.BeginBatch();
  ahead_count_ = 0;
  batch_queries_ = 0;
  ++batches_;
  batch_weight_ = batch_sample_.Next();
  if (batch_weight_ != 0) batch_began_ns_ = uv_hrtime();
}

void Worker::EndBatch() {
  sources_.EndBatch();
  if (--batch_depth_ > 0 || batch_weight_ == 0 || batch_queries_ == 0) return;
  counters_.latency.Add(uv_hrtime() - batch_began_ns_, batch_queries_ * batch_weight_);
}

void Worker::LookAhead(std::span<const Octets> requests) {
  ahead_count_ = std::min(requests.size(), kBatchMax);
  fast_path_.LookUp(requests.first(ahead_count_), sources_.context_snapshot(), ahead_.data());
}

std::optional<size_t> Worker::HandleAhead(size_t i, Octets request, const ReplyPath& path,
                                          MutableOctets reply) {
  return i < ahead_count_ ? Serve(ahead_[i], path, reply) : Handle(request, path, reply);
}

[[gnu::noinline]] std::optional<size_t> Worker::Handle(Octets request, const ReplyPath& path,
                                                       MutableOctets reply) {
  ReadQuery read;
  fast_path_.LookUp({&request, 1}, sources_.context_snapshot(), &read);
  return Serve(read, path, reply);
}

[[gnu::always_inline]] inline std::optional<size_t> Worker::Serve(ReadQuery& read,
                                                                  const ReplyPath& path,
                                                                  MutableOctets reply) {
  const Query& query = read.query;
  finisher_.OnQuery(path, query.message);
  const AnswerContext context = sources_.MakeContext(path);
  const size_t octets = fast_path_.Answer(read, context, reply);
  if (octets == 0) return ServeGeneral(read, context, path, reply);
  CountQuery(query, context);
  counters_.fast_path.Add();
  AnswerSource source = AnswerSource::kZone;
  if (read.kind != ReadQuery::kService) source = CountOtherKind(read);
  return finisher_.FinishReply({path, query, source}, reply, octets);
}

// Not inlined, so that the fast path does not pay for this function's registers and stack.
[[gnu::noinline]] std::optional<size_t> Worker::ServeGeneral(ReadQuery& read,
                                                             const AnswerContext& context,
                                                             const ReplyPath& path,
                                                             MutableOctets reply) {
  Query& query = read.query;
  Random random_before = context.random;
  const bool is_signed = context.config.NeedsSigner(query) && read.parsed == ParseResult::kQuery &&
                         (!query.edns || AcceptEdns(context, *query.edns));
  std::optional<bool> is_deferred;  // Decided once, although a reply may need several signatures.
  const auto defers = [&] {
    if (!is_deferred) is_deferred = pending_.ShouldDeferSigning(path.client.ip, batches_);
    return *is_deferred;
  };
  const Handled handled =
      is_signed ? signed_answers_.Answer(query,
                                         read.kind == ReadQuery::kService ? &read.service : nullptr,
                                         context, reply, random_before, defers)
                : HandleParsedQuery(read.parsed, context, query, reply);
  CountQuery(query, context);
  switch (handled.outcome) {
    case Outcome::kReply:
      if (is_deferred.value_or(false)) {
        pending_.SignLater(query, random_before, path);
        --batch_queries_;
        return std::nullopt;
      }
      if (static_cast<Rcode>(reply[3] & 0x0f) == Rcode::kServFail &&
          HoldsFailure(settings_, query)) {
        pending_.Hold(query, random_before, path);
        --batch_queries_;
        return std::nullopt;
      }
      return finisher_.FinishReply(
          {path, query, handled.from_records ? AnswerSource::kRecord : AnswerSource::kZone}, reply,
          handled.reply_octets);
    case Outcome::kDrop:
    case Outcome::kElsewhere:
      counters_.dropped.Add();
      return 0;
    case Outcome::kForward:
      if (!context.config.MayRecurse(path.client.ip)) return RefuseRecursion(query, path, reply);
      [[fallthrough]];
    case Outcome::kNeedsPart:
    case Outcome::kResolve: {
      const std::optional<size_t> octets = pending_.Add(query, handled, random_before, path, reply);
      if (!octets) --batch_queries_;
      return octets;
    }
    case Outcome::kTransfer:
      return Transfer(query, path, reply);
  }
  return 0;
}

std::optional<size_t> Worker::Transfer(const Query& query, const ReplyPath& path,
                                       MutableOctets reply) {
  TransferAnswer answer = AnswerTransfer(query.message, query, sources_.config().transfer,
                                         path.client.ip, path.transport, clock_, reply);
  if (answer.messages == nullptr) {
    return finisher_.FinishReply(
        {.path = path, .query = query, .source = AnswerSource::kZone, .is_signed = true}, reply,
        answer.reply_octets);
  }
  path.listener->Stream(path, std::move(answer.messages));
  return std::nullopt;
}

size_t Worker::RefuseRecursion(const Query& query, const ReplyPath& path, MutableOctets reply) {
  size_t octets = 0;
  if (IsAboveRegistered(query.qname, sources_.snapshot())) {
    AnswerContext context = sources_.MakeContext(path);
    context.may_resolve = false;
    octets = Answer(query, context, reply).reply_octets;
  } else {
    counters_.refused_recursion.Add();
    ReplyWriter writer(query, reply, ReplyOctetsMax(query, path.transport), true);
    writer.SetError({InfoCode::kProhibited, "recursion denied for this client"});
    // Without RA, as recursion is not available to who asks.
    octets = writer.Finish(Rcode::kRefused, 0);
  }
  return finisher_.FinishReply({path, query, AnswerSource::kZone}, reply, octets);
}

[[gnu::always_inline]] inline AnswerSource Worker::CountOtherKind(const ReadQuery& read) {
  if (read.kind == ReadQuery::kExternal) [[likely]] {
    counters_.forwarded.Add();
    if (read.query.qtype == RrType::kPtr) counters_.reverse_forwarded.Add();
  } else if (read.kind == ReadQuery::kHostName) {
    counters_.resolved.Add();
  } else {
    return AnswerSource::kRecord;
  }
  counters_.fast_cache_hits.Add();
  return AnswerSource::kCache;
}

inline void Worker::CountQuery(const Query& query, const AnswerContext& context) {
  ++batch_queries_;
  if (context.transport == Transport::kUdp) counters_.queries_udp.Add();
  if (context.freshness != registry::Freshness::kFresh) counters_.stale.Add();
  if (query.question.empty()) return;
  size_t type = 0;
  while (type < kCountedTypes.size() && kCountedTypes[type] != query.qtype) ++type;
  counters_.queries_by_type[type].Add();
  if (!query.edns || query.edns->cookie_state == CookieState::kNone) return;
  const CookieState state = query.edns->cookie_state;
  Counter& cookies = state == CookieState::kValid     ? counters_.cookies_valid
                     : state == CookieState::kInvalid ? counters_.cookies_invalid
                                                      : counters_.cookies_client_only;
  cookies.Add();
}

}  // namespace pharos::dns
