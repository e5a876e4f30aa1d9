// The requests that one event loop has open at one server, over a RelayLink. All calls are on that
// loop's thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "base/memory/memory_budget.h"
#include "base/threads/loop_mailbox.h"
#include "cluster/paths/path_finder.h"
#include "cluster/peer/relay_link.h"
#include "cluster/relay/http_relay.h"
#include "grpcpp/support/status.h"

namespace pharos::cluster {

class RelayClient : private RelayLink::Listener {
 public:
  // Unimplemented: the server has closed the connection at once, and has not seen the request.
  using Done = std::function<void(const grpc::Status&, RelayedResponse)>;

  // `tls` is borrowed.
  RelayClient(Loop& loop, const PeerTls& tls, Path path);
  // Ends the open calls with Cancelled.
  ~RelayClient() override;

  // After a timeout, and until the server answers again: what a request would wait for in vain.
  const std::optional<grpc::Status>& outage() const { return outage_; }
  bool has_calls() const { return !calls_.empty(); }

  // Calls `done` once, later. The result cancels the call until then, and `done` is not called.
  std::function<void()> Start(std::shared_ptr<const peer::v1::HttpRequest> request,
                              const RelayTerms& terms, Done done);

 private:
  struct Call;
  class Body;

  void Connect();
  void Greet();
  void OnFrame(const RelayFrame& frame) override;
  void OnWritable(uint64_t id) override;
  void OnClosed(const absl::Status& why) override;
  void OnResponse(const std::shared_ptr<Call>& call, const RelayFrame& frame);
  void OnRoom(const std::shared_ptr<Call>& call, uint64_t size, MemoryBudget::Granted share);
  void OnPiece(Call& call, std::string_view piece);
  void Grant(Call& call, uint64_t bytes);
  // Tells the server, but not the caller.
  void Cancel(Call& call);
  void End(Call& call, const grpc::Status& status);

  Loop& loop_;
  const PeerTls& tls_;
  const Path path_;
  const std::shared_ptr<LoopMailbox> mailbox_;
  std::unique_ptr<RelayLink> link_;  // Not null while there are calls.
  std::optional<std::string> sent_keys_;
  std::optional<grpc::Status> outage_;
  // Shared with the Body of a response, which may outlive this.
  absl::flat_hash_map<uint64_t, std::shared_ptr<Call>> calls_;
  uint64_t last_id_ = 0;
};

}  // namespace pharos::cluster
