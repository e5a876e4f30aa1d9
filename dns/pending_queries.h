// The queries of one DNS thread that wait for a recursor, for data of another datacenter, or for a
// signature.
#pragma once

#include <cstdint>
#include <deque>
#include <list>
#include <memory>
#include <optional>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "base/containers/untouched_vector.h"
#include "base/threads/uv_handle.h"
#include "dns/answer/answer.h"
#include "dns/answer_sources.h"
#include "dns/forward/upstreams/resolver.h"
#include "dns/reply_finisher.h"
#include "dns/signed_answers.h"
#include "dns/transport/listener.h"
#include "dns/worker_counters.h"

namespace pharos::dns {

class PendingQueries {
 public:
  // How many parts one answer may turn out to need, one after the other.
  static constexpr int kPartRoundsMax = 8;
  // Answers that wait for recursors at one time. One more takes the place of that which has waited
  // longest, whose client has most likely given up: it gets a stale answer or SERVFAIL.
  static constexpr size_t kWaitingMax = 16384;
  // Questions under way, also for answers that were given up; a query beyond cannot wait.
  static constexpr size_t kQuestionsMax = 4 * kWaitingMax;
  // Answers that wait for a signature, and how many are signed in a turn of the loop.
  static constexpr size_t kUnsignedMax = kWaitingMax / 4, kSignedPerTurn = 4;
  // How often one answer may turn out to need further host names.
  static constexpr int kResolveRoundsMax = 3;

  // Borrows all five.
  PendingQueries(AnswerSources& sources, Resolver& resolver, ReplyFinisher& finisher,
                 SignedAnswers& signed_answers, WorkerCounters& counters);
  ~PendingQueries();

  // How many of one client's queries may wait; one more takes the place of its oldest.
  void SetClientLimit(size_t queries_max) { per_client_max_ = queries_max; }

  // Whether a query waits as after Hold if its own CNAME leads to a SERVFAIL from the catalog.
  void SetHoldsFailures(bool holds) { holds_failures_ = holds; }

  // In a batch: continues a query that HandleQuery left with kForward, kResolve or kNeedsPart.
  // `random_before` is the generator as it was before that call. If the reply is ready at once, it
  // is finished in `reply` and its length returned. Otherwise it goes to the path later.
  std::optional<size_t> Add(const Query& query, const Handled& handled, const Random& random_before,
                            const ReplyPath& path, MutableOctets reply);

  // Lets queries wait for their signatures until the loop has read its sockets again.
  void DeferSigningOn(uv_loop_t* loop);
  // For a missing name. A signature takes far longer than an answer, so each batch makes only one
  // at once, and none for the client that was the last to wait.
  bool ShouldDeferSigning(const IpAddress& client, uint64_t batch);
  void SignLater(const Query& query, const Random& random_before, const ReplyPath& path);

  // A query that another process is to answer.
  struct Relayed {
    uint64_t number = 0;
    Transport transport = Transport::kUdp;
    std::vector<uint8_t> message;
  };
  // Makes a query wait to be relayed, or for AnswerHeld.
  void Hold(const Query& query, const Random& random_before, const ReplyPath& path);
  // Answers those from the catalog as it is now.
  void AnswerHeld(MonotonicTime held_before);
  // The held queries, and those that wait for data of another datacenter.
  std::vector<Relayed> ListRelayed() const;
  // Sends the finished reply, if the query still waits.
  void AnswerRelayed(const Relayed& reply);

  bool empty() const { return waiting_.empty(); }
  // The agent stops: each query that still waits gets SERVFAIL, so that its client can ask again.
  void FailAll();

 private:
  struct Waiting;

  std::shared_ptr<Waiting> BeginWaiting(const Query& query, const Random& random_before,
                                        const ReplyPath& path, MutableOctets reply);
  void SignNext();
  // All that the query needs from the recursors, fresh or stale. Empty unless all is cached.
  std::vector<ExternalAnswer> FindCached(const Query& query, const Handled& handled);
  // Gives a query what the cache has, or SERVFAIL, and counts that.
  void Shed(uint64_t number, Counter& counter);
  void AskFor(const std::shared_ptr<Waiting>& waiting, const UpstreamQuestion& question);
  // For a QNAME whose own CNAME leads beyond the records.
  void FollowRecords(const std::shared_ptr<Waiting>& waiting);
  // OnForwarded, without what the recursors said about names that have own records.
  void OnUpstreamAnswer(const std::shared_ptr<Waiting>& waiting, const UpstreamAnswer& answer);
  void OnForwarded(const std::shared_ptr<Waiting>& waiting, const UpstreamAnswer& answer);
  // Goes on from an alias that leads to names the recursors do not know, as far as that leads.
  void FollowAliases(const std::shared_ptr<Waiting>& waiting);
  MutableOctets BufferFor(const Waiting& waiting);
  size_t WriteForwarded(const Waiting& waiting, const UpstreamAnswer& answer, MutableOctets target);
  // The recursors deny a name that is above a reverse name of ours, so it exists: a resolver that
  // asks for one label after the other (RFC 9156) would else not come to ours. Returns the length
  // of the reply that says so, or 0 if the name is no such one.
  size_t AnswerAboveOurs(const Waiting& waiting, MutableOctets target);
  // What is to be done again once there is more to answer from.
  using Again = void (PendingQueries::*)(const std::shared_ptr<Waiting>& waiting);
  void WantPart(const std::shared_ptr<Waiting>& waiting, const Handled& handled,
                Again again = &PendingQueries::AnswerResolved);
  void ResolveNext(const std::shared_ptr<Waiting>& waiting,
                   const std::vector<UpstreamQuestion>& needed);
  void OnResolved(const std::shared_ptr<Waiting>& waiting);
  void AnswerResolved(const std::shared_ptr<Waiting>& waiting);
  void Deliver(const std::shared_ptr<Waiting>& waiting, size_t reply_octets);
  // Add returns: the answer is there, or waits from now on.
  std::optional<size_t> Leave(Waiting& waiting);
  void EndWaiting(const Waiting& waiting);
  // For a callback of the resolver or of the RemoteSource. Null if the query was given up.
  std::shared_ptr<Waiting> TakeCallback(uint64_t number);
  size_t Refuse(const ReplyOrigin& origin, MutableOctets reply);

  AnswerSources& sources_;
  Resolver& resolver_;
  ReplyFinisher& finisher_;
  SignedAnswers& signed_answers_;
  WorkerCounters& counters_;
  size_t per_client_max_ = 0;
  bool holds_failures_ = false;
  UntouchedVector<uint8_t> late_reply_;  // Where answers that come later are written.
  UntouchedVector<uint8_t> shed_reply_;  // Separate, since late_reply_ may be in use meanwhile.
  // By number, which rises. Callbacks hold only the number, so a query that is given up frees its
  // memory at once. Shared with the call that is working on the query.
  absl::flat_hash_map<uint64_t, std::shared_ptr<Waiting>> waiting_;
  uint64_t next_number_ = 0;
  uint64_t oldest_number_ = 0;  // Of those in waiting_; next_number_ if there is none.
  absl::flat_hash_map<IpAddress, std::list<uint64_t>> by_client_;  // Numbers, oldest first.
  size_t questions_ = 0;                                           // Under way at the resolver.
  bool shedding_ = false;
  std::deque<std::shared_ptr<Waiting>> unsigned_;
  UvHandle<uv_idle_t> signing_;  // Runs while there are any.
  uint64_t signed_in_batch_ = 0;
};

}  // namespace pharos::dns
