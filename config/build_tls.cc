#include "config/build_tls.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "net/tls/certificate_authority.h"
#include "net/tls/tls_context.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kIssuedLifetimeMin = absl::Seconds(4);

class TlsBuilder {
 public:
  TlsBuilder(const Settings& settings, Config& config, BuildNotes& notes)
      : settings_(settings), config_(config), notes_(notes) {}

  void Build() {
    BuildInternalRpc();
    BuildAutoEncrypt();
    BuildHttps();
    BuildGrpc();
  }

 private:
  // The old top-level key, then `tls.defaults`, then the port's own: the last that is set counts.
  template <typename Target>
  void Read(const char* port, const char* name, Target& target) const {
    settings_.Read(name, target);
    settings_.Read(absl::StrCat("tls.defaults.", name), target);
    settings_.Read(absl::StrCat("tls.", port, ".", name), target);
  }

  bool IsTrue(std::string_view path) const {
    bool value = false;
    settings_.Read(path, value);
    return value;
  }

  void Warn(std::string_view path, std::string text) {
    notes_.warnings.push_back(settings_.Located(path, std::move(text)));
  }

  TlsSettings ReadPort(const char* port) const {
    TlsSettings tls;
    Read(port, "ca_file", tls.ca_file);
    Read(port, "ca_path", tls.ca_path);
    Read(port, "cert_file", tls.cert_file);
    Read(port, "key_file", tls.key_file);
    Read(port, "tls_min_version", tls.min_version);
    Read(port, "tls_cipher_suites", tls.cipher_suites);
    settings_.Read("tls_prefer_server_cipher_suites", tls.prefer_server_cipher_suites);
    return tls;
  }

  // Earlier versions checked these two keys only for a running HTTPS port, so elsewhere a wrong
  // value is no error.
  void DropWrongProtocol(const char* port, TlsSettings& tls) {
    const auto drop = [&](const TlsSettings& alone, std::string& value) {
      const absl::Status valid = CheckTlsProtocol(alone);
      if (valid.ok()) return;
      notes_.warnings.push_back(
          absl::StrFormat("%s. It is not enforced for tls.%s", valid.message(), port));
      value.clear();
    };
    drop({.min_version = tls.min_version}, tls.min_version);
    drop({.cipher_suites = tls.cipher_suites}, tls.cipher_suites);
  }

  TlsSettings ReadGrpcPort(const char* port) {
    TlsSettings tls = ReadPort(port);
    if (!tls.ca_file.empty()) tls.ca_path.clear();  // As in Consul.
    DropWrongProtocol(port, tls);
    return tls;
  }

  void UseIssued(TlsSettings& tls) const {
    if (!config_.cluster.tls.issued || !tls.cert_file.empty() || !tls.key_file.empty()) return;
    tls.cert_file = tls.key_file = config_.cluster.tls.cert_file;
    tls.issued = true;
  }

  void BuildInternalRpc() {
    ClusterConfig& cluster = config_.cluster;
    cluster.tls = ReadGrpcPort("internal_rpc");
    Read("internal_rpc", "verify_incoming", cluster.verify_incoming);
    Read("internal_rpc", "verify_outgoing", cluster.verify_outgoing);
    Read("internal_rpc", "verify_server_hostname", cluster.verify_server_hostname);
    cluster.verify_incoming |= IsTrue("verify_incoming_rpc");
    cluster.verify_outgoing |= cluster.verify_server_hostname;
    if (!config_.server) return;
    if (cluster.verify_incoming && !cluster.tls.has_certificate()) {
      Warn("verify_incoming",
           "verify_incoming is not enforced on the server port: cert_file and key_file are not "
           "both set");
    } else if (cluster.verify_server_hostname && !cluster.verify_incoming) {
      Warn("verify_server_hostname",
           "verify_server_hostname is not enforced for incoming connections: without "
           "verify_incoming, any machine that can reach the server port can act as a server");
    }
  }

  void BuildAutoEncrypt() {
    if (config_.server) return BuildIssuer();
    ClusterConfig& cluster = config_.cluster;
    if (!IsTrue("auto_encrypt.tls") || cluster.tls.has_certificate()) return;
    if (!cluster.verify_outgoing || config_.data_dir.empty()) {
      return Warn("auto_encrypt.tls",
                  "auto_encrypt.tls is not enforced: it requires data_dir, and verify_outgoing "
                  "with ca_file so that the token is sent only to a verified server");
    }
    cluster.tls.cert_file = cluster.tls.key_file = config_.data_dir + "/auto-encrypt.pem";
    cluster.tls.issued = true;
    settings_.Read("auto_encrypt.dns_san", cluster.auto_encrypt.dns_san);
    settings_.Read("auto_encrypt.ip_san", cluster.auto_encrypt.ip_san);
  }

  void BuildIssuer() {
    AutoEncryptConfig& issuer = config_.cluster.auto_encrypt;
    constexpr char kKey[] = "auto_encrypt.allow_tls";
    if (!IsTrue(kKey)) return;
    if (!config_.cluster.tls.has_certificate()) {
      return Warn(
          kKey, "auto_encrypt.allow_tls has no effect: this server has no cert_file and key_file");
    }
    issuer.allow_tls = true;
    if (!config_.acl.enabled || !config_.acl.deny) {
      Warn(kKey,
           "auto_encrypt.allow_tls issues a client certificate to anyone who requests one, unless "
           "acl.default_policy is \"deny\"");
    }
    absl::Duration lifetime;
    settings_.Read("connect.ca_config.leaf_cert_ttl", lifetime);
    if (lifetime > absl::ZeroDuration()) issuer.lifetime = std::max(lifetime, kIssuedLifetimeMin);
    settings_.Read("connect.ca_config.root_cert", issuer.root_cert);
    settings_.Read("connect.ca_config.private_key", issuer.private_key);
    if (issuer.root_cert.empty() && issuer.private_key.empty()) return;
    const absl::Status usable =
        CreateCertificate({issuer.root_cert, issuer.private_key},
                          {.common_name = "trial", .dns_names = {}, .ip_addresses = {}})
            .status();
    if (usable.ok()) return;
    Warn("connect.ca_config",
         absl::StrFormat("connect.ca_config is ignored, and this server signs with its own key: %s",
                         usable.message()));
    issuer.root_cert.clear();
    issuer.private_key.clear();
  }

  void BuildHttps() {
    TlsSettings& tls = config_.tls;
    tls = ReadPort("https");
    UseIssued(tls);
    Read("https", "verify_incoming", config_.http.verify_incoming);
    config_.http.verify_incoming |= IsTrue("verify_incoming_https");
    if (config_.ports.https <= 0 || !tls.has_certificate()) DropWrongProtocol("https", tls);
    if (config_.ports.https <= 0 || tls.has_certificate()) return;
    const std::string_view missing = !tls.key_file.empty()    ? "cert_file is"
                                     : !tls.cert_file.empty() ? "key_file is"
                                                              : "cert_file and key_file are";
    Warn("ports.https", absl::StrFormat("ports.https is %d but %s not set: HTTPS is disabled",
                                        config_.ports.https, missing));
  }

  void BuildGrpc() {
    GrpcConfig& grpc = config_.grpc;
    grpc.tls = ReadGrpcPort("grpc");
    if (IsTrue("tls.grpc.use_auto_cert")) UseIssued(grpc.tls);
    Read("grpc", "verify_incoming", grpc.verify_incoming);
    if (!settings_.Has("ports.grpc_tls") || config_.ports.grpc_tls <= 0 ||
        grpc.tls.has_certificate())
      return;
    Warn("ports.grpc_tls", absl::StrFormat("ports.grpc_tls is %d but cert_file and key_file are "
                                           "not both set: gRPC with TLS is disabled",
                                           config_.ports.grpc_tls));
  }

  const Settings& settings_;
  Config& config_;
  BuildNotes& notes_;
};

}  // namespace

void BuildTls(const Settings& settings, Config& config, BuildNotes& notes) {
  TlsBuilder(settings, config, notes).Build();
}

}  // namespace pharos::agent
