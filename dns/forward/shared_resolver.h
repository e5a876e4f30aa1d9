// The one resolver of the process: a thread of its own that asks the recursors for all DNS threads,
// so that there is one cache, one view of the recursors, and one question under way whoever asks.
// What is cached the DNS threads read themselves, without a lock. Where a file names the
// recursors, it is followed.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "base/loop.h"
#include "base/loop_mailbox.h"
#include "base/times.h"
#include "base/work_queue.h"
#include "dns/forward/resolver.h"
#include "dns/forward/uv_resolver.h"

namespace pharos::dns {

class SharedResolver {
 public:
  // Each DNS thread has a ResolverClient. Without its own thread, it runs on the loop of the first,
  // which must then end last.
  SharedResolver(const ResolverOptions& options, bool has_own_thread);
  // When all its clients are gone.
  ~SharedResolver();
  SharedResolver(const SharedResolver&) = delete;
  SharedResolver& operator=(const SharedResolver&) = delete;

  // While there are clients, from any thread but theirs and its own: runs `work` on the resolver's
  // thread and waits.
  void Run(const std::function<void(UvResolver&)>& work);
  void Reconfigure(const ResolverOptions& options);
  // Null if it runs on its first client's loop.
  Loop* own_loop() const { return own_loop_.get(); }

 private:
  friend class ResolverClient;
  // How often it is looked whether a file has changed.
  static constexpr absl::Duration kFileInterval = absl::Seconds(1);

  struct Files;

  // On its thread, as everything below.
  void Begin();
  void Close(std::function<void()> closed);
  // Has the pool look for changes, as the files' disk may hang.
  void FollowFiles();
  void CheckFiles();

  const std::unique_ptr<Loop> own_loop_;  // Null: it is on its first client's.
  Loop* loop_;
  // Each configuration has its own. While a check is in flight, only that may look into it.
  std::shared_ptr<Files> files_;
  LastNameservers last_;  // What the files named, for the next configuration.
  std::unique_ptr<LoopTimer> timer_;
  std::unique_ptr<UvResolver> resolver_;
  std::shared_ptr<LoopMailbox> mailbox_;
  WorkQueue file_checks_;
};

// What a DNS thread asks it by.
class ResolverClient final : public Resolver, private CacheReader {
 public:
  // On the loop's thread. Both are borrowed.
  ResolverClient(SharedResolver& shared, Loop& loop);
  ~ResolverClient() override;

  void Resolve(const UpstreamQuestion& question, MonotonicTime now, Done done) override;
  void ResolveOptional(const UpstreamQuestion& question, MonotonicTime now, Done done) override;
  CacheReader* cache_reader() override { return this; }
  std::optional<UpstreamAnswer> FindCached(const UpstreamQuestion& question) override;
  void Close(std::function<void()> closed) override;

  // What this thread found in the cache, and did not.
  const CacheCounters& cache_counters() const { return cache_counters_; }

 private:
  const AnswerCache& cache() const override { return shared_.resolver_->shared_cache(); }
  MonotonicTime Now() const override { return MonotonicTime::Now(); }
  void WantRenewal(const UpstreamQuestion& question) override;

  void Ask(const UpstreamQuestion& question, Done done, bool optional);
  void OnAnswer(uint64_t number, const UpstreamAnswer& answer);

  SharedResolver& shared_;
  const bool hosts_;                            // The resolver is on this thread.
  const std::shared_ptr<LoopMailbox> mailbox_;  // Answers come by it, also after the end.
  absl::flat_hash_map<uint64_t, Done> waiting_;
  uint64_t next_number_ = 0;
  bool closed_ = false;
  CacheCounters cache_counters_;
};

}  // namespace pharos::dns
