// Watches a part at a server of 0.6.0, which has no WatchParts. This file goes when kOldestRelease
// moves on. For .cc files alone, as it is long to read.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "cluster/compat/log_version.h"
#include "cluster/follow/catalog_service.h"
#include "cluster/follow/kept_parts.h"
#include "cluster/follow/server_connection.h"
#include "cluster/peer/peer_stream.h"

namespace pharos::cluster {

// Both functions are called on the loop. Returns what cancels the call, or null once `calls` has
// been stopped.
inline std::shared_ptr<grpc::ClientContext> WatchAtOldServer(
    Loop& loop, PeerCalls& calls, const std::shared_ptr<ServerConnection>& server,
    peer::v1::WatchRequest request, bool only_direct,
    std::function<void(const peer::v1::PartUpdate&)> on_update,
    std::function<void(const absl::Status&)> on_ended) {
  auto* const stream = new PeerStream<peer::v1::WatchRequest, peer::v1::WatchResponse>(
      loop, calls,
      {.on_response = [on_update = std::move(on_update)](
                          const auto& response) { on_update(AsUpdate(response)); },
       .on_ended = std::move(on_ended)});
  stream->connection = server;
  stream->request = std::move(request);
  stream->request.set_log_version(kLogVersion);
  if (only_direct) stream->context->AddMetadata(kOnlyDirect, "1");
  const std::shared_ptr<grpc::ClientContext> call = stream->context;
  const bool begun = stream->Begin([&server](auto* context, auto* asked, auto* reactor) {
    server->stub->async()->Watch(context, asked, reactor);
  });
  return begun ? call : nullptr;
}

}  // namespace pharos::cluster
