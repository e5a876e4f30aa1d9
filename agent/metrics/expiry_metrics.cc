#include "agent/metrics/expiry_metrics.h"

namespace pharos::agent {

void CollectExpiry(const std::vector<Credential>& credentials, absl::Time now, Families& families) {
  int expiring = 0;
  for (const Credential& credential : credentials) {
    const auto left = static_cast<double>(absl::ToInt64Seconds(credential.validity.end - now));
    switch (credential.kind) {
      case Credential::Kind::kCertificate:
        families.Gauge("pharos_tls_certificate_expiry_seconds",
                       "Time until a certificate of this agent expires.", left,
                       {{"key", credential.name}});
        break;
      case Credential::Kind::kAuthority:
        families.Gauge("pharos_tls_ca_expiry_seconds",
                       "Time until a CA that this agent depends on expires.", left,
                       {{"key", credential.name}});
        break;
      case Credential::Kind::kToken:
        families.Gauge("pharos_acl_token_expiry_seconds",
                       "Time until a token of this agent expires.", left,
                       {{"key", credential.name}});
        break;
      case Credential::Kind::kDnssecKeys:
        families.Gauge("pharos_dnssec_key_expiry_seconds",
                       "Time for which this agent can sign answers without servers.", left);
        break;
      case Credential::Kind::kReviewerToken:
        families.Gauge("pharos_acl_reviewer_token_expiry_seconds",
                       "Time until the reviewer token of a Kubernetes auth method expires.", left,
                       {{"method", credential.name}});
        break;
    }
    if (credential.validity.end - now <= credential.notice) ++expiring;
  }
  families.Gauge("pharos_credentials_expiring",
                 "Credentials that have expired or that this agent warns about.", expiring);
}

}  // namespace pharos::agent
