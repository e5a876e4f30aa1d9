#include "agent/start_check.h"

#include <unistd.h>

#include <cerrno>
#include <set>
#include <string_view>
#include <system_error>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "agent/listen/dns_setup.h"
#include "agent/listen/grpc_setup.h"
#include "agent/listen/http_setup.h"
#include "agent/local/state/registration.h"
#include "agent/role/cluster_setup.h"
#include "base/status_macros.h"
#include "cluster/peer/peer_tls.h"
#include "net/tls/tls_context.h"

namespace pharos::agent {

namespace {

// Takes the files that cannot be read here out of what is checked.
class UnreadableFiles {
 public:
  // `tolerate`: false leaves all files in, so that they fail their checks.
  explicit UnreadableFiles(bool tolerate) : tolerate_(tolerate) {}

  // Clears the path, and returns true, if it cannot be read.
  bool Drop(std::string_view key, std::string& path) {
    if (!tolerate_ || path.empty() || access(path.c_str(), R_OK) == 0) return false;
    const std::string reason = std::generic_category().message(errno);
    if (paths_.insert(path).second) {
      warnings_.push_back(
          absl::StrFormat("warning: %s %s was not checked because it cannot be read here (%s); it "
                          "must be readable on the agent's machine",
                          key, path, reason));
    }
    path.clear();
    return true;
  }

  // One is of no use without the other.
  void DropIdentity(std::string& cert_file, std::string& key_file) {
    const bool no_certificate = Drop("cert_file", cert_file);
    if (Drop("key_file", key_file)) cert_file.clear();
    if (no_certificate) key_file.clear();
  }

  // `verify` is cleared with the last authority, as it is an error without any.
  void DropAuthorities(std::string& ca_file, std::string& ca_path, bool& verify) {
    const bool no_file = Drop("ca_file", ca_file), no_path = Drop("ca_path", ca_path);
    if ((no_file || no_path) && ca_file.empty() && ca_path.empty()) verify = false;
  }

  void DropFrom(TlsSettings& tls, bool& verify) {
    DropAuthorities(tls.ca_file, tls.ca_path, verify);
    if (!tls.issued) DropIdentity(tls.cert_file, tls.key_file);
  }

  std::vector<std::string> TakeWarnings() { return std::move(warnings_); }

 private:
  bool tolerate_;
  std::set<std::string> paths_;
  std::vector<std::string> warnings_;
};

absl::Status CheckDnsCanStart(const Config& config, UnreadableFiles& unreadable) {
  const dns::ServerOptions server = MakeServerOptions(config);
  if (server.addresses.empty()) return absl::OkStatus();
  RETURN_IF_ERROR(MakeAnswerConfig(config).status());
  dns::ResolverOptions resolver = MakeResolverOptions(config);
  unreadable.Drop("dns_config.recursor_ca_file", resolver.tls.ca_file);
  unreadable.Drop("dns_config.recursor_ca_path", resolver.tls.ca_path);
  return CheckUpstreams(resolver, server.addresses, LocalAddresses());
}

absl::Status CheckEncryptedDnsCanStart(const Config& config, UnreadableFiles& unreadable) {
  dns::EncryptionOptions encryption = MakeServerOptions(config).encryption;
  if (!encryption.enabled()) return absl::OkStatus();
  TlsSettings tls = config.dns.tls;
  unreadable.DropFrom(tls, encryption.verify_clients);
  const absl::Status usable = MakeTlsContext(tls, encryption.RoleFor(Transport::kTls)).status();
  return usable.ok()
             ? usable
             : absl::Status(usable.code(), absl::StrFormat("tls.dns: %s", usable.message()));
}

absl::Status CheckHttpsCanStart(const Config& config, UnreadableFiles& unreadable) {
  http::ServerOptions https = MakeHttpOptions(config);
  unreadable.DropFrom(https.tls, https.verify_clients);
  return MakeTlsContext(https.tls, https.tls_role()).status();
}

absl::Status CheckGrpcCanStart(const Config& config, UnreadableFiles& unreadable) {
  rpc::ServerOptions grpc = MakeGrpcOptions(config);
  if (grpc.tls_addresses.empty()) return absl::OkStatus();
  unreadable.DropFrom(grpc.tls, grpc.verify_clients);
  return rpc::CheckTls(grpc);
}

absl::Status CheckPeersCanStart(Config config, UnreadableFiles& unreadable) {
  if (!config.server && !IsClient(config)) return absl::OkStatus();
  unreadable.DropFrom(config.cluster.tls, config.cluster.verify_incoming);
  return cluster::CheckPeerTls(MakePeerTls(config));
}

absl::Status CheckAllCanStart(const Config& config, UnreadableFiles& unreadable) {
  RETURN_IF_ERROR(CheckHasNoRefusals(config));
  RETURN_IF_ERROR(ValidateRegistration(config));
  RETURN_IF_ERROR(CheckDnsCanStart(config, unreadable));
  RETURN_IF_ERROR(CheckHttpsCanStart(config, unreadable));
  RETURN_IF_ERROR(CheckEncryptedDnsCanStart(config, unreadable));
  RETURN_IF_ERROR(CheckGrpcCanStart(config, unreadable));
  return CheckPeersCanStart(config, unreadable);
}

}  // namespace

absl::Status CheckHasNoRefusals(const Config& config) {
  if (config.refusals.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrJoin(config.refusals, ". "));
}

absl::Status CheckCanStart(const Config& config) {
  UnreadableFiles unreadable(/*tolerate=*/false);
  return CheckAllCanStart(config, unreadable);
}

absl::StatusOr<std::vector<std::string>> CheckCanStartElsewhere(const Config& config) {
  UnreadableFiles unreadable(/*tolerate=*/true);
  RETURN_IF_ERROR(CheckAllCanStart(config, unreadable));
  return unreadable.TakeWarnings();
}

}  // namespace pharos::agent
