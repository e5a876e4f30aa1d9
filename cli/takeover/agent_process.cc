#include "cli/takeover/agent_process.h"

#include <fcntl.h>
#include <linux/capability.h>
#include <sched.h>
#include <signal.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <iterator>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "base/boot_time.h"
#include "base/check.h"
#include "base/files/file.h"
#include "base/lifecycle/service_manager.h"
#include "base/machine/capabilities.h"
#include "base/machine/child_process.h"
#include "base/machine/proc_file.h"
#include "base/sockets/socket.h"
#include "base/status_macros.h"
#include "cli/client/child_command.h"
#include "cli/client/processes.h"
#include "cli/client/systemd.h"
#include "cli/client/wait_for.h"
#include "re2/re2.h"

namespace pharos::agent {
namespace {

namespace fs = std::filesystem;
using takeover::v1::User;

// Of the processes that are `PROGRAM agent ...`, and not in a container.
std::vector<std::string> AgentPids() {
  std::vector<std::string> pids = ListProcesses();
  std::erase_if(pids, [](const std::string& pid) {
    const std::vector<std::string> words = ReadProcList(pid, "cmdline");
    std::error_code error;
    return words.size() < 2 || words[1] != "agent" ||
           ReadProcLink(pid, "ns/net") != ReadProcLink("self", "ns/net") ||
           !fs::equivalent("/proc/" + pid + "/root", "/", error);
  });
  return pids;
}

// The system service that contains the process, if any.
std::string UnitOf(const std::string& pid) {
  std::string unit;
  const std::string groups = ReadProcFile(pid, "cgroup");
  if (!HasSystemd() || !RE2::PartialMatch(groups, R"(/([^/\n]+\.service)\n)", &unit) ||
      !absl::StrContains(groups, ":" + UnitProperty(unit, "ControlGroup") + "\n")) {
    return "";
  }
  return unit;
}

User UserOf(const std::string& pid) {
  constexpr uint32_t kNobody = 65534;  // Whoever cannot be identified must not count as root.
  KeyedLines status = ReadKeyedLines("/proc/" + pid + "/status");
  User user;
  user.set_uid(static_cast<uint32_t>(LeadingNumber(status, "Uid", kNobody)));
  user.set_gid(static_cast<uint32_t>(LeadingNumber(status, "Gid", kNobody)));
  for (const absl::string_view group : absl::StrSplit(status["Groups"], ' ')) {
    if (uint32_t gid = 0; absl::SimpleAtoi(group, &gid)) user.add_groups(gid);
  }
  return user;
}

bool IsCalledConsul(const std::vector<std::string>& arguments) {
  return !arguments.empty() && fs::path(arguments[0]).filename().string().starts_with("consul");
}

bool IsProcessOf(const AgentProcess& agent, const std::string& pid) {
  const std::string program = ReadProcLink(pid, "exe");
  if (program != agent.program() && IsPharosProgram(program) != IsPharosProgram(agent.program()))
    return false;
  const std::vector<std::string> arguments = ReadProcList(pid, "cmdline");
  if (!agent.unit().empty()) {
    // The unit may also run the agent of another product.
    return (program == agent.program() || IsPharosProgram(program) || IsCalledConsul(arguments)) &&
           IsInUnit(pid, agent.unit());
  }
  // A script may pass other options at each start. Another Consul may have been started since.
  const bool is_by_link = agent.is_linked() && IsCalledConsul(arguments) &&
                          (IsPharosProgram(program) || program == agent.program() ||
                           std::equal(arguments.begin() + 1, arguments.end(),
                                      agent.arguments().begin() + 1, agent.arguments().end()));
  return is_by_link ||
         (std::ranges::equal(arguments, agent.arguments()) &&
          (ReadProcLink(pid, "cwd") == agent.directory() || !Exists(agent.directory())));
}

// 0 if it is not running.
pid_t PidOf(const AgentProcess& agent) {
  for (const std::string& pid : AgentPids()) {
    if (pid_t number = 0; IsProcessOf(agent, pid) && absl::SimpleAtoi(pid, &number)) return number;
  }
  return 0;
}

// For a child, as it gives up root for good. Returns only after an error.
absl::Status ExecuteAs(const AgentProcess& agent, int output) {
  const std::vector<char*> arguments = PointersTo(agent.arguments());
  const std::vector<char*> environment = PointersTo(agent.environment());
  signal(SIGPIPE, SIG_DFL);
  const ActAsAgent acting(agent);
  if (setregid(getegid(), getegid()) == 0 && setreuid(geteuid(), geteuid()) == 0 && setsid() >= 0 &&
      dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO) >= 0 &&
      dup2(output, STDOUT_FILENO) >= 0 && dup2(output, STDERR_FILENO) >= 0) {
    execve(agent.program().c_str(), arguments.data(), environment.data());
  }
  return FileError("start", agent.program(), errno);
}

// Not with Spawn, as posix_spawn cannot change the user. Returns once `execute` has run a program.
absl::StatusOr<pid_t> ForkAndExecute(const std::function<absl::Status()>& execute) {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return FileError("start", "a process", errno);
  const Socket failures(ends[0]);
  const pid_t child = fork();
  if (child == 0) _exit(WriteAll(ends[1], std::string(execute().message()), "").ok() ? 1 : 2);
  const int error = errno;
  close(ends[1]);
  if (child < 0) return FileError("start", "a process", error);
  char failure[PIPE_BUF];
  const ssize_t size = read(failures.fd(), failure, sizeof failure);
  if (size <= 0) return child;
  return absl::UnavailableError(std::string(failure, static_cast<size_t>(size)));
}

}  // namespace

absl::Status StartDetached(const AgentProcess& agent) {
  const std::string output = agent.output().empty() ? "/dev/null" : agent.output();
  Socket log;
  {
    // Never as root: the agent's user has chosen the path.
    const ActAsAgent acting(agent);
    log = Socket(open(output.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0640));
    if (log.fd() < 0) return FileError("open", output, errno);
  }
  return ForkAndExecute([&] { return ExecuteAs(agent, log.fd()); }).status();
}

bool IsReadOnlyFor(const AgentProcess& agent, const std::string& path) {
  std::error_code error;
  // An absolute link would lead out of the agent's mounts.
  const std::string seen =
      absl::StrCat("/proc/", PidOf(agent), "/root", fs::weakly_canonical(path, error).string());
  struct statvfs mount {};
  return statvfs(seen.c_str(), &mount) == 0 && (mount.f_flag & ST_RDONLY) != 0;
}

absl::Status TryProgram(const AgentProcess& agent, const AgentProcess& running,
                        const std::function<absl::Status()>& check) {
  AgentProcess trial = agent;
  trial.clear_arguments();
  trial.add_arguments(agent.program());
  trial.add_arguments("version");
  const std::string mounts =
      running.unit().empty() ? "" : absl::StrCat("/proc/", PidOf(running), "/ns/mnt");
  const auto execute = [&]() -> absl::Status {
    const Socket discarded(open("/dev/null", O_WRONLY | O_CLOEXEC));
    // If this fails, the trial has this process's mounts.
    setns(Socket(open(mounts.c_str(), O_RDONLY | O_CLOEXEC)).fd(), CLONE_NEWNS);
    RETURN_IF_ERROR(check());
    return ExecuteAs(trial, discarded.fd());
  };
  ASSIGN_OR_RETURN(const pid_t child, ForkAndExecute(execute));
  int status = 0;
  if (waitpid(child, &status, 0) < 0) return FileError("wait for", agent.program(), errno);
  if (status == 0) return absl::OkStatus();
  return absl::UnavailableError(
      absl::StrCat("`", agent.program(), " version` ends with status ", ExitStatusOf(status)));
}

ActAsAgent::ActAsAgent(const AgentProcess& agent, bool reads_all)
    : own_directory_(ReadProcLink("self", "cwd")) {
  // An agent may have inherited a directory that it cannot enter, or one that is gone.
  std::error_code refused, ignored;
  fs::current_path(agent.directory(), refused);
  if (refused) fs::current_path("/", ignored);
  const std::vector<gid_t> groups(agent.user().groups().begin(), agent.user().groups().end());
  CHECK(user_.emplace(agent.user().uid(), agent.user().gid(), groups).ok());
  if (refused) fs::current_path(agent.directory(), ignored);  // NFS may refuse only root.
  if (reads_all) RaiseCapability(CAP_DAC_READ_SEARCH);
}

ActAsAgent::~ActAsAgent() {
  user_.reset();
  std::error_code error;
  fs::current_path(own_directory_, error);
}

std::vector<AgentProcess> FindConsulAgents() {
  std::vector<AgentProcess> agents;
  for (const std::string& pid : AgentPids()) {
    const std::vector<std::string> arguments = ReadProcList(pid, "cmdline");
    if (!IsCalledConsul(arguments) || IsPharosProgram(ReadProcLink(pid, "exe"))) continue;
    AgentProcess& agent = agents.emplace_back();
    agent.set_program(ReadProcLink(pid, "exe"));
    agent.mutable_arguments()->Assign(arguments.begin(), arguments.end());
    agent.set_directory(ReadProcLink(pid, "cwd"));
    *agent.mutable_user() = UserOf(pid);
    const std::string unit = UnitOf(pid);
    if (!unit.empty() &&
        (absl::StrContains(unit, "consul") || UnitProperty(unit, "MainPID") == pid)) {
      agent.set_unit(unit);
      continue;
    }
    if (ReadProcessStat(pid).value_or(ProcessStat()).parent != 1) agent.set_parent_unit(unit);
    for (const std::string& variable : ReadProcList(pid, "environ"))
      agent.add_environment(variable);
    std::error_code error;
    const std::string output = ReadProcLink(pid, "fd/1");
    const ActAsAgent acting(agent);
    if (fs::is_regular_file(output, error) &&
        faccessat(AT_FDCWD, output.c_str(), W_OK, AT_EACCESS) == 0)
      agent.set_output(output);
  }
  return agents;
}

bool IsInUnit(const std::string& pid, const std::string& unit) {
  return absl::StrContains(ReadProcFile(pid, "cgroup"), "/" + unit + "\n");
}

std::string FindUnitOfPharos(const std::string& config_dir) {
  for (const std::string& pid : AgentPids()) {
    if (IsPharosProgram(ReadProcLink(pid, "exe")) &&
        absl::StrContains(ReadProcFile(pid, "cmdline"), config_dir))
      return UnitOf(pid);
  }
  return "";
}

std::string OwnProgram() { return ReadProcLink("self", "exe"); }

bool IsPharosProgram(const std::string& path) {
  return path == OwnProgram() || fs::path(path).filename().string().starts_with("pharos");
}

std::string PharosBehind(const std::string& path) {
  std::error_code error;
  const std::string program = fs::canonical(path, error);
  return !error && IsPharosProgram(program) ? program : "";
}

ConsulCommand CommandOf(const AgentProcess& agent) {
  const auto& words = agent.arguments();
  return {agent.directory(), {words.begin() + std::min(words.size(), 2), words.end()}};
}

absl::StatusOr<LoadedConfig> LoadAgentConfig(const AgentProcess& agent,
                                             const std::vector<std::string>& overrides,
                                             bool reads_all) {
  const ActAsAgent acting(agent, reads_all);
  ASSIGN_OR_RETURN(ConfigRequest request, CommandOf(agent).ToRequest());
  request.overrides = overrides;
  ASSIGN_OR_RETURN(LoadedConfig loaded, LoadNodeConfig(request));
  loaded.config.data_dir = fs::path(agent.directory()) / loaded.config.data_dir;
  return loaded;
}

bool IsAgentRunning(const AgentProcess& agent) { return PidOf(agent) != 0; }

absl::Duration UptimeOf(const AgentProcess& agent) {
  const std::optional<ProcessStat> stat = ReadProcessStat(absl::StrCat(PidOf(agent)));
  if (!stat) return absl::InfiniteDuration();
  return SinceBoot() - absl::Seconds(stat->start_ticks) / sysconf(_SC_CLK_TCK);
}

void ReloadAgent(const AgentProcess& agent) {
  if (const pid_t pid = PidOf(agent); pid != 0) kill(pid, SIGHUP);
}

absl::Status KillAgent(const AgentProcess& agent) {
  const pid_t pid = PidOf(agent);
  if (pid == 0) return absl::OkStatus();
  if (kill(pid, SIGKILL) != 0) return FileError("kill", agent.program(), errno);
  // Its ports are free only when the last thread has gone. The first may remain as a zombie.
  return WaitFor(absl::Seconds(30), [&] {
    const std::string number = absl::StrCat(pid);
    const auto threads = ListDirectory("/proc/" + number + "/task");
    const bool has_ended =
        !threads.ok() || threads->empty() ||
        (threads->size() == 1 && ReadProcessStat(number).value_or(ProcessStat()).is_zombie);
    return has_ended ? absl::OkStatus() : absl::UnavailableError(agent.program() + " does not end");
  });
}

std::string LastOutputOf(const AgentProcess& agent) {
  constexpr std::streamoff kShownBytes = 800;
  if (!agent.unit().empty()) return UnitOutput(agent.unit(), 8);
  const ActAsAgent acting(agent);
  std::ifstream file(agent.output(), std::ios::ate);
  const std::streamoff start = std::max<std::streamoff>(file.tellg() - kShownBytes, 0);
  file.seekg(start);
  if (start > 0) file.ignore(kShownBytes, '\n');
  return {std::istreambuf_iterator<char>(file), {}};
}

}  // namespace pharos::agent
