// `pharos setup secure`: access control, TLS and encrypted gossip for a running cluster, one step
// of one agent at a time. Each agent says in its node's metadata how far it is, so whoever runs
// this, wherever and whenever, sees what is next.

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "base/file.h"
#include "base/octets.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "base/times.h"
#include "cli/client/api_command.h"
#include "cli/doctor/security_probes.h"
#include "cli/setup/secure_files.h"
#include "cli/setup/secure_steps.h"
#include "cluster/members/gossip_tags.h"
#include "net/tls/certificate_authority.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr absl::Duration kBackWithin = absl::Seconds(60);
constexpr absl::Duration kPollInterval = absl::Milliseconds(100);
constexpr char kStateFolder[] = "/var/lib/pharos-setup/secure";
constexpr char kConfigFolder[] = "/etc/pharos.d";
constexpr const char* kFilesOfNode[] = {"ca.pem", "agent.pem", "agent-key.pem", "secure.json"};
constexpr const char* kStepNames[] = {
    "", "accept TLS, tokens and encrypted gossip without requiring them",
    "use TLS and encrypt gossip", "require TLS, certificates and tokens"};

// What the agent says of itself.
struct OwnAgent {
  std::string name, datacenter, domain, data_dir;
  bool acl = false, tls = false, gossip = false;  // On already.
  bool verifies_names = false;
  int step = 0;
  json self{};  // Its answer to /v1/agent/self.
};

int StepOf(const json& meta) {
  int step = 0;
  const json given = meta.is_object() ? meta.value(kSecureMeta, json()) : json();
  return given.is_string() && absl::SimpleAtoi(given.get<std::string>(), &step) ? step : 0;
}

class Setup {
 public:
  Setup(ApiOptions options, const ParsedFlags& parsed, std::ostream& out)
      : options_(std::move(options)),
        state_(parsed.Last("state-dir", kStateFolder)),
        config_(parsed.Last("config-dir", kConfigFolder)),
        folder_(config_ + "/secure"),
        out_(out) {}

  absl::StatusOr<int> Run(bool yes);
  // Makes the folder and the tokens of a machine that is to join a secure cluster.
  absl::StatusOr<int> Add(const std::string& name, bool server, bool yes);

 private:
  // Asks with `token`; an empty one: as the command line and the environment say.
  ApiClient Client(const std::string& token = "") const {
    ApiOptions options = options_;
    if (!token.empty()) options.token = token;
    return ApiClient(std::move(options));
  }
  std::string NodeFolder(const std::string& node) const { return state_ + "/nodes/" + node; }
  bool is_first_machine() const { return Exists(state_ + "/ca-key.pem"); }
  const SecuredNode& self() const;

  absl::Status ReadOwnSecrets();
  absl::Status LookAtAgent();
  absl::Status LookAtCluster();
  absl::StatusOr<json> GetAsAgent(const std::string& path, const QueryPairs& query = {}) const;
  void ShowCluster() const;
  absl::Status CheckCanBegin() const;
  absl::Status Advance(bool yes);
  // Says whose turn it is, or tries whether the cluster is secure.
  absl::StatusOr<int> Conclude();

  // Of the machine where it begins.
  absl::Status MakeFolders();
  absl::Status MakeFolder(const CertificateAndKey& authority, const SecuredNode& node);
  absl::Status MakeTokens();
  absl::StatusOr<ApiClient> ManagementClient();
  absl::Status MakeToken(const ApiClient& client, const std::string& secret,
                         const std::string& description, const std::string& policy,
                         const std::string& rules);
  void SayWhereFoldersGo(const std::vector<SecuredNode>& nodes) const;

  absl::Status TakeStep(int step);
  absl::StatusOr<int> JoinLate(bool yes, bool agent_runs);
  // For a cluster that an earlier version has secured.
  absl::Status TurnOnServerNames(bool yes);
  absl::Status CheckServerNames() const;
  absl::Status WriteSettings(const std::string& settings) const;
  absl::Status RestartWith(const std::string& settings, int step);
  absl::Status GiveToAgent(const std::string& path) const;
  absl::Status WaitUntilBack(int step);

  const ApiOptions options_;
  const std::string state_, config_, folder_;
  std::ostream& out_;
  OwnAgent agent_;
  std::optional<NodeSecrets> secrets_;  // Of this node; none: its folder is not here yet.
  std::vector<SecuredNode> nodes_;      // Servers first.
  bool others_know_ = false;            // Of this node's step.
};

const SecuredNode& Setup::self() const {
  return *std::find_if(nodes_.begin(), nodes_.end(),
                       [this](const SecuredNode& node) { return node.name == agent_.name; });
}

absl::Status PutJson(const ApiClient& client, const std::string& path, const json& body) {
  return client.Put(path, {}, body.dump());
}

absl::Status Setup::ReadOwnSecrets() {
  secrets_.reset();
  const std::string path = folder_ + "/secure.json";
  if (!Exists(path)) return absl::OkStatus();
  ASSIGN_OR_RETURN(const std::string text, ReadFile(path, kSecureFileBytesMax));
  absl::StatusOr<NodeSecrets> secrets = ReadNodeSecrets(text);
  if (!secrets.ok()) {
    return absl::DataLossError(absl::StrCat(path, ": ", secrets.status().message()));
  }
  secrets_ = *std::move(secrets);
  return absl::OkStatus();
}

absl::Status Setup::LookAtAgent() {
  // Accepted by this agent alone, and by that whatever its servers say.
  const std::string token = secrets_ ? secrets_->recovery_token : "";
  absl::StatusOr<json> self = Client(token).GetJson("agent/self");
  // Before the first step nobody knows it.
  if (!self.ok() && !token.empty()) self = Client().GetJson("agent/self");
  RETURN_IF_ERROR(self.status());
  const json config = self->value("DebugConfig", json::object());
  agent_ = {
      .name = config.value("NodeName", ""),
      .datacenter = config.value("Datacenter", ""),
      .domain = std::string(absl::StripSuffix(config.value("DNSDomain", "consul."), ".")),
      .data_dir = config.value("DataDir", ""),
      .acl = config.value("ACLsEnabled", false),
      .tls = config.value("VerifyIncomingRPC", false) || config.value("VerifyOutgoing", false),
      .gossip = !config.value("EncryptKey", "").empty(),
      .verifies_names = config.value("VerifyServerHostname", false),
      .step = StepOf(config.value("NodeMeta", json::object())),
      .self = *self};
  if (secrets_ && secrets_->node != agent_.name) {
    return absl::FailedPreconditionError(absl::StrFormat(
        "%s belongs to node %s, but this node is %s; expected this node's directory", folder_,
        secrets_->node, agent_.name));
  }
  return absl::OkStatus();
}

// In the last step a request needs a token that may see all nodes.
absl::StatusOr<json> Setup::GetAsAgent(const std::string& path, const QueryPairs& query) const {
  const std::string token = secrets_ && agent_.step >= kSecureSteps ? secrets_->agent_token : "";
  absl::StatusOr<json> answer = Client(token).GetJson(path, query);
  // The operator may have replaced that token since.
  return answer.ok() || token.empty() ? answer : Client().GetJson(path, query);
}

absl::Status Setup::LookAtCluster() {
  ASSIGN_OR_RETURN(const json members, GetAsAgent("agent/members"));
  // As new as the leader has it: who runs this next must see what was done just now.
  ASSIGN_OR_RETURN(const json entries, GetAsAgent("catalog/nodes", {{"consistent", "1"}}));
  nodes_.clear();
  for (const json& member : members) {
    const int status = member.value("Status", 0);
    if (status == kLeft) continue;
    const json tags = member.value("Tags", json::object());
    SecuredNode node = {.name = member.value("Name", ""),
                        .address = member.value("Addr", ""),
                        .server = tags.value("role", "") == "consul",
                        .alive = status == kAlive,
                        .step = 0,
                        .verifies_names = tags.contains(cluster::kVerifiesNamesTag)};
    for (const json& entry : entries) {
      if (absl::EqualsIgnoreCase(entry.value("Node", ""), node.name)) {
        node.step = StepOf(entry.value("Meta", json::object()));
      }
    }
    if (node.name == agent_.name) others_know_ = node.step == agent_.step;
    if (node.name == agent_.name) node.step = agent_.step;
    nodes_.push_back(std::move(node));
  }
  std::sort(nodes_.begin(), nodes_.end(), [](const SecuredNode& a, const SecuredNode& b) {
    return std::pair(!a.server, a.name) < std::pair(!b.server, b.name);
  });
  if (std::none_of(nodes_.begin(), nodes_.end(),
                   [this](const SecuredNode& node) { return node.name == agent_.name; })) {
    return absl::UnavailableError("this agent is not in its own gossip pool (ports.serf_lan)");
  }
  return absl::OkStatus();
}

void Setup::ShowCluster() const {
  std::vector<std::vector<std::string>> rows = {{"Node", "Type", "Step"}};
  for (const SecuredNode& node : nodes_) {
    rows.push_back({node.name, node.server ? "server" : "client",
                    absl::StrFormat("%d of %d%s", node.step, kSecureSteps,
                                    node.alive ? "" : ", unreachable")});
  }
  out_ << FormatTable(rows) << "\n";
}

// Folders of the nodes ------------------------------------------------------------------------

absl::Status Setup::MakeFolder(const CertificateAndKey& authority, const SecuredNode& node) {
  const std::string folder = NodeFolder(node.name);
  // Written last: with it the folder is whole.
  const bool late = node.step == 0 && IsClosed(nodes_);
  if (Exists(folder + "/secure.json")) {
    if (!late) return absl::OkStatus();
    ASSIGN_OR_RETURN(const std::string text,
                     ReadFile(folder + "/secure.json", kSecureFileBytesMax));
    ASSIGN_OR_RETURN(NodeSecrets made, ReadNodeSecrets(text));
    made.late = true;
    return ReplaceFile(folder + "/secure.json", WriteNodeSecrets(made));
  }
  RETURN_IF_ERROR(CheckCertificateName(node.name));
  RETURN_IF_ERROR(CreateDirectories(folder));
  ASSIGN_OR_RETURN(const std::string key, ReadFile(state_ + "/gossip-key", kSecureFileBytesMax));
  // What was on before the first step stays as it is.
  NodeSecrets secrets;
  secrets.node = node.name;
  secrets.late = late;
  secrets.gossip_key = key;
  secrets.tls = secrets_ ? secrets_->tls : !agent_.tls;
  if (secrets_ ? secrets_->acl() : !agent_.acl) {
    secrets.agent_token = NewUuid();
    secrets.default_token = NewUuid();
    secrets.recovery_token = NewUuid();
  }
  RETURN_IF_ERROR(
      WriteNodeCertificate(authority, node, agent_.datacenter + "." + agent_.domain, folder));
  return ReplaceFile(folder + "/secure.json", WriteNodeSecrets(secrets));
}

absl::Status Setup::MakeFolders() {
  RETURN_IF_ERROR(CreateDirectories(state_));
  if (!Exists(state_ + "/gossip-key")) {
    std::array<uint8_t, 32> key{};
    SecureRandom(key);
    RETURN_IF_ERROR(ReplaceFile(state_ + "/gossip-key",
                                agent_.gossip ? "" : absl::Base64Escape(std::string(AsText(key)))));
  }
  ASSIGN_OR_RETURN(const CertificateAndKey authority, LoadOrCreateAuthority(state_));
  for (const SecuredNode& node : nodes_) RETURN_IF_ERROR(MakeFolder(authority, node));
  if (!secrets_) {
    RETURN_IF_ERROR(CreateDirectories(folder_));
    for (const char* file : kFilesOfNode) {
      ASSIGN_OR_RETURN(const std::string text,
                       ReadFile(NodeFolder(agent_.name) + "/" + file, kSecureFileBytesMax));
      RETURN_IF_ERROR(ReplaceFile(folder_ + "/" + file, text));
    }
  }
  return ReadOwnSecrets();
}

void Setup::SayWhereFoldersGo(const std::vector<SecuredNode>& nodes) const {
  std::string lines;
  for (const SecuredNode& node : nodes) {
    if (node.name == agent_.name || node.step > 0) continue;
    absl::StrAppendFormat(&lines, "  scp -rp %s root@%s:%s\n", NodeFolder(node.name),
                          node.address.empty() ? node.name : node.address, folder_);
  }
  if (!lines.empty())
    out_ << "Copy each directory to its node. The directories contain secrets:\n" << lines << "\n";
}

// Tokens --------------------------------------------------------------------------------------

absl::StatusOr<ApiClient> Setup::ManagementClient() {
  const std::string path = state_ + "/management-token";
  // The first token may have been replaced.
  if (!options_.token.empty() && Client().Get("acl/policies").ok()) return Client();
  // Kept before it exists, so that it cannot be lost.
  if (!Exists(path)) RETURN_IF_ERROR(ReplaceFile(path, NewUuid()));
  ASSIGN_OR_RETURN(const std::string secret, ReadFile(path, kSecureFileBytesMax));
  if (Client(secret).Get("acl/token/self").ok()) return Client(secret);
  if (IsClosed(nodes_)) {
    return absl::PermissionDeniedError(absl::StrFormat(
        "the token in %s no longer exists; use -token-file to supply a token with acl:write",
        path));
  }
  RETURN_IF_ERROR(PutJson(Client(), "acl/bootstrap", {{"BootstrapSecret", secret}}));
  out_ << "==> Saved the initial management token to " << path << "\n";
  return Client(secret);
}

absl::Status Setup::MakeToken(const ApiClient& client, const std::string& secret,
                              const std::string& description, const std::string& policy,
                              const std::string& rules) {
  if (Client(secret).Get("acl/token/self").ok()) return absl::OkStatus();
  if (!client.Get("acl/policy/name/" + policy).ok()) {
    RETURN_IF_ERROR(PutJson(client, "acl/policy", {{"Name", policy}, {"Rules", rules}}));
  }
  return PutJson(
      client, "acl/token",
      {{"SecretID", secret}, {"Description", description}, {"Policies", {{{"Name", policy}}}}});
}

absl::Status Setup::MakeTokens() {
  constexpr char kReads[] =
      "node_prefix \"\" { policy = \"read\" }\n"
      "service_prefix \"\" { policy = \"read\" }\n"
      "query_prefix \"\" { policy = \"read\" }\n";
  std::optional<ApiClient> client;
  for (const SecuredNode& node : nodes_) {
    const std::string path = NodeFolder(node.name) + "/secure.json";
    // Tokens are made once: one that is gone later was deleted on purpose.
    const std::string mark = NodeFolder(node.name) + "/tokens-made";
    if (!Exists(path) || Exists(mark) || node.step >= kSecureSteps || !node.alive) continue;
    ASSIGN_OR_RETURN(const std::string text, ReadFile(path, kSecureFileBytesMax));
    ASSIGN_OR_RETURN(const NodeSecrets secrets, ReadNodeSecrets(text));
    if (!secrets.acl()) continue;
    if (!client) {
      ASSIGN_OR_RETURN(client, ManagementClient());
    }
    RETURN_IF_ERROR(MakeToken(*client, secrets.default_token, "questions of " + node.name,
                              "questions", kReads));
    // Its own entry, and the services that its files register now.
    std::string rules =
        absl::StrFormat("node \"%s\" { policy = \"write\" }\n%s", node.name, kReads);
    ASSIGN_OR_RETURN(const json entry, client->GetJson("catalog/node/" + node.name));
    const json services =
        entry.is_object() ? entry.value("Services", json::object()) : json::object();
    for (const auto& [id, service] : services.items()) {
      const std::string name = service.value("Service", "");
      if (name.empty() || name == "consul") continue;
      absl::StrAppendFormat(&rules, "service %s { policy = \"write\" }\n", json(name).dump());
    }
    RETURN_IF_ERROR(MakeToken(*client, secrets.agent_token, "agent of " + node.name,
                              "agent-" + absl::StrReplaceAll(node.name, {{".", "-"}}), rules));
    RETURN_IF_ERROR(ReplaceFile(mark, ""));
  }
  if (client) out_ << "==> Created the agents' tokens\n";
  return absl::OkStatus();
}

// Steps ---------------------------------------------------------------------------------------

absl::Status Setup::GiveToAgent(const std::string& path) const {
  struct stat owner {};
  if (geteuid() != 0) return absl::OkStatus();
  if (stat(agent_.data_dir.c_str(), &owner) != 0) {
    // Of an agent that does not run: the user of the package.
    const passwd* const user = agent_.name.empty() ? getpwnam("pharos") : nullptr;
    if (user == nullptr) return absl::OkStatus();
    owner.st_uid = user->pw_uid;
    owner.st_gid = user->pw_gid;
  }
  if (lchown(path.c_str(), owner.st_uid, owner.st_gid) == 0) return absl::OkStatus();
  return absl::InternalError(absl::StrCat(path, ": ", std::strerror(errno)));
}

absl::Status Setup::WaitUntilBack(int step) {
  const MonotonicTime until = MonotonicTime::Now() + kBackWithin;
  std::string why;
  while (MonotonicTime::Now() < until) {
    absl::SleepFor(kPollInterval);
    const absl::Status looked = LookAtAgent();
    if (!looked.ok()) {
      why = std::string(looked.message());
      continue;
    }
    if (agent_.step != step || (step == kSecureSteps && secrets_->tls && !agent_.verifies_names)) {
      why = absl::StrFormat("the agent does not load %s (check its -config-dir)", config_);
      continue;
    }
    const absl::Status found = LookAtCluster();
    if (found.ok() && others_know_) return absl::OkStatus();
    why = found.ok() ? "the node's new metadata has not reached the catalog"
                     : std::string(found.message());
  }
  return absl::UnavailableError(absl::StrFormat("the agent restarted but is not ready after %s: %s",
                                                absl::FormatDuration(kBackWithin), why));
}

absl::Status Setup::TakeStep(int step) {
  if (step == kSecureSteps && secrets_->acl() &&
      !Client(secrets_->agent_token).Get("acl/token/self").ok()) {
    return absl::FailedPreconditionError(
        "this node's tokens have not been created yet; run `pharos setup secure -yes` on the "
        "machine where you started");
  }
  const bool servers_are_older =
      agent_.self.value("/Stats/catalog/servers_acl_policy"_json_pointer, "") == "unknown";
  if (servers_are_older && secrets_->acl() &&
      agent_.self.value("/DebugConfig/CatalogReplica"_json_pointer, "") == "on-demand") {
    return absl::FailedPreconditionError(
        "this is an on-demand agent, and its servers are too old to send it tokens; upgrade them "
        "first");
  }
  return RestartWith(SecureSettings(*secrets_, folder_, step), step);
}

absl::Status Setup::WriteSettings(const std::string& settings) const {
  RETURN_IF_ERROR(GiveToAgent(folder_));
  for (const char* file : kFilesOfNode) {
    const std::string path = folder_ + "/" + file;
    if (chmod(path.c_str(), S_IRUSR | S_IWUSR) != 0) {
      return absl::NotFoundError(absl::StrCat(path, ": ", std::strerror(errno)));
    }
    RETURN_IF_ERROR(GiveToAgent(path));
  }
  const std::string path = config_ + "/secure.json";
  RETURN_IF_ERROR(ReplaceFile(path, settings));
  RETURN_IF_ERROR(GiveToAgent(path));
  out_ << "==> Wrote " << path << "\n";
  return absl::OkStatus();
}

absl::Status Setup::RestartWith(const std::string& settings, int step) {
  const std::string path = config_ + "/secure.json";
  const absl::StatusOr<std::string> before = ReadFile(path, kSecureFileBytesMax);
  RETURN_IF_ERROR(WriteSettings(settings));
  out_ << "==> Restarting the agent; DNS queries are queued until it is back\n" << std::flush;
  const QueryPairs restart = {{"restart", "1"}};
  absl::Status restarted = Client().Put("agent/reload", restart);
  if (!restarted.ok() && agent_.step > 0 && secrets_->acl())
    restarted = Client(secrets_->recovery_token).Put("agent/reload", restart);
  if (!restarted.ok()) {
    // It goes on as it was, and so does the file.
    RETURN_IF_ERROR(before.ok() ? ReplaceFile(path, *before) : RemoveFile(path));
    if (before.ok()) RETURN_IF_ERROR(GiveToAgent(path));
    return restarted;
  }
  return WaitUntilBack(step);
}

absl::StatusOr<int> Setup::JoinLate(bool yes, bool agent_runs) {
  if (!yes) {
    out_ << "The cluster was secured before this node was added.\n"
            "Nothing was changed. Run `pharos setup secure -yes` to apply all settings at once.\n";
    return kExitOk;
  }
  const std::string settings = SecureSettings(*secrets_, folder_, kSecureSteps);
  if (!agent_runs) {
    RETURN_IF_ERROR(WriteSettings(settings));
    out_ << "No agent is responding on this machine. Start it, then run this command again to "
            "verify:\n"
            "  systemctl start pharos\n";
    return kExitOk;
  }
  RETURN_IF_ERROR(RestartWith(settings, kSecureSteps));
  out_ << "==> This node has joined\n\n";
  return Conclude();
}

absl::Status Setup::CheckServerNames() const {
  ASSIGN_OR_RETURN(const json members, GetAsAgent("agent/members"));
  std::vector<ProbedServer> servers = LivingServersOf(members);
  if (self().server) {
    for (ProbedServer& far :
         LivingServersOf(GetAsAgent("agent/members", {{"wan", "1"}}).value_or(json::array()))) {
      if (far.datacenter != agent_.datacenter) servers.push_back(std::move(far));
    }
  }
  const TlsSettings files = {.ca_file = folder_ + "/ca.pem",
                             .cert_file = folder_ + "/agent.pem",
                             .key_file = folder_ + "/agent-key.pem"};
  return ProbeServerNames(servers, files, agent_.domain);
}

absl::Status Setup::TurnOnServerNames(bool yes) {
  if (!yes) {
    out_ << "This agent accepts any certificate from the CA as a server certificate.\n"
            "Nothing was changed. Run `pharos setup secure -yes` to enable "
            "verify_server_hostname.\n";
    return absl::OkStatus();
  }
  if (!agent_.self.contains("/DebugConfig/VerifyServerHostname"_json_pointer)) {
    return absl::FailedPreconditionError(
        "the running agent is too old for verify_server_hostname; restart it first: pharos reload "
        "-restart");
  }
  SecuredNode before_last = self();
  before_last.step = 1;
  if (const std::string waits = WaitsFor(nodes_, before_last); !waits.empty()) {
    return absl::FailedPreconditionError("this node is waiting for " + waits);
  }
  RETURN_IF_ERROR(CheckServerNames());
  const std::string path = config_ + "/secure.json";
  ASSIGN_OR_RETURN(const std::string before, ReadFile(path, kSecureFileBytesMax));
  const absl::StatusOr<std::string> settings = WithServerNames(before);
  if (!settings.ok())
    return absl::DataLossError(absl::StrCat(path, ": ", settings.status().message()));
  RETURN_IF_ERROR(RestartWith(*settings, kSecureSteps));
  out_ << "==> Enabled verify_server_hostname on this node\n\n";
  return absl::OkStatus();
}

// One run -------------------------------------------------------------------------------------

absl::StatusOr<int> Setup::Conclude() {
  const bool begun =
      std::ranges::any_of(nodes_, [](const SecuredNode& node) { return node.step > 0; });
  const bool has_all = !begun && agent_.acl && agent_.tls && agent_.gossip;
  const bool done = std::ranges::all_of(
      nodes_, [](const SecuredNode& node) { return node.step >= kSecureSteps; });
  std::vector<std::string> without_names;
  for (const SecuredNode& node : nodes_) {
    if (done && secrets_ && secrets_->tls && node.alive && !node.verifies_names)
      without_names.push_back(node.name);
  }
  const std::string next = done ? absl::StrJoin(without_names, ", ") : WhoIsNext(nodes_);
  if (!has_all && !next.empty()) out_ << "Next: `pharos setup secure -yes` on " << next << ".\n";
  if (!has_all && (!done || !next.empty())) return kExitOk;
  // A client may have heard of the servers' last step only just now.
  RETURN_IF_ERROR(LookAtAgent());
  ASSIGN_OR_RETURN(const json members, GetAsAgent("agent/members"));
  const std::vector<Finding> open = FindOpenings(options_, agent_.self, members);
  if (open.empty()) {
    if (has_all) out_ << "This cluster already uses access control, TLS and gossip encryption.\n";
    out_ << "==> Verified: writes need a token, and connections to servers need a certificate\n"
            "The cluster is secure. Registering a service requires a token:\n"
            "  pharos acl token create -token-file MANAGEMENT_TOKEN_FILE -service-identity NAME\n";
    return kExitOk;
  }
  out_ << "NOT SECURE. This command does not override your own settings. Fix the following:\n";
  for (const Finding& finding : open)
    out_ << FormatProse({{"  *", absl::StrCat(finding.what, ". ", finding.means)}});
  return kExitError;
}

absl::Status Setup::CheckCanBegin() const {
  if (!self().server)
    return absl::FailedPreconditionError(
        "this agent is not a server; run the first step on a server");
  ASSIGN_OR_RETURN(const json datacenters, GetAsAgent("catalog/datacenters"));
  if (datacenters.size() <= 1) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrFormat(
      "this cluster has several datacenters (%s), and securing one would cut it off from the "
      "others. Nothing was changed; see \"Several datacenters\" in docs/guides/security.md",
      datacenters.dump()));
}

absl::StatusOr<int> Setup::Add(const std::string& name, bool server, bool yes) {
  RETURN_IF_ERROR(CheckCertificateName(name));
  if (!is_first_machine()) {
    return absl::FailedPreconditionError(absl::StrFormat(
        "%s contains no CA; expected the -state-dir of the machine where you started", state_));
  }
  RETURN_IF_ERROR(ReadOwnSecrets());
  RETURN_IF_ERROR(LookAtAgent());
  RETURN_IF_ERROR(LookAtCluster());
  if (!IsClosed(nodes_)) {
    return absl::FailedPreconditionError(
        "no server has completed the last step yet; join the machine as usual, then run this "
        "command without -add");
  }
  const auto known = std::ranges::find_if(
      nodes_, [&name](const SecuredNode& node) { return absl::EqualsIgnoreCase(node.name, name); });
  if (known != nodes_.end() && known->alive && known->step > 0) {
    return absl::AlreadyExistsError(absl::StrFormat("%s is already in the cluster", known->name));
  }
  if (!yes) {
    out_ << "Would create " << NodeFolder(name) << ".\nNothing was changed. Add -yes to proceed.\n";
    return kExitOk;
  }
  if (known != nodes_.end()) nodes_.erase(known);
  nodes_.push_back({.name = name, .address = {}, .server = server, .alive = true});
  RETURN_IF_ERROR(MakeFolders());
  RETURN_IF_ERROR(MakeTokens());
  SayWhereFoldersGo({nodes_.back()});
  out_ << "Next: `pharos setup secure -yes` on " << name << ".\n";
  return kExitOk;
}

absl::StatusOr<int> Setup::Run(bool yes) {
  RETURN_IF_ERROR(ReadOwnSecrets());
  const absl::Status looked = LookAtAgent();
  if (secrets_ && secrets_->late && agent_.step < kSecureSteps) {
    if (looked.ok()) return JoinLate(yes, true);
    if (absl::IsUnavailable(looked) && !Exists(config_ + "/secure.json"))
      return JoinLate(yes, false);
  }
  RETURN_IF_ERROR(looked);
  RETURN_IF_ERROR(LookAtCluster());
  ShowCluster();
  RETURN_IF_ERROR(Advance(yes));
  return Conclude();
}

absl::Status Setup::Advance(bool yes) {
  const bool begun = std::any_of(nodes_.begin(), nodes_.end(),
                                 [](const SecuredNode& node) { return node.step > 0; });
  if (!begun && agent_.acl && agent_.tls && agent_.gossip) return absl::OkStatus();
  const bool first = is_first_machine() || (!begun && !secrets_);
  if (!first && !secrets_) {
    return absl::FailedPreconditionError(
        absl::StrFormat("%s is missing; copy it from the machine where you started (source: %s)",
                        folder_, NodeFolder(agent_.name)));
  }
  if (first && !begun) RETURN_IF_ERROR(CheckCanBegin());
  const int step = agent_.step + 1;
  const std::string waits = step > kSecureSteps ? "" : WaitsFor(nodes_, self());
  if (!yes) {
    if (first && !is_first_machine()) {
      out_ << "Would create a CA, and certificates and tokens for each node, in " << state_
           << ".\n";
    }
    if (step <= kSecureSteps && waits.empty()) {
      out_ << absl::StrFormat(
          "Step %d would configure this agent to %s.\n"
          "Nothing was changed. Run `pharos setup secure -yes` to apply it.\n",
          step, kStepNames[step]);
    }
  } else {
    if (geteuid() != 0 && !Exists(config_)) {
      return absl::NotFoundError(config_ + " is missing; expected the agent's -config-dir");
    }
    if (first) RETURN_IF_ERROR(MakeFolders());
    const bool servers_know =
        std::all_of(nodes_.begin(), nodes_.end(),
                    [](const SecuredNode& node) { return !node.server || node.step > 0; });
    if (first && servers_know) RETURN_IF_ERROR(MakeTokens());
    if (step <= kSecureSteps && waits.empty()) {
      RETURN_IF_ERROR(TakeStep(step));
      out_ << absl::StrFormat("==> Completed step %d of %d on this node\n\n", step, kSecureSteps);
      RETURN_IF_ERROR(LookAtCluster());
    }
    if (first && (!begun || IsClosed(nodes_))) SayWhereFoldersGo(nodes_);
  }
  if (step <= kSecureSteps && !waits.empty()) out_ << "This node is waiting for " << waits << ".\n";
  const bool lacks_names =
      step > kSecureSteps && secrets_ && secrets_->tls && !agent_.verifies_names;
  return lacks_names ? TurnOnServerNames(yes) : absl::OkStatus();
}

}  // namespace

int RunSetupSecure(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos setup secure [options]\n\n"
      "  Enables access control, TLS and gossip encryption on a running cluster without\n"
      "  interrupting DNS. Run it on a server first, then on each machine it names\n"
      "  until it reports completion. You can stop and resume at any time.\n"
      "  Without -yes, it only shows the next step.",
      {{"add", "node",
        "Create the directory and tokens for a node that will join the secured cluster. Run this "
        "on the machine where you started."},
       {"server", "", "With -add, the new node is a server."},
       {"config-dir", "path", "The agent's configuration directory. Default: /etc/pharos.d."},
       {"state-dir", "path",
        "Where the first machine stores the CA, the management token and the node directories. "
        "Default: /var/lib/pharos-setup/secure."},
       {"yes", "", "Apply the next step on this machine."}},
      "FAILED", arguments, streams,
      [](const ApiClient&, const ParsedFlags& parsed, std::ostream& out) -> absl::StatusOr<int> {
        ASSIGN_OR_RETURN(ApiOptions options, ReadApiOptions(parsed, ReadProcessEnvironment));
        Setup setup(std::move(options), parsed, out);
        if (parsed.Last("add").empty()) return setup.Run(parsed.Has("yes"));
        return setup.Add(std::string(parsed.Last("add")), parsed.Has("server"), parsed.Has("yes"));
      });
}

}  // namespace pharos::agent
