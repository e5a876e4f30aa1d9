// `pharos agent`: start, signals, orderly stop.
#include <malloc.h>
#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "agent/agent.h"
#include "agent/cold_boot.h"
#include "agent/data_dir.h"
#include "agent/guard_record.h"
#include "agent/restart_state.h"
#include "agent/start_check.h"
#include "base/files/file.h"
#include "base/lifecycle/restart.h"
#include "base/lifecycle/service_manager.h"
#include "base/lifecycle/stand_in.h"
#include "base/lifecycle/stop_deadline.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/log/standard_output.h"
#include "base/machine/capabilities.h"
#include "base/machine/descriptors.h"
#include "base/machine/program_output.h"
#include "base/sockets/handed_sockets.h"
#include "base/sockets/socket.h"
#include "base/status_macros.h"
#include "base/storage/file_owner.h"
#include "base/threads/thread_priority.h"
#include "base/times.h"
#include "cli/client/agent_flags.h"
#include "cli/client/api_client.h"
#include "cli/client/command.h"
#include "cli/client/moved_node.h"
#include "cli/commands/banner.h"
#include "cli/image/agent_config.h"
#include "config/load/file_watch.h"
#include "config/load/load.h"

namespace pharos::agent {
namespace {

// The signals that the main thread takes, one at a time, in Run's loop. Blocked before any other
// thread starts, so that none is ever interrupted.
sigset_t BlockSignals() {
  sigset_t taken;
  sigemptyset(&taken);
  for (const int signal : {SIGINT, SIGTERM, SIGHUP, SIGUSR1, SIGUSR2}) sigaddset(&taken, signal);
  pthread_sigmask(SIG_BLOCK, &taken, nullptr);
  // The handler never runs. The package looks for it in /proc before it sends the signal, which
  // would kill any other program.
  signal(SIGUSR2, [](int) {});
  // A client that leaves is an error of one write, not the end of the agent.
  signal(SIGPIPE, SIG_IGN);
  return taken;
}

// 0: none has come within `wait`.
int TakeSignal(const sigset_t& taken, absl::Duration wait) {
  const MonotonicTime until = MonotonicTime::Now() + wait;
  while (true) {
    const absl::Duration left = std::max(until - MonotonicTime::Now(), absl::ZeroDuration());
    const timespec timeout = absl::ToTimespec(left);
    const int signal = wait == absl::InfiniteDuration() ? sigwaitinfo(&taken, nullptr)
                                                        : sigtimedwait(&taken, nullptr, &timeout);
    if (signal > 0) return signal;
    if (errno == EAGAIN) return 0;
  }
}

// Connections are many and cheap; the soft limit on descriptors is for programs that use select(2).
void AllowManyFiles() {
  const int64_t limit = RaiseDescriptorLimit();
  if (limit >= kDescriptorsWanted) return;
  ReportFault(FaultKind::kFileLimit,
              absl::ResourceExhaustedError(
                  absl::StrFormat("the limit is %d; expected at least %d (set LimitNOFILE= in "
                                  "the systemd unit, or use ulimit -n)",
                                  limit, kDescriptorsWanted)));
}

// By default glibc raises its threshold to the largest block that was freed, up to 32 MiB. Large
// messages then fragment the heaps, and a server keeps twice the memory that it uses.
void GiveLargeBlocksBack() {
  mallopt(M_MMAP_THRESHOLD, 256 << 10);
  mallopt(M_TRIM_THRESHOLD, 4 << 20);
}

// What its disk does not take goes to standard output.
absl::Status StartLog(LogOptions options) {
  absl::Status opened = SetUpLog(options);
  if (!absl::IsUnavailable(opened)) return opened;
  options.file.path.clear();
  RETURN_IF_ERROR(SetUpLog(options));
  ReportFault(FaultKind::kLogFile, opened);
  return absl::OkStatus();
}

// Holds the process id in a file while it lives.
class PidFile {
 public:
  static absl::StatusOr<std::unique_ptr<PidFile>> Write(const std::string& path) {
    if (path.empty()) return std::make_unique<PidFile>("");
    absl::Status replaced = ReplaceFile(path, absl::StrFormat("%d", getpid()), 0644);
    // As in Consul, it is enough to own the file, without its directory.
    if (!replaced.ok() && !(Exists(path) && std::ofstream(path) << getpid() << std::flush))
      return replaced;
    return std::make_unique<PidFile>(path);
  }
  explicit PidFile(std::string path) : path_(std::move(path)) {}
  PidFile(const PidFile&) = delete;
  PidFile& operator=(const PidFile&) = delete;
  // That of an agent that has taken its place stays.
  ~PidFile() {
    std::error_code ignored;
    const auto there = ReadFile(path_, 64);
    if (there.ok() && *there == absl::StrFormat("%d", getpid())) {
      std::filesystem::remove(path_, ignored);
    }
  }

 private:
  std::string path_;
};

int PortOrOff(const SocketAddress& address) { return address.port == 0 ? -1 : int{address.port}; }

// In one write, so that no line of the log can come between its lines.
void PrintBanner(const Agent& agent) {
  const BannerFacts facts = {.node_id = agent.node_id(),
                             .lan_port = PortOrOff(agent.lan_address()),
                             .wan_port = PortOrOff(agent.wan_address()),
                             .gossip_encrypted = agent.IsGossipEncrypted()};
  WriteToStandardOutput(FormatBanner(agent.config(), facts) +
                        "\n==> Log data will now stream in as it occurs:\n\n");
}

void LogNotes(const LoadedConfig& loaded) {
  for (const std::string& warning : loaded.warnings) PHAROS_LOG(kWarn, "agent", "%s", warning);
  if (!loaded.no_effect_keys.empty()) {
    PHAROS_LOG(kWarn, "agent", "These keys have no effect in this version: %s",
               absl::StrJoin(loaded.no_effect_keys, ", "));
  }
}

// Whether the agent says good-bye to its cluster before it ends.
bool LeavesAt(int signal, const Config& config, const Agent& agent) {
  if (agent.leave_wanted()) return true;
  return signal == SIGINT ? !config.skip_leave_on_interrupt : config.leave_on_terminate;
}

// Every version's help begins with this.
constexpr std::string_view kAgentUsage = "Usage: pharos agent [options]";

// A file that does not get as far as this command could not roll a restart back.
absl::Status CheckProgramRuns(const std::string& program) {
  const std::string name = "cannot run " + program;
  ASSIGN_OR_RETURN(const std::string help, RunForOutput({name, {program, "agent", "-h"}, {}}));
  if (help.find(kAgentUsage) != std::string::npos) return absl::OkStatus();
  return absl::FailedPreconditionError(name + ": it is not a Pharos program");
}

constexpr absl::Duration kRetryStartEvery = absl::Seconds(5);

// Returns only if the process must exit, which it does unless this start is part of a restart.
void RecoverFromFailedStart(const absl::Status& why, ProcessRestart& restart,
                            ServiceManager& manager, const sigset_t& taken) {
  if (restart.failure().empty()) restart.RollBack(why);
  // Neither program starts, as when a directory that both need is gone. An exit would end DNS too.
  HandedSockets sockets = restart.sockets().Copy();
  const std::optional<Predecessor> stand_in = Predecessor::Find(sockets);
  if (!stand_in || !stand_in->is_serving()) return;
  const std::string status = absl::StrCat(
      "Cannot start, retrying while DNS answers from a stale catalog: ", why.message());
  PHAROS_LOG(kError, "agent", "%s", status);
  FlushLog();
  manager.SetStatus(status);
  const int signal = TakeSignal(taken, kRetryStartEvery);
  if (signal == SIGINT || signal == SIGTERM) return;
  const absl::Status runs = CheckProgramRuns(restart.installed_program());
  restart.RollBack(runs.ok() ? restart.ExecuteInstalled() : runs);
}

constexpr absl::Duration kShowStatusEvery = absl::Seconds(5);
constexpr absl::Duration kWatchFilesEvery = absl::Milliseconds(500);
// The log waits for the banner, but a start that takes longer than this shows what it is doing.
constexpr absl::Duration kLogHeldMax = absl::Seconds(10);

// One process of `pharos agent`, from its start to its end; on the main thread.
class AgentRun {
 public:
  AgentRun(const ConfigRequest& request, ConfigFileWatch files, const sigset_t& taken,
           ServiceManager& manager, ProcessRestart& restart)
      : request_(request),
        files_(std::move(files)),
        taken_(taken),
        manager_(manager),
        restart_(restart) {}

  absl::Status Start(LoadedConfig loaded);
  // Until a signal ends it. Sets the process's `exit_status`.
  absl::Status Run(int& exit_status);

 private:
  const Config& config() const { return agent_->config(); }
  // What there is to do without a signal.
  void OnTick();
  absl::Duration TickInterval() const;
  void Reload();
  absl::Status WritePidFile(const std::string& path);
  // Runs the installed program in this process. Returns if the restart is canceled and nothing has
  // changed, or with an error after which there is no agent.
  absl::Status Restart(const std::vector<Agent::Done>& waiting);
  // Takes those steps of a start that need no port or lock, and saves the state for a rollback.
  absl::Status PrepareRestart();
  void ShowStatus();

  const ConfigRequest& request_;
  ConfigFileWatch files_;
  const sigset_t& taken_;
  ServiceManager& manager_;
  ProcessRestart& restart_;
  std::optional<StopSignalWatch> busy_{std::in_place};
  std::unique_ptr<Agent> agent_;
  std::unique_ptr<PidFile> pid_file_;
};

absl::Status AgentRun::Start(LoadedConfig loaded) {
  HandedSockets sockets = restart_.sockets().Copy();
  const bool is_restart = !sockets.empty() || !restart_.state().empty();
  if (is_restart) manager_.ExtendWatchdog(kRestartMax);
  ReapInheritedChildren();
  std::optional<HeldLogLines> held(std::in_place, kLogHeldMax);
  RETURN_IF_ERROR(StartLog(loaded.config.log));
  AllowManyFiles();
  if (!restart_.failure().empty()) {
    ReportFault(FaultKind::kRestartFailed, absl::AbortedError(restart_.failure()));
  }
  // A refusal in a restart brings the previous program back.
  const bool can_roll_back = !restart_.state().empty() && restart_.failure().empty();
  if (!can_roll_back && HasAgentData(loaded.config.data_dir)) TolerateRefusals(loaded);
  RestoreTokens(restart_.state());
  WriteToStandardOutput("==> Starting Pharos agent...\n");
  // Whoever waits for a DNS answer then finds the log of the start.
  ASSIGN_OR_RETURN(agent_, Agent::Start(loaded, &sockets, [&](const Agent& agent) {
                     PrintBanner(agent);
                     held.reset();
                     LogNotes(loaded);
                     // Not earlier: the file names the agent that has the data directory.
                     return WritePidFile(loaded.config.pid_file);
                   }));
  // Who still had one that nobody reads would wait for ever.
  sockets = {};
  restart_.Finish();
  RecordGuards(loaded.config);
  if (is_restart) manager_.ExtendWatchdog(absl::ZeroDuration());
  agent_->LogStarted();
  PHAROS_LOG(kInfo, "agent", "Consul agent running! (Pharos logs this for tools that wait for it)");
  WriteToStandardOutput("==> Pharos agent running!\n");
  ShowStatus();
  manager_.Ready();
  return absl::OkStatus();
}

absl::Status AgentRun::WritePidFile(const std::string& path) {
  absl::StatusOr<std::unique_ptr<PidFile>> pid_file = PidFile::Write(path);
  if (!absl::IsUnavailable(pid_file.status()) && !absl::IsResourceExhausted(pid_file.status())) {
    RETURN_IF_ERROR(pid_file.status());
  }
  ReportFault(FaultKind::kPidFile, pid_file.status());
  if (pid_file.ok()) pid_file_ = *std::move(pid_file);
  return absl::OkStatus();
}

absl::Duration AgentRun::TickInterval() const {
  const absl::Duration status = manager_.present() ? kShowStatusEvery : absl::InfiniteDuration();
  const absl::Duration files = config().auto_reload ? kWatchFilesEvery : absl::InfiniteDuration();
  return std::min({status, files, manager_.alive_interval()});
}

void AgentRun::OnTick() {
  // Whoever does not answer keeps this thread waiting, and systemd without a sign of life.
  if (manager_.alive_interval() != absl::InfiniteDuration()) {
    agent_->WaitForThreads();
    manager_.StillAlive();
  }
  if (config().auto_reload && files_.TakeChange()) Reload();
  ShowStatus();
}

void AgentRun::ShowStatus() {
  if (!manager_.present()) return;
  std::vector<std::string> dns;
  for (const auto& [transport, scheme] : {std::pair{Transport::kUdp, ""},
                                          {Transport::kTls, "tls://"},
                                          {Transport::kHttps, "https://"}}) {
    for (const SocketAddress& address : agent_->dns_addresses(transport)) {
      if (!IsAbsentAddress(address.ip)) dns.push_back(scheme + address.ToString());
    }
  }
  std::string status =
      dns.empty() ? "Running without DNS" : "Serving DNS on " + absl::StrJoin(dns, ", ");
  for (const auto& [fault, cause] : CurrentFaults())
    status += absl::StrFormat(". %s: %s", fault.title(), cause);
  manager_.SetStatus(status);
}

// Loads what the command line names and puts it in the place of what runs; an error leaves that.
void AgentRun::Reload() {
  ReopenLogFile();
  PHAROS_LOG(kInfo, "agent", "Reloading configuration...");
  manager_.Reloading();
  const auto waiting = agent_->TakeRequests(Agent::Action::kReload);
  const absl::Status status = [this]() -> absl::Status {
    ASSIGN_OR_RETURN(const LoadedConfig fresh, LoadAgentConfig(request_));
    RETURN_IF_ERROR(CheckHasNoRefusals(fresh.config));
    LogNotes(fresh);
    return agent_->Reload(fresh);
  }();
  if (status.ok()) {
    PHAROS_LOG(kInfo, "agent", "Configuration reloaded");
    ForgetFault(FaultKind::kRestartFailed);
  } else {
    PHAROS_LOG(kError, "agent", "Reload failed, keeping the current configuration: %s",
               std::string(status.message()));
  }
  // `systemctl reload` cannot report it, and the next start may fail for the same reason.
  ReportFault(FaultKind::kReloadFailed, status);
  ShowStatus();
  manager_.Ready();
  for (const auto& done : waiting) done(status);
}

absl::Status AgentRun::PrepareRestart() {
  ASSIGN_OR_RETURN(const LoadedConfig next, LoadAgentConfig(request_));
  if (config().dev_mode) {
    return absl::FailedPreconditionError(
        "a -dev agent keeps its data in memory, and would lose it; stop and start it instead");
  }
  RETURN_IF_ERROR(CheckCanStart(next.config));
  RETURN_IF_ERROR(CheckProgramRuns(restart_.installed_program()));
  RETURN_IF_ERROR(agent_->PrepareRestart(next));
  return restart_.Prepare(SaveRestartState(agent_->loaded(), agent_->node_id(), *request_.pipes));
}

absl::Status AgentRun::Restart(const std::vector<Agent::Done>& waiting) {
  ForgetFault(FaultKind::kRestartFailed);
  ShowStatus();
  const absl::Status prepared = PrepareRestart();
  ReportFault(FaultKind::kRestartFailed, prepared);
  for (const auto& done : waiting) done(prepared);
  if (!prepared.ok()) {
    restart_.Finish();
    ShowStatus();
    return absl::OkStatus();
  }
  PHAROS_LOG(kInfo, "agent", "Restarting to apply the configuration");
  manager_.Reloading();
  agent_->StopForRestart(restart_.sockets());
  agent_->ForkStandIn();
  agent_.reset();
  pid_file_.reset();
  FlushLog();
  // The new program dismisses the stand-in, or calls RecoverFromFailedStart.
  absl::Status failed = restart_.ExecuteInstalled();
  restart_.RollBack(failed);
  return failed;
}

// As in Consul, 0 is for an agent that has left its cluster, and a stop is not that. The package's
// unit restarts the agent after both, so it asks for a status of its own after `pharos leave`.
int AgentExitStatus(const Agent& agent) {
  int status = 0;
  if (agent.is_retired() &&
      absl::SimpleAtoi(ReadProcessEnvironment("PHAROS_EXIT_STATUS_AFTER_LEAVE"), &status)) {
    return status;
  }
  return agent.left() ? kExitOk : kExitError;
}

absl::Status AgentRun::Run(int& exit_status) {
  uint64_t ticked_ms = NowMs();
  while (true) {
    // Signals that come more often than ticks must not put these off.
    const absl::Duration until_tick =
        TickInterval() - absl::Milliseconds(static_cast<int64_t>(NowMs() - ticked_ms));
    if (until_tick <= absl::ZeroDuration()) {
      OnTick();
      ticked_ms = NowMs();
      continue;
    }
    busy_.reset();
    const int signal = TakeSignal(taken_, until_tick);
    busy_.emplace();
    switch (signal) {
      case 0:
        break;
      case SIGHUP:
        if (const auto restarts = agent_->TakeRequests(Agent::Action::kRestart);
            !restarts.empty()) {
          RETURN_IF_ERROR(Restart(restarts));
        } else {
          Reload();
        }
        break;
      case SIGUSR1:
        agent_->LogMetrics();
        break;
      case SIGUSR2:
        RETURN_IF_ERROR(Restart({}));
        break;
      default:
        manager_.Stopping();
        EndAtNextStopSignal(config().pid_file);
        RETURN_IF_ERROR(agent_->failure());
        WriteToStandardOutput("==> Caught signal; stopping the agent\n");
        if (LeavesAt(signal, config(), *agent_)) {
          WriteToStandardOutput("==> Gracefully shutting down agent...\n");
          agent_->Leave();
        }
        exit_status = AgentExitStatus(*agent_);
        EndIfStopTakesTooLong();
        if (!agent_->left()) agent_->HandOver();
        return absl::OkStatus();
    }
  }
}

absl::Status Run(const ParsedFlags& parsed, ProcessRestart& restart, ServiceManager& manager,
                 const sigset_t& taken, int& exit_status) {
  GiveLargeBlocksBack();
  ASSIGN_OR_RETURN(ConfigRequest request, MakeConfigRequest(parsed));
  // On a moved node, a script or supervisor may start this program through a link in Consul's
  // place.
  const std::string name = std::filesystem::path(restart.installed_program()).filename();
  if (name.starts_with("consul") && !request.dev_mode && IsMovedNode())
    request.paths.emplace_back(kDefaultConfigDir);
  *request.pipes = RestorePipes(restart.state());
  ConfigRequest watched = ResolveOverrides(request).value_or(request);
  if (watched.overrides) watched.paths.push_back(watched.overrides->front());
  ConfigFileWatch files(std::move(watched.paths));
  ASSIGN_OR_RETURN(LoadedConfig loaded, restart.failure().empty()
                                            ? LoadForStart(request, LoadAgentConfig)
                                            : RestoreConfig(restart.state()));
  if (loaded.config.ports.dns > 0) UseLongTimeSlices();
  const DnsConfig& dns = loaded.config.dns;
  if (!dns.xdp.interfaces.empty() || !dns.kernel_cache.interfaces.empty()) {
    KeepCapabilitiesFromChildren();
  }
  // Started by hand, as root, it leaves nothing that the service could not read.
  const absl::Cleanup give_files = [data_dir = loaded.config.data_dir] {
    if (data_dir.empty()) return;
    if (const absl::Status given = GiveToOwnerOf(data_dir); !given.ok()) {
      PHAROS_LOG(kWarn, "agent", "%s", std::string(given.message()));
    }
  };
  if (!restart.sockets().empty() || !restart.state().empty())
    MarkRestartInPlace(restart.state(), loaded);
  AgentRun run(request, std::move(files), taken, manager, restart);
  RETURN_IF_ERROR(run.Start(std::move(loaded)));
  return run.Run(exit_status);
}

}  // namespace

int RunAgent(Arguments arguments, const Streams& streams) {
  ProcessRestart restart;
  ParsedFlags parsed;
  const auto done = ReadCommandFlags(
      std::string(kAgentUsage) + "\n\n  Starts the agent and runs it until it is stopped.",
      AgentFlags(), arguments, streams, parsed);
  if (done) {
    restart.RollBack(absl::InvalidArgumentError("the new program rejects the command line"));
    return *done;
  }
  ServiceManager manager = ServiceManager::FromEnvironment();
  const sigset_t taken = BlockSignals();
  int exit_status = kExitError;
  const absl::Status ended = Run(parsed, restart, manager, taken, exit_status);
  FlushLog();
  if (!ended.ok()) {
    RecoverFromFailedStart(ended, restart, manager, taken);
    streams.err << "==> " << std::string(ended.message()) << "\n";
    return kExitError;
  }
  return exit_status;
}

}  // namespace pharos::agent
