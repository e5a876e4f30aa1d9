// How agents prove to each other who they are, on the servers' port.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cluster/peer/gossip_keys.h"
#include "net/tls/tls_source.h"

namespace grpc {
class ChannelCredentials;
class ServerCredentials;
}  // namespace grpc

namespace pharos::cluster {

struct PeerTls {
  std::shared_ptr<TlsSource> source{};  // Null: no TLS.
  // Others must show a certificate of the authorities, as clients and as servers.
  bool verify_incoming = false;
  bool verify_outgoing = false;
  // Only a certificate for ServerName makes a server. For incoming connections that needs
  // `verify_incoming`.
  bool verify_server_hostname = false;
  std::string datacenter{}, domain{};  // This agent's; without a final dot.
  // A server gives certificates to clients (auto_encrypt), signed by `issuer` (PEM) or by itself.
  bool issues = false;
  std::string issuer{};
  // Never null. All copies share it, so that they see a key rotation.
  std::shared_ptr<GossipKeys> gossip_keys = std::make_shared<GossipKeys>();

  bool has_certificate() const { return source != nullptr && source->settings().has_certificate(); }
  // A server without a certificate is spoken to in the clear; one that has it takes both, until
  // it verifies who comes.
  bool listens_by_tls() const { return has_certificate(); }
  // Whoever verifies servers needs no certificate of its own. A certificate alone may be for HTTPS,
  // and other servers may have none yet.
  bool connects_by_tls() const { return verify_outgoing || (verify_incoming && has_certificate()); }
  // What the servers of a datacenter (empty: this one) must have a certificate for; empty:
  // anything.
  std::string ServerName(const std::string& of_datacenter = "") const;
};

// Whether the files that outgoing connections need can be read.
absl::Status CheckPeerTls(const PeerTls& tls);

// They need a PeerGate, which decides whether the caller's certificate allows a call.
absl::StatusOr<std::shared_ptr<grpc::ServerCredentials>> PeerServerCredentials(const PeerTls& tls);
// For a port whose clients are no agents. Files that are read but do not fit are reported in the
// log.
absl::StatusOr<std::shared_ptr<grpc::ServerCredentials>> ServerCredentialsOf(
    const std::shared_ptr<TlsSource>& source, const TlsRole& role);

struct PeerTarget {
  std::string datacenter{};  // Of the server; empty: this agent's.
  bool shows_certificate = true;
};
absl::StatusOr<std::shared_ptr<grpc::ChannelCredentials>> PeerChannelCredentials(
    const PeerTls& tls, const PeerTarget& target = {});

// The TLS state of one connection, with the same settings as those credentials; null if the files
// cannot be used. The caller frees it.
SSL* NewPeerServerSsl(const PeerTls& tls);
std::function<SSL*()> PeerClientSsl(const PeerTls& tls, const PeerTarget& target);

}  // namespace pharos::cluster
