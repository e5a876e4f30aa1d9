// The server's end of a RelayLink: it admits the requests of one agent, and sends each response as
// fast as that agent asks for it. All calls are on the loop's thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "base/threads/loop_mailbox.h"
#include "cluster/catalog/agent_desk.h"
#include "cluster/peer/relay_link.h"
#include "http/server/message.h"
#include "proto/peer.pb.h"

namespace pharos::http {

struct RelayedRequest {
  peer::v1::HttpRequest message;
  bool only_direct;    // As in cluster::RelayTerms.
  std::string sender;  // The IP address of the agent.
};
// The response has no `file`.
using RelayedDone = std::function<void(absl::StatusOr<Response>)>;
// Calls `done` at most once, possibly at once. The result tells that the sender has gone.
using RelayedHandler = std::function<std::function<void()>(RelayedRequest, RelayedDone)>;

class RelaySession : private cluster::RelayLink::Listener {
 public:
  // `on_closed` destroys the session.
  RelaySession(Loop& loop, cluster::RelayConnection connection, RelayedHandler handler,
               std::function<void(RelaySession*)> on_closed);
  ~RelaySession() override;

 private:
  struct Call;
  struct Answer;
  using Frame = cluster::RelayFrame;

  void OnFrame(const Frame& frame) override;
  void OnWritable(uint64_t id) override;
  void OnClosed(const absl::Status& why) override;

  void OnRequest(const Frame& frame);
  void OnRoom(uint64_t id, MemoryBudget::Granted share);
  void OnRequestPiece(Call& call, std::string_view piece);
  void Dispatch(Call& call, std::string_view serialized);
  void OnAnswer(uint64_t id, absl::StatusOr<Response> response);
  void SendHead(Call& call);
  void SendPiece(Call& call);
  void Resume(Call& call);
  void Refuse(uint64_t id);
  // These two destroy the call.
  void End(uint64_t id, const absl::Status& status, uint8_t flags = 0);
  void Drop(uint64_t id);
  Call* Find(uint64_t id);

  cluster::RelayConnection connection_;
  const RelayedHandler handler_;
  const std::function<void(RelaySession*)> on_closed_;
  const std::shared_ptr<LoopMailbox> mailbox_;
  const std::unique_ptr<cluster::RelayLink> link_;
  std::vector<uint64_t> gossip_keys_;
  // Callbacks hold them weakly, to learn whether the call and the session still exist.
  absl::flat_hash_map<uint64_t, std::shared_ptr<Call>> calls_;
  size_t waiting_for_room_ = 0;
};

}  // namespace pharos::http
