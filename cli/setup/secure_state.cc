#include "cli/setup/secure_state.h"

#include <array>
#include <cstdint>
#include <optional>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "base/files/file.h"
#include "base/files/text_file.h"
#include "base/octets.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "base/text/shell_word.h"
#include "cli/client/api_command.h"
#include "cli/setup/secure_files.h"
#include "cli/setup/secure_tokens.h"
#include "net/tls/certificate_info.h"
#include "net/tls/tls_context.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

// Tokens are made once: one that is gone later was deleted on purpose.
constexpr char kTokensMade[] = "/tokens-made";

absl::StatusOr<NodeSecrets> ReadSecretsIn(const std::string& folder) {
  ASSIGN_OR_RETURN(const std::string text,
                   ReadTextFile(folder + "/secure.json", kSecureFileBytesMax));
  return ReadNodeSecrets(text);
}

}  // namespace

bool SecureState::exists() const { return Exists(directory() + "/gossip-key"); }

std::string SecureState::DatacenterOf(const SecuredNode& node) const {
  return node.datacenter.empty() ? view_.agent.datacenter : node.datacenter;
}

std::string SecureState::NodeFolder(const SecuredNode& node) const {
  const std::string folder = absl::StrCat(directory(), "/nodes/", node.name);
  const absl::StatusOr<NodeSecrets> there = ReadSecretsIn(folder);
  const bool is_of_namesake =
      there.ok() && DatacenterOf({.name = {}, .address = {}, .datacenter = there->datacenter}) !=
                        DatacenterOf(node);
  return is_of_namesake ? absl::StrCat(folder, "@", DatacenterOf(node)) : folder;
}

NodeSecrets SecureState::NewSecrets(const SecuredNode& node) const {
  NodeSecrets secrets;
  secrets.node = node.name;
  secrets.datacenter = DatacenterOf(node);
  if (view_.secrets) {
    secrets.datacenters = view_.secrets->datacenters;
  } else if (!view_.other_datacenters.empty()) {
    secrets.datacenters = view_.other_datacenters;
    secrets.datacenters.insert(secrets.datacenters.begin(), view_.agent.datacenter);
  }
  return secrets;
}

absl::Status SecureState::MakeFolder(const SecuredNode& node) {
  const std::string folder = NodeFolder(node);
  const absl::StatusOr<NodeSecrets> made = ReadSecretsIn(folder);
  if (node.step == 0 && IsClosed(view_.nodes))
    return made.ok() && made->late ? absl::OkStatus() : Add(node);
  if (Exists(folder + "/secure.json")) return made.status();
  RETURN_IF_ERROR(CheckCertificateName(node.name));
  RETURN_IF_ERROR(CreateDirectories(folder));
  // What was on before the first step stays as it is.
  NodeSecrets secrets = NewSecrets(node);
  ASSIGN_OR_RETURN(secrets.gossip_key, ReadFile(directory() + "/gossip-key", kSecureFileBytesMax));
  secrets.tls = view_.secrets ? view_.secrets->tls : !view_.agent.tls;
  if (view_.secrets ? view_.secrets->acl() : !view_.agent.acl) {
    secrets.agent_token = NewUuid();
    secrets.default_token = NewUuid();
    secrets.recovery_token = NewUuid();
    if (node.server && !node.datacenter.empty()) secrets.replication_token = NewUuid();
  }
  if (secrets.tls) {
    ASSIGN_OR_RETURN(const CertificateAndKey authority, LoadOrCreateAuthority(directory()));
    RETURN_IF_ERROR(WriteNodeCertificate(authority, authority.certificate, node,
                                         absl::StrCat(secrets.datacenter, ".", view_.agent.domain),
                                         folder));
  }
  // Written last: with it the directory is complete.
  return ReplaceFile(folder + "/secure.json", WriteNodeSecrets(secrets));
}

absl::Status SecureState::MakeFolders() {
  RETURN_IF_ERROR(CreateDirectories(directory()));
  if (!exists()) {
    std::array<uint8_t, 32> key{};
    SecureRandom(key);
    RETURN_IF_ERROR(
        ReplaceFile(directory() + "/gossip-key",
                    view_.agent.gossip ? "" : absl::Base64Escape(std::string(AsText(key)))));
  }
  for (const SecuredNode& node : view_.nodes) RETURN_IF_ERROR(MakeFolder(node));
  if (view_.secrets) return absl::OkStatus();
  RETURN_IF_ERROR(CreateDirectories(view_.folder));
  for (const char* file : kFilesOfNode) {
    const std::string path = absl::StrCat(NodeFolder(view_.self()), "/", file);
    if (!Exists(path)) continue;
    ASSIGN_OR_RETURN(const std::string text, ReadFile(path, kSecureFileBytesMax));
    RETURN_IF_ERROR(ReplaceFile(absl::StrCat(view_.folder, "/", file), text));
  }
  return view_.ReadOwnSecrets();
}

void SecureState::SayWhereFoldersGo(const std::vector<SecuredNode>& nodes) const {
  std::string lines;
  for (const SecuredNode& node : nodes) {
    if (node.label() == view_.agent.name || node.step > 0) continue;
    const std::string& host = node.address.empty() ? node.name : node.address;
    const bool is_ipv6 = host.find(':') != std::string::npos;
    absl::StrAppendFormat(&lines, "  scp -rp %s root@%s:%s\n", ShellPath(NodeFolder(node)),
                          ShellWord(is_ipv6 ? "[" + host + "]" : host), ShellPath(view_.folder));
  }
  if (lines.empty()) return;
  out_ << "Copy each directory to its node. The directories contain secrets:\n" << lines << "\n";
}

absl::StatusOr<ApiClient> SecureState::ManagementClient() {
  const std::string path = directory() + "/management-token";
  // The first token may have been replaced.
  if (!view_.options.token.empty() && view_.Client().Get("acl/policies").ok())
    return view_.Client();
  const bool may_bootstrap = !IsClosed(view_.nodes);
  // Kept before it exists, so that it cannot be lost.
  if (may_bootstrap && !Exists(path)) RETURN_IF_ERROR(ReplaceFile(path, NewUuid()));
  const absl::StatusOr<std::string> secret = ReadTextFile(path, kSecureFileBytesMax);
  if (secret.ok() && TokenExists(view_.Client(), *secret)) return view_.Client(*secret);
  if (!may_bootstrap) {
    return absl::PermissionDeniedError(absl::StrFormat(
        "the token in %s no longer exists; use -token-file to supply a token with acl:write",
        path));
  }
  RETURN_IF_ERROR(secret.status());
  RETURN_IF_ERROR(
      view_.Client().Put("acl/bootstrap", {}, json({{"BootstrapSecret", *secret}}).dump()));
  out_ << "==> Saved the initial management token to " << path << "\n";
  return view_.Client(*secret);
}

absl::Status SecureState::MakeTokensOf(const ApiClient& client, const SecuredNode& node,
                                       const NodeSecrets& secrets) {
  RETURN_IF_ERROR(CreateNodeTokens(client, secrets, !node.datacenter.empty()));
  return ReplaceFile(NodeFolder(node) + kTokensMade, "");
}

absl::Status SecureState::MakeTokens() {
  std::optional<ApiClient> client;
  for (const SecuredNode& node : view_.nodes) {
    const std::string folder = NodeFolder(node);
    if (!Exists(folder + "/secure.json") || Exists(folder + kTokensMade) ||
        node.step >= kSecureSteps || !node.alive)
      continue;
    ASSIGN_OR_RETURN(const NodeSecrets secrets, ReadSecretsIn(folder));
    if (!secrets.acl()) continue;
    if (!client) {
      ASSIGN_OR_RETURN(client, ManagementClient());
    }
    RETURN_IF_ERROR(MakeTokensOf(*client, node, secrets));
  }
  if (client) out_ << "==> Created the agents' tokens\n";
  return absl::OkStatus();
}

void SecureState::AddGossipKey(const ApiClient& client, const SecuredNode& node,
                               NodeSecrets& secrets, std::vector<std::string>& missing) const {
  const absl::StatusOr<json> rings =
      client.GetJson("operator/keyring", {{"local-only", "true"}, {"dc", DatacenterOf(node)}});
  const json primary_keys = rings.ok() && rings->is_array() && !rings->empty()
                                ? rings->back().value("PrimaryKeys", json())
                                : json();
  if (!primary_keys.is_object() || primary_keys.empty()) {
    return missing.push_back(
        absl::StrCat("the gossip key (encrypt), which cannot be read: ", rings.status().message()));
  }
  secrets.gossip_key = std::max_element(primary_keys.begin(), primary_keys.end()).key();
  if (view_.secrets && !view_.secrets->gossip_key.empty()) return;
  const json config = view_.agent.self.value("DebugConfig", json::object());
  secrets.overrides["encrypt_verify_incoming"] = config.value("EncryptVerifyIncoming", true);
  secrets.overrides["encrypt_verify_outgoing"] = config.value("EncryptVerifyOutgoing", true);
}

absl::Status SecureState::AddCertificate(const SecuredNode& node, NodeSecrets& secrets,
                                         std::vector<std::string>& missing) const {
  const json& self = view_.agent.self;
  const bool is_ours = view_.secrets && view_.secrets->tls;
  const TlsSettings files = {.ca_file = self.value("/Stats/internal_rpc/ca_file"_json_pointer, ""),
                             .ca_path = self.value("/Stats/internal_rpc/ca_path"_json_pointer, "")};
  std::string trusted;
  for (const std::string& path : AuthorityFilesOf(files)) {
    for (const CertificateInfo& each :
         ReadCertificates(ReadFile(path, kSecureFileBytesMax).value_or("")))
      trusted += each.pem;
  }
  const bool is_named = !options_.ca_file.empty();
  const std::string ca_file = is_named ? options_.ca_file : directory() + "/ca.pem";
  const std::string key_file = options_.key_file.empty()
                                   ? absl::StrCat(absl::StripSuffix(ca_file, ".pem"), "-key.pem")
                                   : options_.key_file;
  absl::StatusOr<CertificateAndKey> authority = LoadAuthority(ca_file, key_file);
  if (authority.ok() && !LeadsTo(authority->certificate, trusted)) {
    authority = absl::InvalidArgumentError(
        absl::StrFormat("the agent does not trust the CA in %s; expected one from %s", ca_file,
                        files.ca_file.empty() ? files.ca_path : files.ca_file));
  }
  if (!authority.ok()) {
    if (is_named) return authority.status();
    missing.push_back(
        absl::StrFormat("a TLS certificate, as %s does not hold the cluster's current CA and its "
                        "key. To create one, run this "
                        "command again with -ca FILE -key FILE",
                        directory()));
    return absl::OkStatus();
  }
  secrets.tls = true;
  if (!is_ours) {
    const json config = self.value("DebugConfig", json::object());
    secrets.overrides["tls"]["internal_rpc"] = {
        {"verify_incoming", config.value("VerifyIncomingRPC", true)},
        {"verify_outgoing", config.value("VerifyOutgoing", true)},
        {"verify_server_hostname", view_.agent.verifies_names}};
  }
  return WriteNodeCertificate(*authority, trusted, node,
                              absl::StrCat(secrets.datacenter, ".", view_.agent.domain),
                              NodeFolder(node));
}

// A reinstalled machine keeps those of its tokens that still exist.
void SecureState::AddTokens(const ApiClient& client, const SecuredNode& node,
                            NodeSecrets& secrets) const {
  const NodeSecrets before = ReadSecretsIn(NodeFolder(node)).value_or(NodeSecrets());
  const auto keep_or_make = [&client](const std::string& secret) {
    return !secret.empty() && TokenExists(client, secret) ? secret : NewUuid();
  };
  secrets.agent_token = keep_or_make(before.agent_token);
  secrets.default_token = keep_or_make(before.default_token);
  secrets.recovery_token = before.acl() ? before.recovery_token : NewUuid();
  const std::string& primary = view_.agent.primary_datacenter;
  if (!primary.empty() && primary != secrets.datacenter) {
    secrets.overrides["primary_datacenter"] = primary;
    if (node.server) secrets.replication_token = keep_or_make(before.replication_token);
  }
  if (view_.secrets && view_.secrets->acl()) return;
  secrets.overrides["acl"]["default_policy"] =
      view_.agent.self.value("/DebugConfig/ACLDefaultPolicy"_json_pointer, "deny");
}

absl::Status SecureState::Add(const SecuredNode& node) {
  RETURN_IF_ERROR(CheckCertificateName(node.name));
  const absl::StatusOr<ApiClient> manager = ManagementClient();
  if (view_.secrets && view_.secrets->acl()) RETURN_IF_ERROR(manager.status());
  const std::string folder = NodeFolder(node);
  RETURN_IF_ERROR(CreateDirectories(folder));
  NodeSecrets secrets = NewSecrets(node);
  secrets.late = true;
  secrets.overrides = {{"datacenter", secrets.datacenter}, {"domain", view_.agent.domain}};
  std::vector<std::string> missing;
  AddGossipKey(manager.value_or(view_.Client()), node, secrets, missing);
  RETURN_IF_ERROR(AddCertificate(node, secrets, missing));
  if (manager.ok()) {
    AddTokens(*manager, node, secrets);
  } else {
    missing.emplace_back(
        "ACL tokens. To create them, run this command again with a token that has acl:write");
  }
  RETURN_IF_ERROR(ReplaceFile(folder + "/secure.json", WriteNodeSecrets(secrets)));
  if (secrets.acl()) {
    RETURN_IF_ERROR(MakeTokensOf(*manager, node, secrets));
    out_ << "==> Created the agents' tokens\n";
  }
  if (missing.empty()) return absl::OkStatus();
  out_ << node.label()
       << " needs the gossip key, a certificate and tokens to join. Its directory lacks:\n";
  for (const std::string& what : missing) out_ << FormatProse({{"  *", what + "."}});
  out_ << "Otherwise, add that to its configuration yourself.\n\n";
  return absl::OkStatus();
}

}  // namespace pharos::agent
