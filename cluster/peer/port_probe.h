// Tries whether a server's port serves a connection, for commands that check a cluster's security.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "base/sockets/ip_address.h"
#include "cluster/peer/peer_tls.h"

namespace pharos::cluster {

// Each says whether the server answers a call that changes nothing; an error if that cannot be
// told. They wait for up to a few seconds.

// In the clear, or over TLS.
absl::StatusOr<bool> AnswersWithoutCertificate(const SocketAddress& server);
// Over a connection with these settings.
absl::StatusOr<bool> AnswersWith(const SocketAddress& server, const PeerTls& tls);

// Whether the server closes a connection before anything is sent on it, as it does with a machine
// that is not in its gossip pool.
bool RefusesThisMachine(const SocketAddress& server);

}  // namespace pharos::cluster
