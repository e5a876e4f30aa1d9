// Snapshots that one agent forwards for another. A relayed request is held in memory, and so is a
// response at an agent of 0.6.0. So a snapshot travels in pieces, and waits in a temporary file on
// each side.
//
// All requests are for /v1/snapshot and carry a random transfer ID in a header.
//   Save:     GET gets a response with the size instead of the body. Then each POST with an offset
//             and no body gets a piece.
//   Restore:  each POST with an offset and a body delivers a piece. Then PUT has no body.
// A snapshot of one piece is the body of the response to the GET.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "base/storage/blob.h"
#include "base/threads/loop.h"
#include "http/api/api.h"
#include "http/server/message.h"
#include "proto/peer.pb.h"

namespace pharos::http {

// The forwarding side. Answers `exchange`, whose request is `message` except for Request::file.
void ForwardSnapshot(Api& api, std::shared_ptr<Exchange> exchange, peer::v1::HttpRequest message);

// The server's side. On the API's thread.
class SnapshotTransfers {
 public:
  explicit SnapshotTransfers(Api& api) : api_(api), timer_(api.loop().uv()) {}

  // Before routing. Answers a request for a piece, and gives a PUT its file.
  std::optional<Response> OnRequest(Request& request);
  // Replaces the file of a response, which must not have one when it is sent.
  Response OnResponse(const Request& request, Response response);

 private:
  struct Transfer {
    std::shared_ptr<Blob> upload;
    std::shared_ptr<const Blob> download;
    int idle_seconds = 0;
  };

  absl::Status Begin(const std::string& id, Transfer transfer);
  absl::StatusOr<Response> SendPiece(const std::string& id, uint64_t offset);
  absl::Status ReceivePiece(const Request& request, const std::string& id, uint64_t offset);
  void DropIdle();

  Api& api_;
  LoopTimer timer_;
  std::map<std::string, Transfer> transfers_;
};

}  // namespace pharos::http
