// `pharos setup secure`: access control, TLS and encrypted gossip for a running cluster, one step
// of one agent at a time. Each agent says in its node's metadata how far it is, so whoever runs
// this, wherever and whenever, sees what is next.

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>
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
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "agent/cli/api_command.h"
#include "agent/cli/certificate_authority.h"
#include "agent/cli/node_commands.h"
#include "agent/cli/secure_steps.h"
#include "base/file.h"
#include "base/octets.h"
#include "base/random.h"
#include "base/status_macros.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr size_t kFileOctetsMax = size_t{1} << 20;
constexpr absl::Duration kBackWithin = absl::Seconds(60);
constexpr absl::Duration kAskEvery = absl::Milliseconds(100);
constexpr char kStateFolder[] = "/var/lib/pharos-setup/secure";
constexpr char kConfigFolder[] = "/etc/pharos.d";
constexpr const char* kFilesOfNode[] = {"ca.pem", "agent.pem", "agent-key.pem", "secure.json"};
constexpr const char* kStepNames[] = {
    "", "understand TLS, tokens and encrypted gossip, and ask for nothing yet",
    "speak TLS and encrypt the gossip",
    "refuse who speaks without TLS, has no certificate, or brings no token"};

bool Exists(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::exists(path, ignored);
}

// What the agent says of itself.
struct OwnAgent {
  std::string name, datacenter, domain, data_dir;
  bool acl = false, tls = false, gossip = false;  // On already.
  int step = 0;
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
  void ShowCluster() const;

  // Of the machine where it begins.
  absl::Status MakeFolders();
  absl::Status MakeFolder(const CertificateAndKey& authority, const SecuredNode& node);
  absl::Status MakeTokens();
  absl::StatusOr<std::string> MakeFirstToken();
  absl::Status MakeToken(const ApiClient& client, const std::string& secret,
                         const std::string& description, const std::string& policy,
                         const std::string& rules);
  void SayWhereFoldersGo() const;

  absl::Status TakeStep(int step);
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

absl::StatusOr<json> GetJson(const ApiClient& client, const std::string& path,
                             const QueryPairs& query = {}) {
  ASSIGN_OR_RETURN(const ApiReply reply, client.Get(path, query));
  json answer = json::parse(reply.body, nullptr, false);
  if (answer.is_discarded()) return absl::InternalError(path + ": the agent's answer is no JSON");
  return answer;
}

absl::Status PutJson(const ApiClient& client, const std::string& path, const json& body) {
  return client.Put(path, {}, body.dump());
}

absl::Status Setup::ReadOwnSecrets() {
  secrets_.reset();
  const std::string path = folder_ + "/secure.json";
  if (!Exists(path)) return absl::OkStatus();
  ASSIGN_OR_RETURN(const std::string text, ReadFile(path, kFileOctetsMax));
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
  absl::StatusOr<json> self = GetJson(Client(token), "agent/self");
  // Before the first step nobody knows it.
  if (!self.ok() && !token.empty()) self = GetJson(Client(), "agent/self");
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
      .step = StepOf(config.value("NodeMeta", json::object()))};
  if (secrets_ && secrets_->node != agent_.name) {
    return absl::FailedPreconditionError(
        absl::StrFormat("%s is the folder of %s, and this is %s; expected that of this node",
                        folder_, secrets_->node, agent_.name));
  }
  return absl::OkStatus();
}

absl::Status Setup::LookAtCluster() {
  // In the last step a question needs a token that may see all nodes.
  const ApiClient client =
      Client(secrets_ && agent_.step >= kSecureSteps ? secrets_->agent_token : "");
  ASSIGN_OR_RETURN(const json members, GetJson(client, "agent/members"));
  // As new as the leader has it: who runs this next must see what was done just now.
  ASSIGN_OR_RETURN(const json entries, GetJson(client, "catalog/nodes", {{"consistent", "1"}}));
  constexpr int kAlive = 1, kLeft = 3;
  nodes_.clear();
  for (const json& member : members) {
    const int status = member.value("Status", 0);
    if (status == kLeft) continue;
    const json tags = member.value("Tags", json::object());
    SecuredNode node = {.name = member.value("Name", ""),
                        .address = member.value("Addr", ""),
                        .server = tags.value("role", "") == "consul",
                        .alive = status == kAlive,
                        .step = 0};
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
                                    node.alive ? "" : ", not reached")});
  }
  out_ << FormatTable(rows) << "\n";
}

// Folders of the nodes ------------------------------------------------------------------------

absl::Status Setup::MakeFolder(const CertificateAndKey& authority, const SecuredNode& node) {
  const std::string folder = NodeFolder(node.name);
  // Written last: with it the folder is whole.
  if (Exists(folder + "/secure.json")) return absl::OkStatus();
  RETURN_IF_ERROR(CheckCertificateName(node.name));
  RETURN_IF_ERROR(CreateDirectories(folder));
  ASSIGN_OR_RETURN(const std::string key, ReadFile(state_ + "/gossip-key", kFileOctetsMax));
  // What was on before the first step stays as it is.
  NodeSecrets secrets;
  secrets.node = node.name;
  secrets.gossip_key = key;
  secrets.tls = secrets_ ? secrets_->tls : !agent_.tls;
  if (secrets_ ? secrets_->acl() : !agent_.acl) {
    secrets.agent_token = NewUuid();
    secrets.default_token = NewUuid();
    secrets.recovery_token = NewUuid();
  }
  CertificateOptions options;
  // Consul's agents know a server by this name.
  options.common_name =
      absl::StrCat(node.server ? "server." : "client.", agent_.datacenter, ".", agent_.domain);
  options.days = AuthorityOptions().days;
  options.dns_names = {options.common_name, absl::StrCat(node.name, ".", options.common_name),
                       "localhost"};
  options.ip_addresses = {"127.0.0.1"};
  if (node.address != "127.0.0.1") options.ip_addresses.push_back(node.address);
  ASSIGN_OR_RETURN(const CertificateAndKey pem, CreateCertificate(authority, options));
  RETURN_IF_ERROR(ReplaceFile(folder + "/ca.pem", authority.certificate));
  RETURN_IF_ERROR(ReplaceFile(folder + "/agent.pem", pem.certificate));
  RETURN_IF_ERROR(ReplaceFile(folder + "/agent-key.pem", pem.key));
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
  CertificateAndKey authority;
  if (is_first_machine()) {
    ASSIGN_OR_RETURN(authority.certificate, ReadFile(state_ + "/ca.pem", kFileOctetsMax));
    ASSIGN_OR_RETURN(authority.key, ReadFile(state_ + "/ca-key.pem", kFileOctetsMax));
  } else {
    AuthorityOptions options;
    options.common_name = absl::StrFormat("Pharos Agent CA %x", SecureRandomU64());
    ASSIGN_OR_RETURN(authority, CreateAuthority(options));
    RETURN_IF_ERROR(ReplaceFile(state_ + "/ca.pem", authority.certificate));
    RETURN_IF_ERROR(ReplaceFile(state_ + "/ca-key.pem", authority.key));
  }
  for (const SecuredNode& node : nodes_) RETURN_IF_ERROR(MakeFolder(authority, node));
  if (!secrets_) {
    RETURN_IF_ERROR(CreateDirectories(folder_));
    for (const char* file : kFilesOfNode) {
      ASSIGN_OR_RETURN(const std::string text,
                       ReadFile(NodeFolder(agent_.name) + "/" + file, kFileOctetsMax));
      RETURN_IF_ERROR(ReplaceFile(folder_ + "/" + file, text));
    }
  }
  return ReadOwnSecrets();
}

void Setup::SayWhereFoldersGo() const {
  out_ << "Each of the others needs its folder, which holds secrets:\n";
  for (const SecuredNode& node : nodes_) {
    if (node.name == agent_.name) continue;
    out_ << absl::StrFormat("  scp -rp %s root@%s:%s\n", NodeFolder(node.name), node.address,
                            folder_);
  }
  out_ << "\n";
}

// Tokens --------------------------------------------------------------------------------------

absl::StatusOr<std::string> Setup::MakeFirstToken() {
  const std::string path = state_ + "/management-token";
  // Kept before it exists, so that it cannot be lost.
  if (!Exists(path)) RETURN_IF_ERROR(ReplaceFile(path, NewUuid()));
  ASSIGN_OR_RETURN(std::string secret, ReadFile(path, kFileOctetsMax));
  if (Client(secret).Get("acl/token/self").ok()) return secret;
  RETURN_IF_ERROR(PutJson(Client(), "acl/bootstrap", {{"BootstrapSecret", secret}}));
  out_ << "==> The first token, which may do everything, is in " << path << "\n";
  return secret;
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
    if (!Exists(path)) continue;
    ASSIGN_OR_RETURN(const std::string text, ReadFile(path, kFileOctetsMax));
    ASSIGN_OR_RETURN(const NodeSecrets secrets, ReadNodeSecrets(text));
    if (!secrets.acl()) continue;
    if (!client) {
      ASSIGN_OR_RETURN(const std::string first, MakeFirstToken());
      client.emplace(Client(first));
    }
    RETURN_IF_ERROR(MakeToken(*client, secrets.default_token, "questions of " + node.name,
                              "questions", kReads));
    // Its own entry, and the services that its files register now.
    std::string rules =
        absl::StrFormat("node \"%s\" { policy = \"write\" }\n%s", node.name, kReads);
    ASSIGN_OR_RETURN(const json entry, GetJson(*client, "catalog/node/" + node.name));
    const json services = entry.value("Services", json::object());
    for (const auto& [id, service] : services.items()) {
      const std::string name = service.value("Service", "");
      if (name.empty() || name == "consul") continue;
      absl::StrAppendFormat(&rules, "service %s { policy = \"write\" }\n", json(name).dump());
    }
    RETURN_IF_ERROR(MakeToken(*client, secrets.agent_token, "agent of " + node.name,
                              "agent-" + absl::StrReplaceAll(node.name, {{".", "-"}}), rules));
  }
  if (client) out_ << "==> Every agent has its tokens\n";
  return absl::OkStatus();
}

// Steps ---------------------------------------------------------------------------------------

absl::Status Setup::GiveToAgent(const std::string& path) const {
  struct stat owner {};
  if (geteuid() != 0 || stat(agent_.data_dir.c_str(), &owner) != 0) return absl::OkStatus();
  if (lchown(path.c_str(), owner.st_uid, owner.st_gid) == 0) return absl::OkStatus();
  return absl::InternalError(absl::StrCat(path, ": ", std::strerror(errno)));
}

absl::Status Setup::WaitUntilBack(int step) {
  const absl::Time until = absl::Now() + kBackWithin;
  std::string why;
  while (absl::Now() < until) {
    absl::SleepFor(kAskEvery);
    const absl::Status looked = LookAtAgent();
    if (!looked.ok()) {
      why = std::string(looked.message());
      continue;
    }
    if (agent_.step != step) {
      why = absl::StrFormat("the agent does not read %s (its -config-dir)", config_);
      continue;
    }
    const absl::Status found = LookAtCluster();
    if (found.ok() && others_know_) return absl::OkStatus();
    why = found.ok() ? "the catalog does not have its new metadata" : std::string(found.message());
  }
  return absl::UnavailableError(absl::StrFormat("the agent was started anew, and %s later: %s",
                                                absl::FormatDuration(kBackWithin), why));
}

absl::Status Setup::TakeStep(int step) {
  if (step == kSecureSteps && secrets_->acl() &&
      !Client(secrets_->agent_token).Get("acl/token/self").ok()) {
    return absl::FailedPreconditionError(
        "the tokens of this node are not made yet: run `pharos setup secure -yes` on the machine "
        "where you began");
  }
  RETURN_IF_ERROR(GiveToAgent(folder_));
  for (const char* file : kFilesOfNode) {
    const std::string path = folder_ + "/" + file;
    if (chmod(path.c_str(), S_IRUSR | S_IWUSR) != 0) {
      return absl::NotFoundError(absl::StrCat(path, ": ", std::strerror(errno)));
    }
    RETURN_IF_ERROR(GiveToAgent(path));
  }
  const std::string path = config_ + "/secure.json";
  const absl::StatusOr<std::string> before = ReadFile(path, kFileOctetsMax);
  RETURN_IF_ERROR(ReplaceFile(path, SecureSettings(*secrets_, folder_, step)));
  RETURN_IF_ERROR(GiveToAgent(path));
  out_ << "==> Wrote " << path << "\n==> Restarting the agent; DNS questions wait\n" << std::flush;
  absl::Status restarted = Client().Put("agent/reload", {{"restart", "1"}});
  if (!restarted.ok()) {
    // It goes on as it was, and so does the file.
    RETURN_IF_ERROR(before.ok() ? ReplaceFile(path, *before) : RemoveFile(path));
    if (before.ok()) RETURN_IF_ERROR(GiveToAgent(path));
    return restarted;
  }
  return WaitUntilBack(step);
}

absl::StatusOr<int> Setup::Run(bool yes) {
  RETURN_IF_ERROR(ReadOwnSecrets());
  RETURN_IF_ERROR(LookAtAgent());
  RETURN_IF_ERROR(LookAtCluster());
  ShowCluster();
  const bool begun = std::any_of(nodes_.begin(), nodes_.end(),
                                 [](const SecuredNode& node) { return node.step > 0; });
  if (!begun && agent_.acl && agent_.tls && agent_.gossip) {
    out_ << "This cluster has access control, TLS and encrypted gossip already.\n";
    return kExitOk;
  }
  const bool first = is_first_machine() || (!begun && !secrets_);
  if (!first && !secrets_) {
    return absl::FailedPreconditionError(
        absl::StrFormat("%s is missing: copy it from the machine where you began (%s there)",
                        folder_, NodeFolder(agent_.name)));
  }
  if (first && !is_first_machine() && !self().server) {
    return absl::FailedPreconditionError("this agent is no server; expected to begin on one");
  }
  const int step = agent_.step + 1;
  const std::string waits = step > kSecureSteps ? "" : WaitsFor(nodes_, self());
  if (!yes) {
    if (first && !is_first_machine()) {
      out_ << "Would make a CA, and certificates and tokens for each node, in " << state_ << ".\n";
    }
    if (step <= kSecureSteps && waits.empty()) {
      out_ << absl::StrFormat(
          "Step %d here would let the agent %s.\nNothing was changed. `pharos setup secure -yes` "
          "does it.\n",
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
      out_ << absl::StrFormat("==> Step %d of %d is done here\n\n", step, kSecureSteps);
      RETURN_IF_ERROR(LookAtCluster());
    }
    if (first && !begun) SayWhereFoldersGo();
  }
  if (step <= kSecureSteps && !waits.empty()) out_ << "This node waits for " << waits << ".\n";
  const std::string next = WhoIsNext(nodes_);
  if (!next.empty()) {
    out_ << "Next: `pharos setup secure -yes` on " << next << ".\n";
  } else if (std::all_of(nodes_.begin(), nodes_.end(),
                         [](const SecuredNode& node) { return node.step >= kSecureSteps; })) {
    out_ << "The cluster is secure. Who registers a service needs a token for it now:\n"
            "  pharos acl token create -service-identity NAME\n";
  }
  return kExitOk;
}

}  // namespace

int RunSetupSecure(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos setup secure [options]\n\n  Turns a running cluster into one with access "
      "control, TLS and encrypted gossip, without a gap in DNS. Run it on a server first, then on "
      "every machine until it says that all is done; it can be left at any time. Shows what is "
      "next; with -yes does it.",
      {{"config-dir", "folder", "The agent's -config-dir; /etc/pharos.d unless given."},
       {"state-dir", "folder",
        "Where the first machine keeps the CA, the first token and the folders of the nodes; "
        "/var/lib/pharos-setup/secure unless given."},
       {"yes", "", "Take the next step of this machine."}},
      "FAILED", arguments, streams,
      [](const ApiClient&, const ParsedFlags& parsed, std::ostream& out) -> absl::StatusOr<int> {
        ASSIGN_OR_RETURN(ApiOptions options, ReadApiOptions(parsed, ReadProcessEnvironment));
        return Setup(std::move(options), parsed, out).Run(parsed.Has("yes"));
      });
}

}  // namespace pharos::agent
