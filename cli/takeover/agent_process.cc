#include "cli/takeover/agent_process.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <iterator>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "base/check.h"
#include "base/child_process.h"
#include "base/file.h"
#include "base/socket.h"
#include "base/status_macros.h"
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
  uint32_t uid = 0, gid = 0;
  std::string groups;
  User user;
  // Whoever cannot be identified must not count as root.
  if (!RE2::PartialMatch(ReadProcFile(pid, "status"),
                         R"((?s)\nUid:\t(\d+).*\nGid:\t(\d+).*\nGroups:([^\n]*))", &uid, &gid,
                         &groups)) {
    uid = gid = 65534;
  }
  user.set_uid(uid);
  user.set_gid(gid);
  for (const absl::string_view group : absl::StrSplit(groups, ' ')) {
    if (absl::SimpleAtoi(group, &gid)) user.add_groups(gid);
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
  if (!agent.unit().empty())
    return absl::StrContains(ReadProcFile(pid, "cgroup"), "/" + agent.unit() + "\n");
  const std::vector<std::string> arguments = ReadProcList(pid, "cmdline");
  return (agent.is_linked() && IsCalledConsul(arguments)) ||
         (std::ranges::equal(arguments, agent.arguments()) &&
          ReadProcLink(pid, "cwd") == agent.directory());
}

// 0 if it is not running.
pid_t PidOf(const AgentProcess& agent) {
  for (const std::string& pid : AgentPids()) {
    if (pid_t number = 0; IsProcessOf(agent, pid) && absl::SimpleAtoi(pid, &number)) return number;
  }
  return 0;
}

}  // namespace

// Not with Spawn, as posix_spawn cannot change the user.
absl::Status StartDetached(const AgentProcess& agent) {
  const std::vector<char*> arguments = PointersTo(agent.arguments());
  const std::vector<char*> environment = PointersTo(agent.environment());
  const std::string output = agent.output().empty() ? "/dev/null" : agent.output();
  Socket log;
  {
    // Never as root: the agent's user has chosen the path.
    const ActAsAgent acting(agent);
    log = Socket(open(output.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0640));
    if (log.fd() < 0) return FileError("open", output, errno);
  }
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return FileError("start", agent.program(), errno);
  const Socket failures(ends[0]);
  const pid_t child = fork();
  if (child == 0) {
    signal(SIGPIPE, SIG_DFL);
    const ActAsAgent acting(agent);
    const bool is_user = setregid(getegid(), getegid()) == 0 && setreuid(geteuid(), geteuid()) == 0;
    if (is_user && setsid() >= 0 && chdir(agent.directory().c_str()) == 0 &&
        dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO) >= 0 &&
        dup2(log.fd(), STDOUT_FILENO) >= 0 && dup2(log.fd(), STDERR_FILENO) >= 0) {
      execve(agent.program().c_str(), arguments.data(), environment.data());
    }
    const int error = errno;
    _exit(write(ends[1], &error, sizeof error) < 0 ? 2 : 1);
  }
  int error = errno;
  close(ends[1]);
  if (child > 0 && read(failures.fd(), &error, sizeof error) == 0) return absl::OkStatus();
  return FileError("start", agent.program(), error);
}

ActAsAgent::ActAsAgent(const AgentProcess& agent) : own_directory_(ReadProcLink("self", "cwd")) {
  std::error_code error;
  fs::current_path(agent.directory(), error);
  const std::vector<gid_t> groups(agent.user().groups().begin(), agent.user().groups().end());
  CHECK(user_.emplace(agent.user().uid(), agent.user().gid(), groups).ok());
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
    if (!absl::StrContains(ReadProcFile(pid, "status"), "\nPPid:\t1\n"))
      agent.set_parent_unit(unit);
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

std::string OwnProgram() { return ReadProcLink("self", "exe"); }

bool IsPharosProgram(const std::string& path) {
  return path == OwnProgram() || fs::path(path).filename().string().starts_with("pharos");
}

ConsulCommand CommandOf(const AgentProcess& agent) {
  const auto& words = agent.arguments();
  return {agent.directory(), {words.begin() + std::min(words.size(), 2), words.end()}};
}

absl::StatusOr<LoadedConfig> LoadAgentConfig(const AgentProcess& agent,
                                             const std::vector<std::string>& overrides) {
  const ActAsAgent acting(agent);
  ASSIGN_OR_RETURN(ConfigRequest request, CommandOf(agent).ToRequest());
  request.overrides = overrides;
  ASSIGN_OR_RETURN(LoadedConfig loaded, LoadNodeConfig(request));
  loaded.config.data_dir = fs::path(agent.directory()) / loaded.config.data_dir;
  return loaded;
}

bool IsAgentRunning(const AgentProcess& agent) { return PidOf(agent) != 0; }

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
        (threads->size() == 1 && absl::StrContains(ReadProcFile(number, "status"), "State:\tZ"));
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
