// Notices that a server has rejected this side's certificate. gRPC sends no alert then, and with
// TLS 1.3 the client's handshake has already succeeded, so the only sign is a connection that ends
// before the server has sent anything in reply to the certificate.
#pragma once

#include <openssl/ssl.h>

#include <atomic>
#include <cstdint>
#include <memory>

namespace pharos {

using RejectionCount = std::shared_ptr<std::atomic<uint64_t>>;

// Adds one to `count` when `connection`, a client's, is freed after such an end. A server that
// stops at that moment counts too.
void CountRejection(SSL* connection, RejectionCount count);

}  // namespace pharos
