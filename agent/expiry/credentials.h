// Finds the certificates and tokens of an agent that expire, and says which need attention.
#pragma once

#include <string>
#include <vector>

#include "agent/metrics/expiry_metrics.h"
#include "config/config.h"
#include "registry/acl/acl_state.h"

namespace pharos::agent {

// The TLS settings of a port that is in use.
struct PortTls {
  std::string prefix;  // Of its configuration keys.
  TlsSettings files;
  bool verifies_peers = false;
};
std::vector<PortTls> TlsInUse(const Config& config);

// Reads their certificates and CAs, each file once. A file without a certificate is left out.
std::vector<Credential> ReadCertificateFiles(const std::vector<PortTls>& ports, absl::Time now);

// Of the Kubernetes auth methods, as far as their tokens say when they expire.
std::vector<Credential> ReviewerTokensOf(const acl::State& state);

// A quarter of the lifetime, and at most 30 days: short-lived credentials are renewed by programs.
absl::Duration NoticeFor(const Validity& validity);

struct ExpiryVerdict {
  bool is_valid = true;
  std::string text;  // Such as "expires on 2030-06-09 00:00 UTC"; empty if nothing is due.
};
ExpiryVerdict JudgeExpiry(const Credential& credential, absl::Time now);

}  // namespace pharos::agent
