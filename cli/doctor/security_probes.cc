#include "cli/doctor/security_probes.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/random.h"
#include "cluster/members/gossip_tags.h"
#include "cluster/peer/port_probe.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr int kMemberAlive = 1, kMemberLeft = 3;

Finding OpenToWrites(std::string what) {
  return {false, "anonymous-write", std::move(what),
          "Anyone can change what a name resolves to. All servers need acl.enabled and "
          "acl.default_policy = \"deny\", and neither the anonymous token nor acl.tokens.default "
          "may have write permission.",
          "grep -rn default_policy /etc/pharos.d; pharos acl token read -id anonymous"};
}

Finding ProbeFailed(std::string what) {
  return {false, "security-unknown", std::move(what),
          "The cluster's security could not be verified.", "pharos status; pharos members"};
}

bool MayWrite(const ApiClient& client, const char* resource, const std::string& name) {
  return client.IsAllowed("write", resource, name).value_or(false);
}

}  // namespace

std::vector<ProbedServer> LivingServersOf(const json& members) {
  std::vector<ProbedServer> servers;
  for (const json& member : members) {
    const json tags = member.value("Tags", json::object());
    const std::optional<IpAddress> ip = IpAddress::Parse(member.value("Addr", ""));
    uint32_t port = 0;
    if (member.value("Status", 0) != kMemberAlive || !ip ||
        !absl::SimpleAtoi(tags.value("port", ""), &port))
      continue;
    servers.push_back(
        {.name = member.value("Name", ""), .address = {*ip, static_cast<uint16_t>(port)}});
  }
  return servers;
}

Finding WriteNotProbed(std::string_view why) {
  return ProbeFailed(absl::StrCat("Could not test a write without a token: ", std::string(why)));
}

std::vector<Finding> ProbeAnonymousWrite(ApiOptions options, const json& self) {
  options.token.clear();
  const ApiClient client(std::move(options));
  // No node or service has this name.
  const std::string name = "probe-" + NewUuid();
  const absl::StatusOr<ApiReply> reply =
      client.Ask("PUT", "catalog/deregister", {}, json({{"Node", name}}).dump());
  if (!reply.ok() || (reply->status != 200 && reply->status != 403)) {
    return {WriteNotProbed(reply.ok() ? reply->body : std::string(reply.status().message()))};
  }
  if (reply->status == 200) return {OpenToWrites("A write without a token is accepted")};
  if (MayWrite(client, "node", self.value("/Config/NodeName"_json_pointer, ""))) {
    return {OpenToWrites("This node can be modified without a token")};
  }
  if (MayWrite(client, "service", name))
    return {OpenToWrites("A service can be registered without a token")};
  const std::string of_servers =
      self.value("/Stats/catalog/servers_acl_policy"_json_pointer, "deny");
  if (of_servers == "deny") return {};
  if (of_servers == "unknown") {
    return {ProbeFailed("The servers' ACL policy is unknown: they are unreachable")};
  }
  return {OpenToWrites(absl::StrFormat(
      "This agent denies by default, but the ACL policy of its servers is \"%s\"", of_servers))};
}

std::vector<Finding> ProbeWithoutCertificate(const std::vector<ProbedServer>& servers) {
  if (servers.empty())
    return {ProbeFailed("No live server is available to test a connection without a certificate")};
  std::vector<Finding> findings;
  for (const ProbedServer& server : servers) {
    const std::string where = absl::StrFormat("%s (%s)", server.name, server.address.ToString());
    const absl::StatusOr<bool> answers = cluster::AnswersWithoutCertificate(server.address);
    if (!answers.ok()) {
      findings.push_back(
          ProbeFailed(absl::StrFormat("Could not test a connection to %s without a certificate: %s",
                                      where, answers.status().message())));
    } else if (*answers) {
      findings.push_back(
          {false, "no-certificate",
           absl::StrFormat("Server %s accepts a connection without a certificate", where),
           "Any machine that can reach it can impersonate a server and read all tokens. Set "
           "verify_incoming, cert_file and key_file on it.",
           "grep -rn verify_incoming /etc/pharos.d"});
    }
  }
  return findings;
}

std::vector<Finding> FindOpenings(const ApiOptions& options, const json& self,
                                  const json& members) {
  std::vector<Finding> open = ProbeAnonymousWrite(options, self);
  std::ranges::move(ProbeWithoutCertificate(LivingServersOf(members)), std::back_inserter(open));
  const auto add = [&open](std::string what, std::string means) {
    open.push_back({.name = {}, .what = std::move(what), .means = std::move(means), .mend = {}});
  };
  for (const json& member : members) {
    const std::string name = member.value("Name", "");
    const json tags = member.value("Tags", json::object());
    const int status = member.value("Status", 0);
    if (status != kMemberAlive && status != kMemberLeft && tags.contains("port")) {
      add("Server " + name + " is down", "It could not be tested.");
    }
    if (status == kMemberAlive && !tags.contains(cluster::kVerifiesNamesTag)) {
      add(name + " accepts any certificate from the CA as a server certificate",
          "Enable verify_server_hostname on it.");
    }
  }
  const json config = self.value("DebugConfig", json::object());
  if (config.value("EncryptKey", "").empty() || !config.value("EncryptVerifyIncoming", true)) {
    add("This agent accepts unencrypted gossip", "Set encrypt and encrypt_verify_incoming.");
  }
  return open;
}

}  // namespace pharos::agent
