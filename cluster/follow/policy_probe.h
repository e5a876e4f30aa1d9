// Asks a server before 0.6.0 for its ACL policy, which it tells only those who follow its catalog.
#pragma once

#include <optional>

#include "acl/policy.h"
#include "cluster/peer/peer_tls.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

// Blocks for up to a second. Nothing if the server does not tell.
std::optional<acl::Policy> AskAclPolicy(const peer::v1::Server& server, const PeerTls& tls);

}  // namespace pharos::cluster
