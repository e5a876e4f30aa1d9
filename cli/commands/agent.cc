// `pharos agent`: start, signals, orderly stop.
#include <malloc.h>
#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "agent/agent.h"
#include "agent/start_check.h"
#include "base/capabilities.h"
#include "base/descriptors.h"
#include "base/disk_room.h"
#include "base/file.h"
#include "base/file_owner.h"
#include "base/handed_sockets.h"
#include "base/log.h"
#include "base/service_manager.h"
#include "base/socket.h"
#include "base/standard_output.h"
#include "base/status_macros.h"
#include "base/stop_deadline.h"
#include "base/times.h"
#include "base/trouble.h"
#include "cli/client/command.h"
#include "cli/commands/agent_flags.h"
#include "cli/commands/banner.h"
#include "cluster/raft/troubles.h"
#include "config/file_watch.h"
#include "config/load.h"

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
  // would kill earlier versions.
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
  ReportTrouble("agent", "The open file limit restricts the number of client connections",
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
  ReportTrouble("agent", "Logging to standard output instead of the log file", opened);
  return absl::OkStatus();
}

// Holds the process id in a file while it lives.
class PidFile {
 public:
  static absl::StatusOr<std::unique_ptr<PidFile>> Write(const std::string& path) {
    if (path.empty()) return std::make_unique<PidFile>("");
    RETURN_IF_ERROR(ReplaceFile(path, absl::StrFormat("%d", getpid()), 0644));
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

// From now on a second SIGINT or SIGTERM ends the process at once.
void LetSignalsKill(const std::string& pid_file) {
  std::thread([pid_file] {
    sigset_t ending;
    sigemptyset(&ending);
    sigaddset(&ending, SIGINT);
    sigaddset(&ending, SIGTERM);
    TakeSignal(ending, absl::InfiniteDuration());
    if (!pid_file.empty()) unlink(pid_file.c_str());
    _exit(kExitError);
  }).detach();
}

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

// What a server's log takes at once, and a little for all else.
constexpr int64_t kServerRoomOctets = int64_t{10} << 20;
constexpr absl::Duration kRoomEvery = absl::Seconds(5);
// Each attempt restarts the agent, so the pause doubles while the disk keeps failing.
constexpr uint64_t kRetryDiskMinMs = 4'000, kRetryDiskMaxMs = 60'000;
constexpr absl::Duration kCheckServerEvery = absl::Milliseconds(500);
constexpr uint64_t kRefetchEveryMs = 3'600'000;
constexpr absl::Duration kWatchFilesEvery = absl::Milliseconds(500);
// The log waits for the banner, but a start that takes longer than this shows what it is doing.
constexpr absl::Duration kLogHeldMax = absl::Seconds(10);

// One process of `pharos agent`, from its start to its end; on the main thread.
class AgentRun {
 public:
  AgentRun(const ConfigRequest& request, LoadedConfig loaded, ConfigFileWatch files,
           const sigset_t& taken, ServiceManager& manager)
      : request_(request),
        loaded_(std::move(loaded)),
        files_(std::move(files)),
        taken_(taken),
        manager_(manager) {}

  absl::Status Start();
  // Until a signal ends it. `left`: whether it was told to leave its cluster.
  absl::Status Run(bool& left);

 private:
  const Config& config() const { return loaded_.config; }
  absl::Status StartAgent(const Agent::Opened& opened = nullptr);
  // OK for a server whose disk takes its log, and for whoever has none.
  absl::Status CheckServerDisk() const;
  absl::Status StartAsClient(const Agent::Opened& opened);
  void SetDiskStatus(const absl::Status& status);
  // Starts the agent again. DNS queries wait meanwhile.
  absl::Status ReplaceAgent(bool as_server);
  // The same with an empty log, or as a client.
  absl::Status ReplaceUnfitServer(const cluster::UnfitServer& unfit);
  // What there is to do without a signal.
  absl::Status OnTick();
  absl::Duration TickInterval() const;
  void Reload();
  // Runs the program anew in this process, with all that its files say now; DNS questions wait
  // meanwhile. Comes back when the files are wrong, and nothing has changed, or with an error after
  // which there is no agent.
  absl::Status Restart(const std::vector<std::function<void(absl::Status)>>& waiting);
  void ShowStatus();

  const ConfigRequest& request_;
  LoadedConfig loaded_;  // As of the last reload. An agent that replaces this one starts from it.
  ConfigFileWatch files_;
  const sigset_t& taken_;
  ServiceManager& manager_;
  HandedSockets sockets_ = HandedSockets::FromEnvironment();
  std::unique_ptr<Agent> agent_;
  std::unique_ptr<PidFile> pid_file_;
  // Why this server answers as a client does for now; OK if it does not.
  absl::Status disk_;
  uint64_t disk_failed_ms_ = 0, retry_disk_ms_ = 0;
  std::optional<uint64_t> diverged_ms_;  // When this server last discarded its log.
};

// Whether a server can be of use to its node without what it has stored.
bool HasOthersToAsk(const Config& config) {
  return !config.bootstrap || !config.dns.recursors.empty();
}

absl::Status AgentRun::CheckServerDisk() const {
  if (!config().server || config().data_dir.empty()) return absl::OkStatus();
  return CheckRoom(config().data_dir, kServerRoomOctets);
}

absl::Status AgentRun::StartAgent(const Agent::Opened& opened) {
  absl::Status disk = CheckServerDisk();
  // A directory of somebody else's is a mistake that is better found at once.
  if (absl::IsPermissionDenied(disk)) return disk;
  if (disk.ok()) {
    absl::StatusOr<std::unique_ptr<Agent>> started = Agent::Start(loaded_, &sockets_, opened);
    const bool damaged =
        config().server && absl::IsDataLoss(started.status()) && HasOthersToAsk(config());
    ReportTrouble("agent", absl::StrCat(cluster::kRunsAsClient, " because its data are damaged"),
                  damaged ? started.status() : absl::OkStatus());
    if (cluster::IsDiskFailure(started.status())) {
      disk = started.status();
    } else if (!damaged) {
      SetDiskStatus(absl::OkStatus());
      RETURN_IF_ERROR(started.status());
      agent_ = *std::move(started);
      return absl::OkStatus();
    }
  }
  SetDiskStatus(disk);
  return StartAsClient(opened);
}

void AgentRun::SetDiskStatus(const absl::Status& status) {
  disk_ = status;
  if (!status.ok()) {
    const bool fails_again = NowMs() - disk_failed_ms_ < 2 * kRetryDiskMaxMs;
    retry_disk_ms_ =
        std::clamp(fails_again ? 2 * retry_disk_ms_ : 0, kRetryDiskMinMs, kRetryDiskMaxMs);
    disk_failed_ms_ = NowMs();
  }
  ReportTrouble("agent",
                absl::StrCat(cluster::kRunsAsClient, " until its Raft log can be written to disk"),
                disk_);
}

absl::Status AgentRun::ReplaceAgent(bool as_server) {
  agent_->HandOver(sockets_);
  agent_.reset();
  RETURN_IF_ERROR(as_server ? StartAgent() : StartAsClient(nullptr));
  sockets_ = {};
  agent_->LogStarted();
  return absl::OkStatus();
}

absl::Status AgentRun::StartAsClient(const Agent::Opened& opened) {
  LoadedConfig as_client = loaded_;
  as_client.config.server = as_client.config.bootstrap = false;
  as_client.config.bootstrap_expect = 0;
  ASSIGN_OR_RETURN(agent_, Agent::Start(std::move(as_client), &sockets_, opened));
  return absl::OkStatus();
}

absl::Status AgentRun::ReplaceUnfitServer(const cluster::UnfitServer& unfit) {
  if (unfit.cause == cluster::UnfitServer::Cause::kDiskFails) {
    SetDiskStatus(absl::UnavailableError(unfit.why));
    return ReplaceAgent(false);
  }
  const bool diverged = unfit.cause == cluster::UnfitServer::Cause::kDiverged;
  const bool refetches = diverged && (!diverged_ms_ || NowMs() - *diverged_ms_ > kRefetchEveryMs);
  if (refetches) {
    diverged_ms_ = NowMs();
    PHAROS_LOG(kError, "agent.server",
               "This server has diverged: %s. Fetching the leader's data; the former log is kept "
               "in raft/log.old. Check this machine's disk and memory",
               unfit.why);
  } else {
    ReportTrouble("agent",
                  absl::StrCat(cluster::kRunsAsClient,
                               diverged ? " because it has diverged twice within an hour"
                                        : " because the cluster was recovered without it"),
                  absl::FailedPreconditionError(unfit.why));
  }
  return ReplaceAgent(refetches);
}

absl::Status AgentRun::Start() {
  std::optional<HeldLogLines> held(std::in_place, kLogHeldMax);
  RETURN_IF_ERROR(StartLog(config().log));
  AllowManyFiles();
  WriteToStandardOutput("==> Starting Pharos agent...\n");
  // Whoever waits for a DNS answer then finds the log of the start.
  RETURN_IF_ERROR(StartAgent([&](const Agent& agent) {
    PrintBanner(agent);
    held.reset();
    LogNotes(loaded_);
  }));
  // Who still had one that nobody reads would wait for ever.
  sockets_ = {};
  // Only who has started, and so has the data folder, is the one that the file names.
  absl::StatusOr<std::unique_ptr<PidFile>> pid_file = PidFile::Write(config().pid_file);
  if (!absl::IsUnavailable(pid_file.status()) && !absl::IsResourceExhausted(pid_file.status())) {
    RETURN_IF_ERROR(pid_file.status());
  }
  ReportTrouble("agent", "Cannot write pid_file", pid_file.status());
  if (pid_file.ok()) pid_file_ = *std::move(pid_file);
  agent_->LogStarted();
  WriteToStandardOutput("==> Pharos agent running!\n");
  ShowStatus();
  manager_.Ready();
  return absl::OkStatus();
}

absl::Duration AgentRun::TickInterval() const {
  const absl::Duration own =
      disk_.ok() && !manager_.present() ? absl::InfiniteDuration() : kRoomEvery;
  const absl::Duration files = config().auto_reload ? kWatchFilesEvery : absl::InfiniteDuration();
  const absl::Duration server =
      agent_->config().server ? kCheckServerEvery : absl::InfiniteDuration();
  return std::min({own, files, server, manager_.alive_interval()});
}

absl::Status AgentRun::OnTick() {
  // Whoever does not answer keeps this thread waiting, and systemd without a sign of life.
  if (manager_.alive_interval() != absl::InfiniteDuration()) {
    agent_->WaitForThreads();
    manager_.StillAlive();
  }
  if (!disk_.ok() && NowMs() - disk_failed_ms_ >= retry_disk_ms_ && CheckServerDisk().ok()) {
    PHAROS_LOG(kInfo, "agent", "Disk is writable again; rejoining the cluster as a server");
    RETURN_IF_ERROR(ReplaceAgent(true));
  }
  if (const auto unfit = agent_->catalog().unfit()) RETURN_IF_ERROR(ReplaceUnfitServer(*unfit));
  if (config().auto_reload && files_.TakeChange()) Reload();
  ShowStatus();
  return absl::OkStatus();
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
  for (const auto& [what, why] : Troubles()) status += absl::StrFormat(". %s: %s", what, why);
  manager_.SetStatus(status);
}

// Loads what the command line names and puts it in the place of what runs; an error leaves that.
void AgentRun::Reload() {
  ReopenLogFile();
  PHAROS_LOG(kInfo, "agent", "Reloading configuration...");
  manager_.Reloading();
  const auto waiting = agent_->TakeRequests(Agent::Action::kReload);
  const absl::Status status = [this]() -> absl::Status {
    ASSIGN_OR_RETURN(const LoadedConfig fresh, LoadConfig(request_, ReadMachine()));
    LogNotes(fresh);
    ASSIGN_OR_RETURN(LoadedConfig reloaded, ReloadedConfig(loaded_, fresh));
    RETURN_IF_ERROR(agent_->Reload(fresh));
    loaded_ = std::move(reloaded);
    return absl::OkStatus();
  }();
  if (status.ok()) {
    PHAROS_LOG(kInfo, "agent", "Configuration reloaded");
  } else {
    PHAROS_LOG(kError, "agent", "Reload failed, keeping the current configuration: %s",
               std::string(status.message()));
  }
  // `systemctl reload` cannot report it, and the next start may fail for the same reason.
  ReportTrouble("agent", "The configuration files are not in effect", status, LogLevel::kDebug);
  ShowStatus();
  manager_.Ready();
  for (const auto& done : waiting) done(status);
}

absl::Status AgentRun::Restart(const std::vector<std::function<void(absl::Status)>>& waiting) {
  const absl::StatusOr<LoadedConfig> loaded = LoadConfig(request_, ReadMachine());
  const absl::Status status = loaded.ok() ? CheckCanStart(loaded->config) : loaded.status();
  for (const auto& done : waiting) done(status);
  if (!status.ok()) {
    PHAROS_LOG(kError, "agent", "Restart canceled, keeping the current configuration: %s",
               std::string(status.message()));
    return absl::OkStatus();
  }
  PHAROS_LOG(kInfo, "agent", "Restarting to apply the configuration");
  manager_.Reloading();
  HandedSockets sockets;
  agent_->HandOver(sockets);
  agent_.reset();
  pid_file_.reset();
  manager_.ToEnvironment();
  FlushLog();
  return sockets.ReplaceProcess();
}

absl::Status AgentRun::Run(bool& left) {
  uint64_t ticked_ms = NowMs();
  while (true) {
    // Signals that come more often than ticks must not put these off.
    const absl::Duration until_tick =
        TickInterval() - absl::Milliseconds(static_cast<int64_t>(NowMs() - ticked_ms));
    if (until_tick <= absl::ZeroDuration()) {
      RETURN_IF_ERROR(OnTick());
      ticked_ms = NowMs();
      continue;
    }
    const int signal = TakeSignal(taken_, until_tick);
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
        LetSignalsKill(config().pid_file);
        RETURN_IF_ERROR(agent_->failure());
        WriteToStandardOutput("==> Caught signal; stopping the agent\n");
        if (LeavesAt(signal, config(), *agent_)) {
          WriteToStandardOutput("==> Gracefully shutting down agent...\n");
          agent_->Leave();
        }
        left = agent_->left();
        EndIfStopTakesTooLong();
        return absl::OkStatus();
    }
  }
}

// `left`: whether the agent ended because it was told to leave its cluster.
absl::Status Run(const ParsedFlags& parsed, bool& left) {
  ServiceManager manager = ServiceManager::FromEnvironment();
  // The Raft log is written by libuv's pool of threads; others may keep some of them waiting.
  // Before libuv is first used.
  setenv("UV_THREADPOOL_SIZE", "8", 0);
  GiveLargeBlocksBack();
  const sigset_t taken = BlockSignals();
  ASSIGN_OR_RETURN(const ConfigRequest request, MakeConfigRequest(parsed));
  ConfigFileWatch files(request.paths);
  ASSIGN_OR_RETURN(LoadedConfig loaded, LoadConfig(request, ReadMachine()));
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
  EndIfStopSignalIsIgnored();
  AgentRun run(request, std::move(loaded), std::move(files), taken, manager);
  RETURN_IF_ERROR(run.Start());
  return run.Run(left);
}

}  // namespace

int RunAgent(Arguments arguments, const Streams& streams) {
  ParsedFlags parsed;
  const auto done = ReadCommandFlags(
      "Usage: pharos agent [options]\n\n  Starts the agent and runs it until it is stopped.",
      AgentFlags(), arguments, streams, parsed);
  if (done) return *done;
  bool left = false;
  const absl::Status ended = Run(parsed, left);
  FlushLog();
  if (!ended.ok()) {
    streams.err << "==> " << std::string(ended.message()) << "\n";
    return kExitError;
  }
  // As Consul: 0 is for an agent that left its cluster, and a stop is not that.
  return left ? kExitOk : kExitError;
}

}  // namespace pharos::agent
