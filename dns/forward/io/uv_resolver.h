// One thread's sockets, timer and clock around the shared forwarder (dns/forward/forwarder.h). It
// collects the questions and replies of a loop iteration, passes them to the forwarder under its
// lock, and does the I/O after releasing it. Created, used and closed on the loop's thread.
#pragma once

#include <uv.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/functional/function_ref.h"
#include "base/containers/untouched_vector.h"
#include "base/mutex.h"
#include "base/threads/loop_mailbox.h"
#include "base/times.h"
#include "dns/forward/forwarder.h"
#include "dns/forward/io/upstream_connections.h"
#include "dns/forward/io/upstream_ports.h"
#include "dns/forward/upstreams/resolver.h"

namespace pharos::dns {

class UvResolver;

// What the resolvers of all threads share. It outlives them.
class SharedForwarder {
 public:
  // For at most `callers` resolvers. The first is kStreamCaller.
  SharedForwarder(const ResolverOptions& options, size_t callers);

  // From any thread. `work` may take long: resolvers keep their events meanwhile, and do not wait.
  void Use(absl::FunctionRef<void(Forwarder&)> work);
  // For the calls that need no lock.
  const AnswerCache& cache() const { return cache_; }

 private:
  friend class UvResolver;
  struct Peer {
    UvResolver* resolver = nullptr;
    std::shared_ptr<LoopMailbox> mailbox;
  };

  Mutex mutex_;
  std::atomic<int> users_{0};  // Calls of Use.
  SecureRandomBuffer random_;  // Only the forwarder uses it.
  Forwarder forwarder_ ABSL_GUARDED_BY(mutex_);
  // One caller's timer serves all: that of the last one to bring the deadline forward.
  MonotonicTime timer_deadline_ ABSL_GUARDED_BY(mutex_) = MonotonicTime::InfiniteFuture();
  Caller timer_owner_ ABSL_GUARDED_BY(mutex_) = kStreamCaller;
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  Caller next_caller_ ABSL_GUARDED_BY(mutex_) = kStreamCaller;
  // By caller. An entry is written once, before any output can name its caller.
  std::vector<Peer> peers_;
  UpstreamPorts::Totals ports_;
  const AnswerCache& cache_;
};

class UvResolver : public Resolver, public CacheReader, private UpstreamSocketOwner {
 public:
  // The loop and `shared` are borrowed. Other resolvers post to the mailbox, which may be null if
  // there are none.
  UvResolver(uv_loop_t* loop, SharedForwarder& shared, std::shared_ptr<LoopMailbox> mailbox);
  // After Close has called back.
  ~UvResolver() override;

  void Resolve(const UpstreamQuestion& question, MonotonicTime now, Done done) override;
  void ResolveOptional(const UpstreamQuestion& question, MonotonicTime now, Done done) override;
  std::optional<UpstreamAnswer> FindCached(const UpstreamQuestion& question) override;
  CacheReader* cache_reader() override { return this; }
  // Ends forwarding on all threads, since they may wait for this one's sockets or timer. Afterwards
  // every question to this one gets SERVFAIL at once.
  void Close(std::function<void()> closed) override;

  const AnswerCache& cache() const override { return shared_.cache(); }
  MonotonicTime Now() const override { return MonotonicTime::Now(); }
  void WantRenewal(const UpstreamQuestion& question) override;

  // Only those of kStreamCaller are used.
  UpstreamConnections& connections() { return connections_; }
  // What this thread found in the cache, and did not.
  const CacheCounters& cache_counters() const { return cache_counters_; }

 private:
  struct Asked {
    explicit Asked(const UpstreamQuestion& asked) : question(asked) {}
    UpstreamQuestion question;
    Done done;  // Null for a renewal.
    bool optional = false;
  };
  struct Received {
    uint64_t exchange = 0;
    bool failed = false;
    SocketAddress source = {};
    size_t offset = 0, size = 0;  // In `messages`.
  };
  struct Events {
    std::vector<Asked> asked;
    std::vector<Received> received;
    std::vector<uint8_t> messages;
  };

  void OnMessage(uint64_t exchange, const SocketAddress& source, MutableOctets message) override;
  void OnError(uint64_t exchange) override;
  MutableOctets ReadBuffer() override { return read_buffer_; }

  void Ask(const UpstreamQuestion& question, MonotonicTime now, Done&& done, bool optional);
  // Where to add an event. HandleEvents follows before the loop next waits.
  Events& Collect();
  // True while SharedForwarder::Use runs. OnTimer then follows soon.
  bool Postpone();
  void HandleEvents();
  // Calls `work` under the lock, and then performs its output.
  void Call(absl::FunctionRef<void(Forwarder&, MonotonicTime, ForwarderOutput&)> work);
  // These three pass on what belongs to another caller.
  void EndExchange(uint64_t exchange);
  void Send(const ForwarderOutput::Send& send);
  void Deliver(ForwarderOutput::Delivery& delivery);
  template <typename Work>
  void PostTo(Caller caller, Work work);
  void OnTimer();

  uv_loop_t* loop_;
  SharedForwarder& shared_;
  Caller caller_ = kStreamCaller;
  std::optional<LoopTimer> timer_;  // Gone once it is closed.
  // Runs while there are events, and before the handles that send batches of datagrams.
  UvHandle<uv_idle_t> handling_;
  Events events_;
  Events spare_events_;  // Empty like the next, and kept for its memory.
  ForwarderOutput spare_output_;
  UpstreamPorts ports_;
  UpstreamConnections connections_;
  bool closing_ = false;
  UntouchedVector<uint8_t> read_buffer_;
  CacheCounters cache_counters_;
};

}  // namespace pharos::dns
