#include "cluster/peer/certificate_service.h"

#include <grpcpp/grpcpp.h>

#include <atomic>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "base/files/file.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "base/text/utf8.h"
#include "base/threads/work_queue.h"
#include "cluster/peer/peer_grpc.h"

namespace pharos::cluster {
namespace {

constexpr size_t kIssuerBytesMax = size_t{1} << 20;
// Each has at most the 8 KiB of a call's metadata.
constexpr int kWaitingRequestsMax = 256;

class IssueCall : public grpc::ServerReadReactor<peer::v1::PipeEnd> {
 public:
  void End(const absl::Status& status) {
    Finish({static_cast<grpc::StatusCode>(status.code()), ToUtf8(std::string(status.message()))});
  }
  void OnDone() override { delete this; }
};

class CertificateService : public peer::v1::Certificates::CallbackService {
 public:
  explicit CertificateService(CertificateServiceOptions options) : options_(std::move(options)) {}
  ~CertificateService() override { signing_.Stop(); }

  grpc::ServerReadReactor<peer::v1::PipeEnd>* Issue(
      grpc::CallbackServerContext* context, peer::v1::CertificateResponse* response) override {
    auto* const call = new IssueCall;
    absl::StatusOr<peer::v1::CertificateRequest> request = Admit(*context);
    if (!request.ok()) {
      call->End(request.status());
      return call;
    }
    ++waiting_;
    // Signing takes milliseconds, and gRPC's threads also carry Raft's messages.
    signing_.Post([this, call, response, request = *std::move(request)] {
      --waiting_;
      const absl::StatusOr<std::string> chain = Sign(request);
      if (chain.ok()) {
        response->set_chain(*chain);
        PHAROS_LOG(kInfo, "agent.server", "Issued a certificate: node=%s", request.node());
      }
      call->End(chain.status());
    });
    return call;
  }

 private:
  absl::StatusOr<peer::v1::CertificateRequest> Admit(
      const grpc::CallbackServerContext& context) const {
    const auto found = context.client_metadata().find(kCertificateRequestKey);
    peer::v1::CertificateRequest request;
    if (found == context.client_metadata().end() ||
        !request.ParseFromArray(found->second.data(), static_cast<int>(found->second.size()))) {
      return absl::InvalidArgumentError("the call contains no certificate request");
    }
    RETURN_IF_ERROR(options_.may_have(request.token(), request.node()));
    for (const std::string& name : request.dns_names()) {
      if (!absl::StartsWithIgnoreCase(name, "server.") && !absl::StrContains(name, '*')) continue;
      return absl::InvalidArgumentError(
          absl::StrFormat("auto_encrypt.dns_san contains \"%s\"; expected names that have no "
                          "wildcard and do not begin with \"server.\"",
                          name));
    }
    if (waiting_ >= kWaitingRequestsMax) {
      return absl::ResourceExhaustedError("too many agents are waiting for a certificate");
    }
    return request;
  }

  absl::StatusOr<std::string> Sign(const peer::v1::CertificateRequest& request) const {
    CertificateAndKey issuer = options_.authority;
    if (issuer.key.empty()) {
      const TlsSettings own = options_.own->settings();
      ASSIGN_OR_RETURN(issuer.certificate, ReadFile(own.cert_file, kIssuerBytesMax));
      ASSIGN_OR_RETURN(issuer.key, ReadFile(own.key_file, kIssuerBytesMax));
    }
    return IssueCertificate(
        issuer, {.node = request.node(),
                 .public_key = request.public_key(),
                 .dns_names = {request.dns_names().begin(), request.dns_names().end()},
                 .ip_addresses = {request.ip_addresses().begin(), request.ip_addresses().end()},
                 .lifetime = options_.lifetime});
  }

  const CertificateServiceOptions options_;
  std::atomic<int> waiting_{0};
  WorkQueue signing_;
};

}  // namespace

std::unique_ptr<grpc::Service> MakeCertificateService(CertificateServiceOptions options) {
  return std::make_unique<CertificateService>(std::move(options));
}

}  // namespace pharos::cluster
