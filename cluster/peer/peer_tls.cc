#include "cluster/peer/peer_tls.h"

#include <grpc/grpc_security_constants.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/security/auth_metadata_processor.h>

#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/log.h"
#include "base/status_macros.h"
#include "net/grpc/grpc_tls.h"
#include "net/tls/certificate_authority.h"
#include "net/tls/tls_client.h"

namespace pharos::cluster {
namespace {

// Who may make which call of proto/peer.proto. What is not listed is for servers only.
constexpr std::string_view kCallForAnybody = "/pharos.peer.v1.Certificates/Issue";
constexpr std::string_view kCallsForAgents = "/pharos.peer.v1.CatalogServer/";

// Runs before gRPC reads a call's messages. OpenSSL has verified any certificate that was shown.
class PeerGate : public grpc::AuthMetadataProcessor {
 public:
  explicit PeerGate(std::string server_name) : server_name_(std::move(server_name)) {}

  bool IsBlocking() const override { return false; }
  grpc::Status Process(const InputMetadata& metadata, grpc::AuthContext* peer, OutputMetadata*,
                       OutputMetadata*) override {
    const auto found = metadata.find(":path");
    const std::string_view path =
        found == metadata.end() ? std::string_view() : ViewOf(found->second);
    if (path == kCallForAnybody) return grpc::Status::OK;
    const std::vector<grpc::string_ref> shown =
        peer->FindPropertyValues(GRPC_X509_PEM_CERT_PROPERTY_NAME);
    if (shown.empty()) {
      return {grpc::StatusCode::UNAUTHENTICATED,
              "the server requires a certificate (verify_incoming)"};
    }
    if (path.starts_with(kCallsForAgents) || CanBeServer(ViewOf(shown[0]), server_name_)) {
      return grpc::Status::OK;
    }
    const std::string why =
        server_name_.empty()
            ? "an auto_encrypt certificate cannot be used as a server certificate"
            : absl::StrFormat("a server needs a certificate for %s (verify_server_hostname)",
                              server_name_);
    const std::vector<grpc::string_ref> names =
        peer->FindPropertyValues(GRPC_X509_CN_PROPERTY_NAME);
    PHAROS_LOG(kWarn, "agent.server", "Refused a server: certificate=%s: %s",
               names.empty() ? std::string_view() : ViewOf(names[0]), why);
    return {grpc::StatusCode::PERMISSION_DENIED, why};
  }

 private:
  static std::string_view ViewOf(const grpc::string_ref& text) {
    return {text.data(), text.size()};
  }

  const std::string server_name_;
};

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
  if (!tls.listens_by_tls()) return grpc::InsecureServerCredentials();
  TlsRole role = {.http2 = true, .accepts_issued = tls.issues, .issuer = tls.issuer};
  if (!tls.verify_incoming) return ServerCredentialsOf(tls.source, role);
  role.verify = tls.issues ? TlsRole::Verify::kIfShown : TlsRole::Verify::kAlways;
  ASSIGN_OR_RETURN(auto credentials, ServerCredentialsOf(tls.source, role));
  credentials->SetAuthMetadataProcessor(std::make_shared<PeerGate>(tls.ServerName()));
  return credentials;
}

absl::StatusOr<std::shared_ptr<grpc::ChannelCredentials>> PeerChannelCredentials(
    const PeerTls& tls, const PeerTarget& target) {
  if (!tls.connects_by_tls()) return grpc::InsecureChannelCredentials();
  const TlsRole role = {
      .is_server = false,
      .verify = tls.verify_outgoing ? TlsRole::Verify::kAlways : TlsRole::Verify::kNever,
      .http2 = true,
      .shows_certificate = target.shows_certificate};
  const TlsRequest request = {.server_name = tls.ServerName(target.datacenter),
                              .skip_verify = !tls.verify_outgoing,
                              .http2 = true};
  const bool is_issued = target.shows_certificate && tls.source->settings().issued;
  return net::GrpcChannelCredentials([source = tls.source, role, request, is_issued]() -> SSL* {
    const absl::StatusOr<TlsContext> context = source->ContextFor(role);
    SSL* const connection =
        context.ok() ? NewClientSsl(context->get(), request).value_or(nullptr) : nullptr;
    if (connection != nullptr && is_issued) CountRejection(connection, source->rejections());
    return connection;
  });
}

}  // namespace pharos::cluster
