// `pharos takeover`: moves this node from Consul to Pharos, or back.

#include <fcntl.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/files/file.h"
#include "base/sockets/socket.h"
#include "base/status_macros.h"
#include "base/text/go_duration.h"
#include "cli/client/api_command.h"
#include "cli/client/child_command.h"
#include "cli/import/source_options.h"
#include "cli/takeover/agent_process.h"
#include "cli/takeover/agent_switch.h"
#include "cli/takeover/config_dir.h"
#include "cli/takeover/move.h"
#include "cli/takeover/moved_journal.h"
#include "cli/takeover/next_boot.h"
#include "cli/takeover/preflight.h"

namespace pharos::agent {
namespace {

std::string AbsolutePath(std::string_view path) {
  std::error_code error;
  std::string text = std::filesystem::absolute(path, error).lexically_normal();
  if (text.size() > 1 && text.ends_with('/')) text.pop_back();
  return text;
}

// The work is done by a child of the command. From this call on, it goes on if the command is
// killed or loses its terminal, as a node without an agent would soon leave DNS.
absl::Status Detach(pid_t command) {
  if (getppid() != command) return absl::CancelledError("interrupted; nothing was changed");
  setsid();
  signal(SIGPIPE, SIG_IGN);
  return absl::OkStatus();
}

// Creates the directory if it is missing, and holds off other moves that use it.
absl::StatusOr<Socket> LockConfigDir(const TakeoverContext& context) {
  const std::string& path = context.config_dir;
  std::error_code error;
  std::filesystem::create_directories(path, error);
  Socket folder(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (folder.fd() < 0) return FileError("open", path, error ? error.value() : errno);
  if (flock(folder.fd(), LOCK_EX | LOCK_NB) == 0) return folder;
  context.Say("Waiting for another move to finish.");
  if (flock(folder.fd(), LOCK_EX) != 0) return FileError("lock", path, errno);
  return folder;
}

absl::StatusOr<int> Undo(const TakeoverContext& context, Journal journal, bool is_dry,
                         pid_t command) {
  if (!journal.goes_back()) RETURN_IF_ERROR(CheckUndo(context, journal));
  if (is_dry) {
    context.Say("Dry run: " + journal.node() + " can go back to Consul.");
    return kExitOk;
  }
  RETURN_IF_ERROR(Detach(command));
  const absl::StatusOr<bool> is_same = MoveToConsul(context, journal);
  if (!is_same.ok() && !IsAgentRunning(journal.consul())) {
    context.streams.err << "Going back has failed: " << is_same.status().message() << "\n";
    const absl::Status returned = MoveToPharos(context, journal);
    if (!returned.ok()) StartAnyAgent(context, journal);
    RETURN_IF_ERROR(Because("neither agent works", returned));
    return absl::AbortedError(journal.node() + " has not gone back, and runs Pharos again");
  }
  RETURN_IF_ERROR(
      Because("the node has not gone back completely; repeat the command", is_same.status()));
  context.Say(journal.node() + " runs Consul again.");
  return *is_same ? kExitOk : kExitError;
}

void WarnOfNextBoot(const TakeoverContext& context, const Journal& journal) {
  const NextBoot next = FindNextBoot(journal);
  if (!next.is_wrong()) return;
  context.Say("Warning: " + next.Describe() + ".");
  if (!next.remedy.empty()) context.Say("  $ " + next.remedy);
}

// A repair would then start Pharos as another node, without the services from the API.
bool HasLostData(const Journal& journal) {
  return !Exists(journal.data_dir() + "/node-id") && !IsAgentRunning(journal.pharos());
}

absl::StatusOr<int> Repair(TakeoverContext context, Journal journal, bool is_dry, pid_t command) {
  const bool has_run = IsAgentRunning(journal.pharos());
  if (!IsStillMoved(context.config_dir, journal)) {
    if (!has_run) {
      return absl::UnavailableError(absl::StrFormat(
          "%s has moved, but Pharos is not running in Consul's place, and %s", journal.node(),
          IsMovedNode(context.config_dir)
              ? "a unit of your own or a file in place of the link starts it"
              : ConsulCommandPath(context.config_dir) + " is missing"));
    }
    context.Say(journal.node() + " runs Pharos.");
    return kExitOk;
  }
  const bool has_consul_run = IsAgentRunning(journal.consul());
  if (HasLostData(journal)) {
    return absl::FailedPreconditionError(absl::StrFormat(
        "%s no longer has the data of Pharos. To move %s again, run Consul without "
        "the drop-in and any link that start Pharos, remove %s and repeat the command",
        journal.data_dir(), journal.node(), JournalPath(context.config_dir)));
  }
  const NextBoot before = FindNextBoot(journal);
  const bool can_repair_boot = before.is_wrong() && before.remedy.empty();
  if (can_repair_boot) context.Say("Found: " + before.Describe() + ".");
  RETURN_IF_ERROR(PlanRepair(context, journal));
  const bool is_intact = has_run && !can_repair_boot && !has_consul_run;
  if (is_dry) {
    if (has_run) context.Say(journal.node() + " runs Pharos.");
    if (!is_intact)
      context.Say("Dry run: " + journal.node() + " has moved, and would be repaired.");
    return has_run ? kExitOk : kExitError;
  }
  RETURN_IF_ERROR(Detach(command));
  // A node that runs Pharos may still lack the files that make its move last.
  const absl::Status repaired =
      is_intact ? FinishSwitch(context, journal) : RepairMove(context, journal);
  if (!repaired.ok() && !has_run) {
    if (has_consul_run) StartAnyAgent(context, journal);
    return Because(journal.node() + " has moved, but Pharos does not work", repaired);
  }
  context.Warn(repaired);
  context.Say(journal.node() + " runs Pharos.");
  WarnOfNextBoot(context, journal);
  return kExitOk;
}

absl::StatusOr<int> Takeover(const TakeoverContext& context, const ParsedFlags& parsed,
                             pid_t command) {
  const bool is_dry = parsed.Has("dry-run");
  Socket lock;
  if (!is_dry) {
    ASSIGN_OR_RETURN(lock, LockConfigDir(context));
  }
  absl::StatusOr<Journal> journal = LoadJournal(context.config_dir);
  if (!absl::IsNotFound(journal.status())) RETURN_IF_ERROR(journal.status());
  if (journal.ok() && !context.node.empty() && context.node != journal->node()) {
    return absl::InvalidArgumentError(absl::StrFormat("-node is \"%s\", but %s belongs to %s",
                                                      context.node, context.config_dir,
                                                      journal->node()));
  }
  if (!journal.ok() && !parsed.Has("undo")) {
    journal = InferJournal(context.config_dir);
    if (journal.ok() && HasLostData(*journal)) journal = absl::NotFoundError("no move to repair");
    if (!absl::IsNotFound(journal.status())) RETURN_IF_ERROR(journal.status());
  }
  if (!parsed.Has("undo") && journal.ok() && journal->is_finished() && !journal->goes_back())
    return Repair(context, *std::move(journal), is_dry, command);
  if (!context.has_consul) return ReadSourceOptions(parsed).status();
  if (parsed.Has("undo")) {
    if (journal.ok()) return Undo(context, *std::move(journal), is_dry, command);
    context.Say("Nothing to undo: no move is recorded in " + context.config_dir + ".");
    return kExitOk;
  }
  if (journal.ok() && is_dry) {
    context.Say("Dry run: a move of " + journal->node() + " has begun, and would be finished.");
    return kExitOk;
  }
  if (journal.ok() && journal->goes_back() && IsAgentRunning(journal->consul())) {
    return absl::FailedPreconditionError(
        journal->node() + " is on its way back to Consul; finish that with -undo first");
  }
  if (!journal.ok()) {
    ASSIGN_OR_RETURN(journal, PlanTakeover(context));
  }
  if (is_dry) {
    context.Say("Dry run: " + journal->node() + " can move.");
    return kExitOk;
  }
  RETURN_IF_ERROR(Detach(command));
  RETURN_IF_ERROR(SaveJournal(context.config_dir, *journal));
  const absl::Status moved = MoveToPharos(context, *journal);
  if (moved.ok()) {
    WarnOfNextBoot(context, *journal);
    context.Say(journal->node() + " runs Pharos. Both clusters give the same answers as before.");
    return kExitOk;
  }
  context.streams.err << "The move has failed: " << moved.message() << "\n";
  const absl::Status returned = MoveToConsul(context, *journal).status();
  if (!returned.ok()) StartAnyAgent(context, *journal);
  RETURN_IF_ERROR(
      Because("Consul is not back completely; repeat the command with -undo", returned));
  return absl::AbortedError(journal->node() + " has not moved, and runs Consul again");
}

ApiClient ClusterClient(ApiOptions options) {
  options.timeout = absl::Seconds(10);
  options.stale = false;
  return ApiClient(std::move(options));
}

absl::StatusOr<std::set<std::string>> ReadAcceptedLosses(const ParsedFlags& parsed) {
  std::set<std::string> accepted;
  if (parsed.Has("force")) accepted = {std::begin(kLossKinds), std::end(kLossKinds)};
  for (const auto& [name, value] : parsed.values) {
    if (name != "accept") continue;
    for (const std::string& kind : std::vector<std::string>(absl::StrSplit(value, ','))) {
      if (std::ranges::count(kLossKinds, kind) == 0)
        return BadFlag(name, kind,
                       "one of " + absl::StrJoin(kLossKinds, ", ", absl::StreamFormatter()));
      accepted.insert(kind);
    }
  }
  return accepted;
}

absl::StatusOr<int> StartTakeover(const ApiOptions& to, const ParsedFlags& parsed,
                                  const Streams& streams) {
  const std::string config_dir = AbsolutePath(parsed.Last("config-dir", kDefaultConfigDir));
  const absl::StatusOr<ApiOptions> from = ReadSourceOptions(parsed);
  if (!parsed.Last("from").empty() || !(IsMovedNode(config_dir) || Exists(JournalPath(config_dir))))
    RETURN_IF_ERROR(from.status());
  ASSIGN_OR_RETURN(const std::set<std::string> accepted, ReadAcceptedLosses(parsed));
  const absl::StatusOr<absl::Duration> timeout = ParseGoDuration(parsed.Last("timeout", "1m"));
  RETURN_IF_ERROR(Because("-timeout", timeout.status()));
  const pid_t command = getpid(), worker = fork();
  if (worker != 0) {
    int status = 0;
    if (worker < 0 || waitpid(worker, &status, 0) < 0) return FileError("start", "the move", errno);
    return ExitStatusOf(status);
  }
  umask(022);  // The agent's user must be able to read what the move writes.
  const ApiClient consul = ClusterClient(from.value_or(ApiOptions())), pharos = ClusterClient(to);
  return Takeover({.consul = consul,
                   .pharos = pharos,
                   .streams = streams,
                   .config_dir = config_dir,
                   .data_dir = AbsolutePath(parsed.Last("data-dir", "/var/lib/pharos")),
                   .node = std::string(parsed.Last("node")),
                   .timeout = *timeout,
                   .accepted = accepted,
                   .is_forced = parsed.Has("force"),
                   .has_consul = from.ok()},
                  parsed, command);
}

}  // namespace

int RunTakeover(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos takeover -from=CONSUL_SERVER -http-addr=PHAROS_SERVER [options]\n\n"
      "  Runs Pharos in place of this machine's Consul client agent: in the same unit,\n"
      "  with the same user, files, registrations and tokens. The node stays in the DNS\n"
      "  of both clusters. If the answers differ afterwards, Consul is put back. Both\n"
      "  imports must be running. After an interruption, repeat the command. On a node\n"
      "  that has moved, it makes Pharos run again, now and at boot.",
      WithSourceFlags(
          {{"accept", "kinds",
            "Go on despite listed losses of these kinds, such as metrics or locks."},
           {"config-dir", "path",
            "Directory for settings that override Consul's. Default: /etc/pharos.d."},
           {"data-dir", "path", "Empty data directory for Pharos. Default: /var/lib/pharos."},
           {"dry-run", "", "Change nothing; check whether the node can move."},
           {"force", "", "Go on although locks, proxies or other listed things would end."},
           {"node", "name", "The Consul agent to replace, if this machine has several."},
           {"timeout", "duration", "How long to wait for a cluster at each step. Default: 1m."},
           {"undo", "", "Go back to Consul, with what has been registered since."}}),
      "Error", arguments, streams,
      [&streams](const ApiClient& client, const ParsedFlags& parsed, std::ostream&) {
        return StartTakeover(client.options(), parsed, streams);
      });
}

}  // namespace pharos::agent
