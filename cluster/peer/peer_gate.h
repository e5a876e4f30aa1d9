// Decides which calls the server port admits, before gRPC reads their messages.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include "absl/status/status.h"
#include "cluster/peer/peer_tls.h"

namespace grpc {
class AuthMetadataProcessor;
}  // namespace grpc

namespace pharos::cluster {

// It checks the caller's gossip key, and its certificate if `tls` demands one. If `closed` is not
// empty, every call is refused with that text.
std::shared_ptr<grpc::AuthMetadataProcessor> MakePeerGate(const PeerTls& tls, std::string closed);

// What that gate requires of any agent. A request on a RelayLink needs no more.
absl::Status AdmitAgent(const PeerTls& tls, const std::string& closed, bool has_certificate,
                        std::span<const uint64_t> gossip_keys);

}  // namespace pharos::cluster
