#include "cluster/peer/peer_gate.h"

#include <grpc/grpc_security_constants.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/security/auth_metadata_processor.h>

#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "base/log/log.h"
#include "net/grpc/grpc_status.h"
#include "net/tls/certificate_authority.h"

namespace pharos::cluster {
namespace {

// Who may make which call of proto/peer.proto. What is not listed is for servers only.
constexpr std::string_view kCallForAnybody = "/pharos.peer.v1.Certificates/Issue";
constexpr std::string_view kCallsForAgents = "/pharos.peer.v1.CatalogServer/";
constexpr std::string_view kIntroduceCall = "/pharos.peer.v1.Peers/Introduce";

bool DemandsCertificate(const PeerTls& tls) { return tls.listens_by_tls() && tls.verify_incoming; }

absl::Status NoCertificateShown() {
  return absl::UnauthenticatedError("the server requires a certificate (verify_incoming)");
}

class PeerGate : public grpc::AuthMetadataProcessor {
 public:
  PeerGate(const PeerTls& tls, std::string closed)
      : closed_(std::move(closed)),
        demands_certificate_(DemandsCertificate(tls)),
        server_name_(tls.ServerName()),
        keys_(tls.gossip_keys) {}

  bool IsBlocking() const override { return false; }
  grpc::Status Process(const InputMetadata& metadata, grpc::AuthContext* peer, OutputMetadata*,
                       OutputMetadata*) override {
    if (!closed_.empty()) return {grpc::StatusCode::PERMISSION_DENIED, closed_};
    const std::string_view path = Find(metadata, ":path");
    if (demands_certificate_) {
      grpc::Status certified = CheckCertificate(path, *peer);
      if (!certified.ok()) return certified;
    }
    const std::vector<uint64_t> keys = GossipKeys::Parse(Find(metadata, kGossipKeysKey));
    // A cluster takes in a server that answers this call, even one that requires no key itself.
    if (path == kIntroduceCall && !keys_->Match(keys))
      return {grpc::StatusCode::PERMISSION_DENIED, "the servers have no gossip key in common"};
    return net::ToGrpc(keys_->Admit(keys));
  }

 private:
  static std::string_view ViewOf(const grpc::string_ref& text) {
    return {text.data(), text.size()};
  }
  static std::string_view Find(const InputMetadata& metadata, const char* name) {
    const auto found = metadata.find(name);
    return found == metadata.end() ? std::string_view() : ViewOf(found->second);
  }

  // OpenSSL has verified any certificate that was shown.
  grpc::Status CheckCertificate(std::string_view path, const grpc::AuthContext& peer) const {
    if (path == kCallForAnybody) return grpc::Status::OK;
    const std::vector<grpc::string_ref> shown =
        peer.FindPropertyValues(GRPC_X509_PEM_CERT_PROPERTY_NAME);
    if (shown.empty()) return net::ToGrpc(NoCertificateShown());
    if (path.starts_with(kCallsForAgents) || CanBeServer(ViewOf(shown[0]), server_name_)) {
      return grpc::Status::OK;
    }
    const std::string why =
        server_name_.empty()
            ? "an auto_encrypt certificate cannot be used as a server certificate"
            : absl::StrFormat("a server needs a certificate for %s (verify_server_hostname)",
                              server_name_);
    const std::vector<grpc::string_ref> names = peer.FindPropertyValues(GRPC_X509_CN_PROPERTY_NAME);
    PHAROS_LOG(kWarn, "agent.server", "Refused a server: certificate=%s: %s",
               names.empty() ? std::string_view() : ViewOf(names[0]), why);
    return {grpc::StatusCode::PERMISSION_DENIED, why};
  }

  const std::string closed_;
  const bool demands_certificate_;
  const std::string server_name_;
  const std::shared_ptr<const GossipKeys> keys_;
};

}  // namespace

std::shared_ptr<grpc::AuthMetadataProcessor> MakePeerGate(const PeerTls& tls, std::string closed) {
  return std::make_shared<PeerGate>(tls, std::move(closed));
}

absl::Status AdmitAgent(const PeerTls& tls, const std::string& closed, bool has_certificate,
                        std::span<const uint64_t> gossip_keys) {
  if (!closed.empty()) return absl::PermissionDeniedError(closed);
  if (!has_certificate && DemandsCertificate(tls)) return NoCertificateShown();
  return tls.gossip_keys->Admit(gossip_keys);
}

}  // namespace pharos::cluster
