// One DNS thread's flow: a message from a listener takes the fast path or the general path, may
// wait for recursors, and its reply leaves through one final step.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "base/clock.h"
#include "base/threads/published.h"
#include "dns/answer/choice/prepared_choice.h"
#include "dns/answer_sources.h"
#include "dns/batch_sample.h"
#include "dns/fast_path.h"
#include "dns/forward/upstreams/resolver.h"
#include "dns/pending_queries.h"
#include "dns/rate_limit.h"
#include "dns/reply_finisher.h"
#include "dns/signed_answers.h"
#include "dns/transport/listener.h"
#include "dns/transport/server.h"
#include "dns/worker_counters.h"
#include "registry/snapshot/freshness.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::dns {

// What guards a worker against abuse.
struct WorkerOptions {
  RateLimitOptions rate_limit = {};
  // Answers to one client address that wait for recursors; one more replaces its oldest.
  size_t forwards_per_client_max = 12288;
  bool pads_replies = false;  // On encrypted transports.
};

// The plain pointers are borrowed.
struct WorkerSettings {
  const Published<registry::Snapshot>* catalog = nullptr;
  std::shared_ptr<const AnswerConfig> config;
  const registry::SharedFreshness* freshness = nullptr;  // Null: the catalog is always fresh.
  const QuestionRights* rights = nullptr;                // Null: queries may see everything.
  RemoteSource remote{};                                 // One that is replaced calls back no more.
  WorkerOptions options{};    // A rate limit that has not changed keeps its counts.
  bool counts_names = false;  // Whether the answered names are sampled.
  // For a stand-in: a query that would get SERVFAIL from the catalog waits instead.
  bool holds_failures = false;
  // The same until the agent has a current catalog, except for names that may be external.
  bool is_starting = false;
};

class Worker : public ThreadHandler {
 public:
  // Messages that LookAhead looks up together; later ones are handled one by one.
  static constexpr size_t kBatchMax = FastPath::kBatchMax;

  // `clock` is borrowed.
  Worker(WorkerSettings settings, std::unique_ptr<Resolver> resolver, const Clock& clock,
         uint64_t seed);

  void BeginBatch() override;
  void EndBatch() override;
  void LookAhead(std::span<const Octets> requests) override;
  std::optional<size_t> HandleAhead(size_t i, Octets request, const ReplyPath& path,
                                    MutableOctets reply) override;
  std::optional<size_t> Handle(Octets request, const ReplyPath& path, MutableOctets reply) override;
  void Close(std::function<void()> closed) override;
  bool HasPendingQueries() const override { return !pending_.empty(); }

  // On the worker's thread, between batches: from the next query on.
  void Change(const std::function<void(WorkerSettings&)>& edit);
  // Who is told of queries from now on, in the place of those who were.
  void SetObservers(std::vector<std::unique_ptr<QueryObserver>> observers) {
    finisher_.SetObservers(std::move(observers));
  }
  // On the worker's thread, at the end of each interval of the metrics. Returns the names that were
  // sampled in it.
  std::vector<SampledName> EndInterval();
  PendingQueries& pending() { return pending_; }
  Resolver& resolver() { return *resolver_; }
  // Null when nothing is limited.
  const RateLimiter* rate_limiter() const { return finisher_.rate_limiter(); }
  const WorkerCounters& counters() const { return counters_; }
  // On the worker's thread, to count what was answered in its place.
  WorkerCounters& mutable_counters() { return counters_; }

 private:
  // These return what Handle returns.
  std::optional<size_t> Serve(ReadQuery& read, const ReplyPath& path, MutableOctets reply);
  std::optional<size_t> ServeGeneral(ReadQuery& read, const AnswerContext& context,
                                     const ReplyPath& path, MutableOctets reply);
  // Answers who asks for the zone itself.
  std::optional<size_t> Transfer(const Query& query, const ReplyPath& path, MutableOctets reply);
  // What a client gets that may ask about our own names only: REFUSED, but for names above those of
  // registered addresses, which exist.
  size_t RefuseRecursion(const Query& query, const ReplyPath& path, MutableOctets reply);
  // Counts an answer of the fast path that is not only from the catalog, and returns its source.
  AnswerSource CountOtherKind(const ReadQuery& read);
  void CountQuery(const Query& query, const AnswerContext& context);

  WorkerCounters counters_;
  PreparedChoiceCache prepared_choices_{counters_.prepared_choice_bytes};
  const Clock& clock_;
  std::unique_ptr<Resolver> resolver_;
  AnswerSources sources_;
  FastPath fast_path_;
  ReplyFinisher finisher_;
  SignedAnswers signed_answers_;
  PendingQueries pending_;
  int batch_depth_ = 0;
  uint64_t batches_ = 0;
  BatchSample batch_sample_;
  uint32_t batch_weight_ = 0;    // As BatchSample::Next returned it.
  uint64_t batch_began_ns_ = 0;  // Of a batch that is measured.
  uint64_t batch_queries_ = 0;   // Without those that wait.
  size_t ahead_count_ = 0;
  std::array<ReadQuery, kBatchMax> ahead_;
  WorkerSettings settings_;
};

// For a server whose handlers are Workers.
inline Worker& WorkerOf(ThreadHandler& handler) { return static_cast<Worker&>(handler); }

}  // namespace pharos::dns
