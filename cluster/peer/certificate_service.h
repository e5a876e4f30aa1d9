// A server's side of auto_encrypt: it signs certificates for client agents.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "net/tls/certificate_authority.h"
#include "net/tls/tls_source.h"

namespace grpc {
class Service;
}

namespace pharos::cluster {

inline constexpr const char* kCertificateRequestKey = "pharos-certificate-request-bin";

struct CertificateServiceOptions {
  // Without `authority`, the server's own certificate and key sign.
  std::shared_ptr<TlsSource> own;
  CertificateAndKey authority;
  absl::Duration lifetime;
  // Whether the token may have a certificate for the node. Any thread.
  std::function<absl::Status(const std::string& token, const std::string& node)> may_have;
};

// To be added to a gRPC server, which ends before it.
std::unique_ptr<grpc::Service> MakeCertificateService(CertificateServiceOptions options);

}  // namespace pharos::cluster
