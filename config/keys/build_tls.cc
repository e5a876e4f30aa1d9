// The TLS settings of HTTPS, gRPC, DNS and the servers' port.

#include <algorithm>

#include "absl/strings/str_format.h"
#include "config/keys/rules.h"
#include "net/tls/certificate_authority.h"
#include "net/tls/tls_context.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kIssuedLifetimeMin = absl::Seconds(4);

// Earlier versions checked these two keys only for a running HTTPS port, so elsewhere a wrong
// value is no error.
void DropWrongProtocol(const Settings& settings, const char* port, TlsSettings& tls) {
  const auto drop = [&](const TlsSettings& alone, std::string& value) {
    const absl::Status valid = CheckTlsProtocol(alone);
    if (valid.ok()) return;
    settings.Warn("", absl::StrFormat("%s. It is not enforced for tls.%s", valid.message(), port));
    value.clear();
  };
  drop({.min_version = tls.min_version}, tls.min_version);
  drop({.cipher_suites = tls.cipher_suites}, tls.cipher_suites);
}

void AdjustForGrpc(const Settings& settings, const char* port, TlsSettings& tls) {
  if (!tls.ca_file.empty()) tls.ca_path.clear();  // As in Consul.
  DropWrongProtocol(settings, port, tls);
}

void UseIssued(const Config& config, TlsSettings& tls) {
  if (!config.cluster.tls.issued || !tls.cert_file.empty() || !tls.key_file.empty()) return;
  tls.cert_file = tls.key_file = config.cluster.tls.cert_file;
  tls.issued = true;
}

void CloseServerPort(const Settings& settings, Config& config) {
  constexpr std::string_view kKeysByPrecedence[] = {
      "verify_incoming_rpc", "tls.internal_rpc.verify_incoming", "tls.defaults.verify_incoming",
      "verify_incoming"};
  const std::string_view key = *std::ranges::find_if(
      kKeysByPrecedence, [&settings](std::string_view each) { return settings.IsTrue(each); });
  config.closed.server_port = settings.Locate(
      key, absl::StrFormat("%s is true but the server port has no certificate; set cert_file and "
                           "key_file in tls.internal_rpc or tls.defaults, or remove this key",
                           key));
  config.refusals.push_back(config.closed.server_port);
}

void BuildInternalRpc(const Settings& settings, Config& config) {
  ClusterConfig& cluster = config.cluster;
  AdjustForGrpc(settings, "internal_rpc", cluster.tls);
  cluster.verify_incoming |= settings.IsTrue("verify_incoming_rpc");
  cluster.verify_outgoing |= cluster.verify_server_hostname;
  if (!config.server) return;
  if (cluster.verify_incoming && !cluster.tls.has_certificate()) {
    CloseServerPort(settings, config);
  } else if (cluster.verify_server_hostname && !cluster.verify_incoming) {
    settings.Warn(
        "verify_server_hostname",
        "verify_server_hostname is not enforced for incoming connections: without "
        "verify_incoming, any machine that can reach the server port can act as a server");
  }
}

void BuildIssuer(const Settings& settings, Config& config) {
  AutoEncryptConfig& issuer = config.cluster.auto_encrypt;
  constexpr char kKey[] = "auto_encrypt.allow_tls";
  if (!settings.IsTrue(kKey)) return;
  if (!config.cluster.tls.has_certificate()) {
    return settings.Warn(
        kKey, "auto_encrypt.allow_tls has no effect: this server has no cert_file and key_file");
  }
  issuer.allow_tls = true;
  if (!config.acl.enabled || !config.acl.deny) {
    settings.Warn(
        kKey,
        "auto_encrypt.allow_tls issues a client certificate to anyone who requests one, unless "
        "acl.default_policy is \"deny\"");
  }
  absl::Duration lifetime;
  settings.Read("connect.ca_config.leaf_cert_ttl", lifetime);
  if (lifetime > absl::ZeroDuration()) issuer.lifetime = std::max(lifetime, kIssuedLifetimeMin);
  settings.Read("connect.ca_config.root_cert", issuer.root_cert);
  settings.Read("connect.ca_config.private_key", issuer.private_key);
  if (issuer.root_cert.empty() && issuer.private_key.empty()) return;
  const absl::Status usable =
      CreateCertificate({issuer.root_cert, issuer.private_key},
                        {.common_name = "trial", .dns_names = {}, .ip_addresses = {}})
          .status();
  if (usable.ok()) return;
  settings.Warn(
      "connect.ca_config",
      absl::StrFormat("connect.ca_config is ignored, and this server signs with its own key: %s",
                      usable.message()));
  issuer.root_cert.clear();
  issuer.private_key.clear();
}

void BuildAutoEncrypt(const Settings& settings, Config& config) {
  if (config.server && settings.IsTrue("auto_encrypt.tls") &&
      !settings.IsTrue("auto_encrypt.allow_tls")) {
    settings.Warn("auto_encrypt.tls",
                  "auto_encrypt.tls has no effect on a server; to issue certificates, set "
                  "auto_encrypt.allow_tls");
  }
  if (!config.server && settings.IsTrue("auto_encrypt.allow_tls") &&
      !settings.IsTrue("auto_encrypt.tls")) {
    settings.Warn("auto_encrypt.allow_tls",
                  "auto_encrypt.allow_tls has no effect on a client agent; to obtain a "
                  "certificate, set auto_encrypt.tls");
  }
  if (config.server) return BuildIssuer(settings, config);
  ClusterConfig& cluster = config.cluster;
  if (!settings.IsTrue("auto_encrypt.tls") || cluster.tls.has_certificate()) return;
  if (!cluster.verify_outgoing || config.data_dir.empty()) {
    return settings.Warn(
        "auto_encrypt.tls",
        "auto_encrypt.tls is not enforced: it requires data_dir, and verify_outgoing "
        "with ca_file so that the token is sent only to a verified server");
  }
  cluster.tls.cert_file = cluster.tls.key_file = config.data_dir + "/auto-encrypt.pem";
  cluster.tls.issued = true;
  settings.Read("auto_encrypt.dns_san", cluster.auto_encrypt.dns_san);
  settings.Read("auto_encrypt.ip_san", cluster.auto_encrypt.ip_san);
}

void BuildHttps(const Settings& settings, Config& config) {
  TlsSettings& tls = config.tls;
  UseIssued(config, tls);
  if (config.ports.https <= 0 || !tls.has_certificate()) DropWrongProtocol(settings, "https", tls);
  if (config.ports.https <= 0 || tls.has_certificate()) return;
  const std::string_view missing = !tls.key_file.empty()    ? "cert_file is"
                                   : !tls.cert_file.empty() ? "key_file is"
                                                            : "cert_file and key_file are";
  settings.Warn("ports.https",
                absl::StrFormat("ports.https is %d but %s not set: HTTPS is disabled",
                                config.ports.https, missing));
}

void BuildGrpcTls(const Settings& settings, Config& config) {
  GrpcConfig& grpc = config.grpc;
  AdjustForGrpc(settings, "grpc", grpc.tls);
  if (settings.IsTrue("tls.grpc.use_auto_cert")) UseIssued(config, grpc.tls);
  if (!settings.Has("ports.grpc_tls") || config.ports.grpc_tls <= 0 || grpc.tls.has_certificate())
    return;
  settings.Warn("ports.grpc_tls",
                absl::StrFormat("ports.grpc_tls is %d but cert_file and key_file are "
                                "not both set: gRPC with TLS is disabled",
                                config.ports.grpc_tls));
}

void BuildDnsTls(const Settings& settings, Config& config) {
  if (!config.ports.HasEncryptedDns()) return;
  TlsSettings& tls = config.dns.tls;
  UseIssued(config, tls);
  if (tls.has_certificate() || settings.MayBeElsewhere("tls.dns.cert_file")) return;
  const bool is_tls = config.ports.dns_tls > 0;
  settings.Complain(is_tls ? "ports.dns_tls" : "ports.dns_https",
                    absl::StrFormat("is %d but there is no certificate; expected cert_file and "
                                    "key_file in tls.dns or tls.defaults",
                                    is_tls ? config.ports.dns_tls : config.ports.dns_https));
}

}  // namespace

void BuildTls(const Settings& settings, Config& config) {
  BuildInternalRpc(settings, config);
  BuildAutoEncrypt(settings, config);
  BuildHttps(settings, config);
  BuildGrpcTls(settings, config);
  BuildDnsTls(settings, config);
}

}  // namespace pharos::agent
