// The streams that are open, so that they can be ended in an orderly way.
#pragma once

#include <cstdint>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "http/server/access.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::rpc {

class Stream {
 public:
  virtual ~Stream() = default;
  // All on the thread `grpc`. Ends it: the agent stops.
  virtual void Stop() = 0;
  // Called about once a second: ends it if its client has not taken a message for too long.
  virtual void CheckProgress(uint64_t now_ns) = 0;
  // Called about once a second: reports a change of the agent's state, if its client wants that.
  virtual void ReportState() {}
  // By what right it is sent what it is; null: it is sent nothing that takes one.
  virtual const http::Access* access() const { return nullptr; }
  // Whether the permissions that it uses for other datacenters are still the token's.
  virtual bool IsRemoteAccessCurrent(const registry::Snapshot&) { return true; }
  // That right is gone, or another one.
  virtual void OnAccessChanged(const absl::Status&) {}
};

// On the thread `grpc`.
class Streams {
 public:
  // How long a message may wait for its client to read.
  static constexpr uint64_t kStallNs = 60'000'000'000;

  void Add(Stream* stream) { open_.insert(stream); }
  void Remove(Stream* stream) { open_.erase(stream); }
  bool empty() const { return open_.empty(); }
  void StopAll() {
    for (Stream* stream : Copy()) stream->Stop();
  }
  void CheckProgress(uint64_t now_ns) {
    for (Stream* stream : Copy()) stream->CheckProgress(now_ns);
  }
  void ReportState() {
    for (Stream* stream : Copy()) stream->ReportState();
  }
  // Ends the streams whose tokens are gone, or allow something else: who comes again is told from
  // the start what it may see.
  void CheckAccess(const registry::Snapshot& catalog);
  // The same, if tokens or policies have changed since the last check. Call it before sending news.
  void CheckAccessIfChanged(const registry::Snapshot& catalog) {
    if (catalog.acl().index() != checked_acl_index_) CheckAccess(catalog);
  }

 private:
  std::vector<Stream*> Copy() const { return {open_.begin(), open_.end()}; }

  absl::flat_hash_set<Stream*> open_;
  uint64_t checked_acl_index_ = 0;
};

}  // namespace pharos::rpc
