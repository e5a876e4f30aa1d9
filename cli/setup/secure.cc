// `pharos setup secure`: access control, TLS and encrypted gossip for a running cluster, one step
// of one agent at a time. Each agent says in its node's metadata how far it is, so whoever runs
// this, wherever and whenever, sees what is next.

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/files/file.h"
#include "base/status_macros.h"
#include "base/times.h"
#include "cli/client/api_command.h"
#include "cli/doctor/security_probes.h"
#include "cli/setup/secure_files.h"
#include "cli/setup/secure_state.h"
#include "cli/setup/secure_steps.h"
#include "cli/setup/secure_view.h"
#include "net/tls/certificate_authority.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr absl::Duration kBackWithin = absl::Seconds(60);
constexpr absl::Duration kPollInterval = absl::Milliseconds(100);
constexpr char kStateFolder[] = "/var/lib/pharos-setup/secure";
constexpr char kConfigFolder[] = "/etc/pharos.d";
constexpr const char* kStepNames[] = {
    "", "accept TLS, tokens and encrypted gossip without requiring them",
    "use TLS and encrypt gossip", "require TLS, certificates and tokens"};

class Setup {
 public:
  Setup(ApiOptions options, const ParsedFlags& parsed, std::ostream& out)
      : config_(parsed.Last("config-dir", kConfigFolder)),
        view_{.options = std::move(options), .folder = config_ + "/secure"},
        state_({.directory = std::string(parsed.Last("state-dir", kStateFolder)),
                .ca_file = std::string(parsed.Last("ca")),
                .key_file = std::string(parsed.Last("key"))},
               view_, out),
        out_(out) {}

  absl::StatusOr<int> Run(bool yes);
  // Makes the folder and the tokens of a machine that is to join a secure cluster.
  absl::StatusOr<int> Add(SecuredNode node, bool yes);

 private:
  void ShowCluster() const;
  absl::Status CheckCanBegin() const;
  absl::Status Advance(bool yes);
  // Says whose turn it is, or tries whether the cluster is secure.
  absl::StatusOr<int> Conclude();

  absl::Status TakeStep(int step);
  absl::StatusOr<int> JoinLate(bool yes, bool agent_runs);
  absl::Status WriteSettings(int step) const;
  absl::Status RestartAt(int step);
  absl::Status GiveToAgent(const std::string& path) const;
  absl::Status WaitUntilBack(int step);

  const std::string config_;
  SecureView view_;
  SecureState state_;
  std::ostream& out_;
};

void Setup::ShowCluster() const {
  std::vector<std::vector<std::string>> rows = {{"Node", "Type", "Step"}};
  for (const SecuredNode& node : view_.nodes) {
    rows.push_back({node.label(), node.server ? "server" : "client",
                    absl::StrFormat("%d of %d%s", node.step, kSecureSteps,
                                    node.alive ? "" : ", unreachable")});
  }
  out_ << FormatTable(rows) << "\n";
}

absl::Status Setup::GiveToAgent(const std::string& path) const {
  struct stat owner {};
  if (geteuid() != 0) return absl::OkStatus();
  if (stat(view_.agent.data_dir.c_str(), &owner) != 0) {
    // Of an agent that does not run: the user of the package.
    const passwd* const user = view_.agent.name.empty() ? getpwnam("pharos") : nullptr;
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
    const absl::Status looked = view_.LookAtAgent();
    if (!looked.ok()) {
      why = std::string(looked.message());
      continue;
    }
    if (view_.agent.step != step) {
      why = absl::StrFormat("the agent does not load %s (check its -config-dir)", config_);
      continue;
    }
    if (view_.secrets->acl() && !view_.secrets->datacenters.empty() &&
        view_.agent.primary_datacenter != view_.secrets->datacenters[0]) {
      return absl::FailedPreconditionError(
          absl::StrFormat("this agent's primary_datacenter is %s; expected %s. Remove it from the "
                          "other configuration files, and restart the agent",
                          view_.agent.primary_datacenter, view_.secrets->datacenters[0]));
    }
    const absl::Status found = view_.LookAtCluster();
    if (found.ok() && view_.others_know) return absl::OkStatus();
    why = found.ok() ? "the node's new metadata has not reached the catalog"
                     : std::string(found.message());
  }
  return absl::UnavailableError(absl::StrFormat("the agent restarted but is not ready after %s: %s",
                                                absl::FormatDuration(kBackWithin), why));
}

absl::Status Setup::TakeStep(int step) {
  if (step == kSecureSteps && view_.secrets->acl() &&
      !view_.Client(view_.secrets->agent_token).Get("acl/token/self").ok()) {
    return absl::FailedPreconditionError(
        "this node's tokens have not been created yet; run `pharos setup secure -yes` on the "
        "machine where you started");
  }
  return RestartAt(step);
}

absl::Status Setup::WriteSettings(int step) const {
  RETURN_IF_ERROR(GiveToAgent(view_.folder));
  for (const char* file : kFilesOfNode) {
    const std::string path = view_.folder + "/" + file;
    if (!view_.secrets->tls && !Exists(path)) continue;
    if (chmod(path.c_str(), S_IRUSR | S_IWUSR) != 0) {
      return absl::NotFoundError(absl::StrCat(path, ": ", std::strerror(errno)));
    }
    RETURN_IF_ERROR(GiveToAgent(path));
  }
  const std::string path = config_ + "/secure.json";
  RETURN_IF_ERROR(ReplaceFile(path, SecureSettings(*view_.secrets, view_.folder, step)));
  RETURN_IF_ERROR(GiveToAgent(path));
  out_ << "==> Wrote " << path << "\n";
  return absl::OkStatus();
}

absl::Status Setup::RestartAt(int step) {
  const std::string path = config_ + "/secure.json";
  const absl::StatusOr<std::string> before = ReadFile(path, kSecureFileBytesMax);
  RETURN_IF_ERROR(WriteSettings(step));
  out_ << "==> Restarting the agent; no DNS query is lost\n" << std::flush;
  const QueryPairs restart = {{"restart", "1"}};
  absl::Status restarted = view_.Client().Put("agent/reload", restart);
  if (!restarted.ok() && view_.agent.step > 0 && view_.secrets->acl())
    restarted = view_.Client(view_.secrets->recovery_token).Put("agent/reload", restart);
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
  if (!agent_runs) {
    RETURN_IF_ERROR(WriteSettings(kSecureSteps));
    out_ << "No agent is responding on this machine. Start it, then run this command again to "
            "verify:\n"
            "  systemctl start pharos\n";
    return kExitOk;
  }
  RETURN_IF_ERROR(RestartAt(kSecureSteps));
  out_ << "==> This node has joined\n\n";
  return Conclude();
}

// One run -------------------------------------------------------------------------------------

absl::StatusOr<int> Setup::Conclude() {
  const bool begun =
      std::ranges::any_of(view_.nodes, [](const SecuredNode& node) { return node.step > 0; });
  const bool has_all = !begun && view_.agent.acl && view_.agent.tls && view_.agent.gossip;
  const bool done = std::ranges::all_of(
      view_.nodes, [](const SecuredNode& node) { return node.step >= kSecureSteps; });
  const std::string next = WhoIsNext(view_.nodes);
  if (!has_all && !next.empty()) out_ << "Next: `pharos setup secure -yes` on " << next << ".\n";
  if (!has_all && !done) return kExitOk;
  // A client may have heard of the servers' last step only just now.
  RETURN_IF_ERROR(view_.LookAtAgent());
  ASSIGN_OR_RETURN(const json members, view_.GetAsAgent("agent/members"));
  const std::vector<Finding> open = FindOpenings(view_.options, view_.agent.self, members);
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
  if (!view_.self().server)
    return absl::FailedPreconditionError(
        "this agent is not a server; run the first step on a server");
  if (view_.other_datacenters.empty() || view_.agent.acl) return absl::OkStatus();
  if (view_.agent.primary_datacenter != view_.agent.datacenter) {
    return absl::FailedPreconditionError(
        absl::StrFormat("this server is in %s; run the first step in the primary datacenter, %s",
                        view_.agent.datacenter, view_.agent.primary_datacenter));
  }
  for (const std::string& other : view_.other_datacenters) {
    absl::Status asked = view_.Client().Get("acl/policies", {{"dc", other}}).status();
    if (absl::IsUnauthenticated(asked)) continue;  // "ACL support disabled"
    if (!asked.ok() && !absl::IsPermissionDenied(asked)) return asked;
    return absl::FailedPreconditionError(absl::StrFormat(
        "%s has ACLs of its own, which replication from %s would delete. Nothing was changed; see "
        "\"Several datacenters\" in docs/guides/security.md",
        other, view_.agent.datacenter));
  }
  return absl::OkStatus();
}

absl::StatusOr<int> Setup::Add(SecuredNode node, bool yes) {
  RETURN_IF_ERROR(CheckCertificateName(node.name));
  if (!state_.exists()) {
    return absl::FailedPreconditionError(absl::StrFormat(
        "%s was not made by this command; expected the -state-dir of the machine where you "
        "started. A cluster that was secured entirely by hand also gets its machines by hand",
        state_.directory()));
  }
  RETURN_IF_ERROR(view_.ReadOwnSecrets());
  RETURN_IF_ERROR(view_.LookAtAgent());
  if (node.datacenter == view_.agent.datacenter) node.datacenter.clear();
  // An outage of any other datacenter does not matter.
  RETURN_IF_ERROR(view_.LookAt(node.datacenter.empty() ? std::vector<std::string>()
                                                       : std::vector{node.datacenter}));
  if (!IsClosed(view_.nodes)) {
    return absl::FailedPreconditionError(
        "no server has completed the last step yet; join the machine as usual, then run this "
        "command without -add");
  }
  const auto known = std::ranges::find_if(view_.nodes, [&node](const SecuredNode& other) {
    return absl::EqualsIgnoreCase(other.label(), node.label());
  });
  if (known != view_.nodes.end() && known->alive && known->step > 0) {
    return absl::AlreadyExistsError(
        absl::StrFormat("%s is already in the cluster", known->label()));
  }
  if (!yes) {
    out_ << "Would create " << state_.NodeFolder(node)
         << ".\nNothing was changed. Add -yes to proceed.\n";
    return kExitOk;
  }
  RETURN_IF_ERROR(state_.Add(node));
  state_.SayWhereFoldersGo({node});
  out_ << "Next: `pharos setup secure -yes` on " << node.label() << ".\n";
  return kExitOk;
}

absl::StatusOr<int> Setup::Run(bool yes) {
  RETURN_IF_ERROR(view_.ReadOwnSecrets());
  const absl::Status looked = view_.LookAtAgent();
  if (view_.secrets && view_.secrets->late && view_.agent.step < kSecureSteps) {
    if (looked.ok()) return JoinLate(yes, true);
    if (absl::IsUnavailable(looked) && !Exists(config_ + "/secure.json"))
      return JoinLate(yes, false);
  }
  RETURN_IF_ERROR(looked);
  RETURN_IF_ERROR(view_.LookAtCluster());
  ShowCluster();
  RETURN_IF_ERROR(Advance(yes));
  return Conclude();
}

absl::Status Setup::Advance(bool yes) {
  const bool begun = std::any_of(view_.nodes.begin(), view_.nodes.end(),
                                 [](const SecuredNode& node) { return node.step > 0; });
  if (!begun && view_.agent.acl && view_.agent.tls && view_.agent.gossip) return absl::OkStatus();
  const bool first = state_.exists() || (!begun && !view_.secrets);
  if (!first && !view_.secrets) {
    return absl::FailedPreconditionError(
        absl::StrFormat("%s is missing; copy it from the machine where you started (source: %s)",
                        view_.folder, state_.NodeFolder(view_.self())));
  }
  if (first && !begun) RETURN_IF_ERROR(CheckCanBegin());
  const int step = view_.agent.step + 1;
  std::string waits = step > kSecureSteps ? "" : WaitsFor(view_.nodes, view_.self());
  if (!yes) {
    if (first && !state_.exists()) {
      out_ << "Would create a CA, and certificates and tokens for each node, in "
           << state_.directory() << ".\n";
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
    if (first) RETURN_IF_ERROR(state_.MakeFolders());
    const bool servers_know =
        std::all_of(view_.nodes.begin(), view_.nodes.end(),
                    [](const SecuredNode& node) { return !node.server || node.step > 0; });
    if (first && servers_know) RETURN_IF_ERROR(state_.MakeTokens());
    if (step < kSecureSteps && waits.empty() && NeedsTokens(*view_.secrets, step) &&
        !view_.Client(view_.secrets->default_token).Get("acl/token/self").ok()) {
      waits = "its tokens: run `pharos setup secure -yes` on the machine where you started";
    }
    if (step <= kSecureSteps && waits.empty()) {
      RETURN_IF_ERROR(TakeStep(step));
      out_ << absl::StrFormat("==> Completed step %d of %d on this node\n\n", step, kSecureSteps);
      RETURN_IF_ERROR(view_.LookAtCluster());
    }
    if (first && (!begun || IsClosed(view_.nodes))) state_.SayWhereFoldersGo(view_.nodes);
  }
  if (step <= kSecureSteps && !waits.empty()) out_ << "This node is waiting for " << waits << ".\n";
  return absl::OkStatus();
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
       {"dc", "name", "With -add, the new node's datacenter. Default: this agent's."},
       {"ca", "file", "With -add, the CA certificate, if the cluster's CA is not in -state-dir."},
       {"key", "file", "With -ca, its private key."},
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
        return setup.Add({.name = std::string(parsed.Last("add")),
                          .address = {},
                          .server = parsed.Has("server"),
                          .alive = true,
                          .datacenter = absl::AsciiStrToLower(std::string(parsed.Last("dc")))},
                         parsed.Has("yes"));
      });
}

}  // namespace pharos::agent
