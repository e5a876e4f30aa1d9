#include "cluster/peer/peer_tls.h"

#include <grpcpp/grpcpp.h>

#include <utility>

#include "absl/strings/str_cat.h"
#include "base/status_macros.h"
#include "net/grpc/grpc_tls.h"
#include "net/grpc/plain_credentials.h"
#include "net/tls/tls_client.h"

namespace pharos::cluster {
namespace {

TlsRole ServerPortRole(const PeerTls& tls) {
  TlsRole role = {.http2 = true, .accepts_issued = tls.issues, .issuer = tls.issuer};
  if (tls.verify_incoming)
    role.verify = tls.issues ? TlsRole::Verify::kIfShown : TlsRole::Verify::kAlways;
  return role;
}

}  // namespace

std::string PeerTls::ServerName(const std::string& of_datacenter) const {
  if (!verify_server_hostname) return {};
  return absl::StrCat("server.", of_datacenter.empty() ? datacenter : of_datacenter, ".", domain);
}

absl::Status CheckPeerTls(const PeerTls& tls) {
  return tls.connects_by_tls() ? CheckTlsFiles(tls.source->settings()) : absl::OkStatus();
}

absl::StatusOr<std::shared_ptr<grpc::ServerCredentials>> ServerCredentialsOf(
    const std::shared_ptr<TlsSource>& source, const TlsRole& role) {
  const TlsSettings settings = source->settings();
  if (role.verify != TlsRole::Verify::kNever && !settings.has_authorities()) {
    return absl::InvalidArgumentError(
        "verify_incoming is set but ca_file is not: servers cannot be verified without a CA");
  }
  RETURN_IF_ERROR(CheckTlsFiles(settings));
  // Reports what is wrong with the files now, not at the first connection.
  source->ContextFor(role).IgnoreError();
  return net::GrpcServerCredentials([source, role]() -> SSL* {
    const absl::StatusOr<TlsContext> context = source->ContextFor(role);
    return context.ok() ? SSL_new(context->get()) : nullptr;
  });
}

absl::StatusOr<std::shared_ptr<grpc::ServerCredentials>> PeerServerCredentials(const PeerTls& tls) {
  if (!tls.listens_by_tls()) return net::PlainServerCredentials();
  return ServerCredentialsOf(tls.source, ServerPortRole(tls));
}

SSL* NewPeerServerSsl(const PeerTls& tls) {
  if (!tls.listens_by_tls()) return nullptr;
  const absl::StatusOr<TlsContext> context = tls.source->ContextFor(ServerPortRole(tls));
  return context.ok() ? SSL_new(context->get()) : nullptr;
}

absl::StatusOr<std::shared_ptr<grpc::ChannelCredentials>> PeerChannelCredentials(
    const PeerTls& tls, const PeerTarget& target) {
  if (!tls.connects_by_tls()) return grpc::InsecureChannelCredentials();
  return net::GrpcChannelCredentials(PeerClientSsl(tls, target));
}

std::function<SSL*()> PeerClientSsl(const PeerTls& tls, const PeerTarget& target) {
  const TlsRole role = {
      .is_server = false,
      .verify = tls.verify_outgoing ? TlsRole::Verify::kAlways : TlsRole::Verify::kNever,
      .http2 = true,
      .shows_certificate = target.shows_certificate};
  const TlsRequest request = {.server_name = tls.ServerName(target.datacenter),
                              .skip_verify = !tls.verify_outgoing,
                              .http2 = true};
  const bool is_issued = target.shows_certificate && tls.source->settings().issued;
  return [source = tls.source, role, request, is_issued]() -> SSL* {
    const absl::StatusOr<TlsContext> context = source->ContextFor(role);
    SSL* const connection =
        context.ok() ? NewClientSsl(context->get(), request).value_or(nullptr) : nullptr;
    if (connection != nullptr && is_issued) CountRejection(connection, source->rejections());
    return connection;
  };
}

}  // namespace pharos::cluster
