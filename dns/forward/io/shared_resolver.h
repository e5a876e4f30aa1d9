// The one forwarder of the process, so that there is one cache, one view of the recursors, and one
// query in flight for each question. Each DNS thread does its own UDP I/O. The resolver's thread
// has the TCP and TLS connections, and follows the files that name recursors.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "base/threads/work_queue.h"
#include "base/times.h"
#include "dns/forward/io/uv_resolver.h"
#include "dns/forward/upstreams/resolver.h"

namespace pharos::dns {

class SharedResolver {
 public:
  // Each of the DNS `threads` has a ResolverClient. Without its own thread, it runs on the loop of
  // the first, which must then end last.
  SharedResolver(const ResolverOptions& options, size_t threads, bool has_own_thread);
  // When all its clients are gone.
  ~SharedResolver();
  SharedResolver(const SharedResolver&) = delete;
  SharedResolver& operator=(const SharedResolver&) = delete;

  // While there are clients, from any thread but theirs and its own: runs `work` on the resolver's
  // thread and waits.
  void Run(const std::function<void(UvResolver&)>& work);
  void Reconfigure(const ResolverOptions& options);
  SharedForwarder& forwarder() { return forwarder_; }
  // Null if it runs on its first client's loop.
  Loop* own_loop() const { return own_loop_.get(); }

 private:
  friend class ResolverClient;
  // How often it is looked whether a file has changed.
  static constexpr absl::Duration kFileInterval = absl::Seconds(1);

  struct Files;

  // On a new client's thread. The first begins the resolver, unless that has its own thread.
  SharedForwarder& Attach(Loop& loop);
  // On its thread, as everything below.
  void Begin();
  void Configure();
  void Close(std::function<void()> closed);
  // Has the pool look for changes, as the files' disk may hang.
  void FollowFiles();
  void CheckFiles();

  const std::unique_ptr<Loop> own_loop_;  // Null: it is on its first client's.
  Loop* loop_;
  // Each configuration has its own. While a check is in flight, only that may look into it.
  std::shared_ptr<Files> files_;
  LastNameservers last_;  // What the files named, for the next configuration.
  SharedForwarder forwarder_;
  std::unique_ptr<LoopTimer> timer_;
  std::unique_ptr<UvResolver> resolver_;
  std::shared_ptr<LoopMailbox> mailbox_;
  WorkQueue file_checks_;
};

// What a DNS thread asks it by.
class ResolverClient final : public UvResolver {
 public:
  // On the loop's thread. Both are borrowed.
  ResolverClient(SharedResolver& shared, Loop& loop);
  ~ResolverClient() override;

  void Close(std::function<void()> closed) override;

 private:
  SharedResolver* const hosted_;  // Null unless the resolver is on this thread.
};

}  // namespace pharos::dns
