#include "cli/takeover/agent_process.h"

#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <iterator>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/check.h"
#include "base/file.h"
#include "base/program_output.h"
#include "base/socket.h"
#include "base/status_macros.h"
#include "cli/commands/agent_flags.h"
#include "cli/takeover/wait_for.h"
#include "re2/re2.h"

namespace pharos::agent {
namespace {

namespace fs = std::filesystem;
using takeover::v1::User;

constexpr size_t kProcFileBytesMax = size_t{4} << 20;
constexpr size_t kGroupsMax = 1024;
constexpr char kPharosUnit[] = "pharos.service";

// The helpers for /proc return nothing once the process has gone.
std::string ReadProcFile(const std::string& pid, const char* name) {
  return ReadFile(absl::StrCat("/proc/", pid, "/", name), kProcFileBytesMax).value_or("");
}

std::string ReadProcLink(const std::string& pid, const char* name) {
  std::error_code error;
  const std::string target = fs::read_symlink(absl::StrCat("/proc/", pid, "/", name), error);
  return std::string(absl::StripSuffix(target, " (deleted)"));
}

std::vector<std::string> ReadProcList(const std::string& pid, const char* name) {
  std::vector<std::string> words = absl::StrSplit(ReadProcFile(pid, name), '\0');
  words.pop_back();
  return words;
}

// Of the processes that are `PROGRAM agent ...`, and not in a container.
std::vector<std::string> AgentPids() {
  std::vector<std::string> pids = ListDirectory("/proc").value_or(std::vector<std::string>());
  std::erase_if(pids, [](const std::string& pid) {
    if (!absl::ascii_isdigit(pid[0])) return true;
    const std::vector<std::string> words = ReadProcList(pid, "cmdline");
    std::error_code error;
    return words.size() < 2 || words[1] != "agent" ||
           ReadProcLink(pid, "ns/net") != ReadProcLink("self", "ns/net") ||
           !fs::equivalent("/proc/" + pid + "/root", "/", error);
  });
  return pids;
}

absl::StatusOr<std::string> Systemctl(std::vector<std::string> words) {
  const std::string name = "systemctl " + words[0];
  words.insert(words.begin(), {"systemctl", "--quiet"});
  return RunForOutput({.name = name, .arguments = std::move(words), .variables = {}});
}

std::string UnitProperty(const std::string& unit, const char* name) {
  const std::string value = Systemctl({"show", "--value", "-p", name, unit}).value_or("");
  return std::string(absl::StripAsciiWhitespace(value));
}

// Empty for a process that another service, such as cron, has merely started.
std::string UnitOf(const std::string& pid) {
  std::string unit;
  if (!Exists("/run/systemd/system") ||
      !RE2::PartialMatch(ReadProcFile(pid, "cgroup"), R"(/([^/\n]+\.service)\n)", &unit)) {
    return "";
  }
  const std::string main = UnitProperty(unit, "MainPID");
  const bool is_wrapped = absl::StrContains(unit, "consul") && !main.empty() && main != "0";
  return main == pid || is_wrapped ? unit : "";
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

absl::StatusOr<User> UserNamed(const std::string& name) {
  const passwd* const found = getpwnam(name.c_str());
  std::array<gid_t, kGroupsMax> groups{};
  int count = groups.size();
  if (found == nullptr || getgrouplist(found->pw_name, found->pw_gid, groups.data(), &count) < 0)
    return absl::NotFoundError(absl::StrFormat("cannot find the user %s", name));
  User user;
  user.set_uid(found->pw_uid);
  user.set_gid(found->pw_gid);
  user.mutable_groups()->Assign(groups.begin(), groups.begin() + count);
  return user;
}

bool TakeGroups(const User& user) {
  // It is refused in a user namespace, where there is only one user.
  return setgroups(user.groups_size(), user.groups().data()) == 0 || user.uid() == 0;
}

// 0 if it is not running.
pid_t PidOf(const AgentProcess& agent) {
  for (const std::string& pid : AgentPids()) {
    const bool is_it =
        agent.unit().empty()
            ? std::ranges::equal(ReadProcList(pid, "cmdline"), agent.arguments()) &&
                  ReadProcLink(pid, "cwd") == agent.directory()
            : absl::StrContains(ReadProcFile(pid, "cgroup"), "/" + agent.unit() + "\n");
    pid_t number = 0;
    if (is_it && absl::SimpleAtoi(pid, &number)) return number;
  }
  return 0;
}

std::string DropInOf(const AgentProcess& agent) {
  return absl::StrCat("/etc/systemd/system/", agent.unit(), ".d/pharos-takeover.conf");
}

// `systemctl stop` would make the agent leave, and stop the units that require it. A condition that
// fails does neither, also when one of those units starts.
absl::Status BlockUnit(const AgentProcess& agent) {
  const std::string path = DropInOf(agent);
  std::error_code error;
  fs::create_directories(fs::path(path).parent_path(), error);
  RETURN_IF_ERROR(ReplaceFile(path,
                              absl::StrCat("# Written by `pharos takeover`; `-undo` removes it.\n"
                                           "[Unit]\nConditionPathExists=!",
                                           path, "\n[Service]\nRestart=no\nExecStop=\n"),
                              0644));
  if (agent.is_enabled())
    RETURN_IF_ERROR(Systemctl({"disable", "--no-reload", agent.unit()}).status());
  return Systemctl({"daemon-reload"}).status();
}

// As execve(2) takes them.
std::vector<char*> PointersTo(const google::protobuf::RepeatedPtrField<std::string>& texts) {
  std::vector<char*> pointers;
  for (const std::string& text : texts) pointers.push_back(const_cast<char*>(text.c_str()));
  pointers.push_back(nullptr);
  return pointers;
}

// Not with Spawn, as posix_spawn cannot change the user.
absl::Status StartDetached(const AgentProcess& agent) {
  const std::vector<char*> arguments = PointersTo(agent.arguments());
  const std::vector<char*> environment = PointersTo(agent.environment());
  const User& user = agent.user();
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
    const bool is_user =
        getuid() != 0 || (TakeGroups(user) && setgid(user.gid()) == 0 && setuid(user.uid()) == 0);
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

}  // namespace

ActAsAgent::ActAsAgent(const AgentProcess& agent)
    : own_(UserOf("self")), directory_(ReadProcLink("self", "cwd")) {
  std::error_code error;
  fs::current_path(agent.directory(), error);
  const User& user = agent.user();
  CHECK(getuid() != 0 ||
        (TakeGroups(user) && setegid(user.gid()) == 0 && seteuid(user.uid()) == 0));
}

ActAsAgent::~ActAsAgent() {
  CHECK(getuid() != 0 || (seteuid(0) == 0 && setegid(own_.gid()) == 0 && TakeGroups(own_)));
  std::error_code error;
  fs::current_path(directory_, error);
}

std::vector<AgentProcess> FindConsulAgents() {
  std::vector<AgentProcess> agents;
  for (const std::string& pid : AgentPids()) {
    const std::vector<std::string> arguments = ReadProcList(pid, "cmdline");
    if (arguments.empty() || !fs::path(arguments[0]).filename().string().starts_with("consul"))
      continue;
    AgentProcess& agent = agents.emplace_back();
    agent.set_program(ReadProcLink(pid, "exe"));
    agent.mutable_arguments()->Assign(arguments.begin(), arguments.end());
    agent.set_directory(ReadProcLink(pid, "cwd"));
    *agent.mutable_user() = UserOf(pid);
    agent.set_unit(UnitOf(pid));
    if (!agent.unit().empty()) {
      agent.set_is_enabled(UnitProperty(agent.unit(), "UnitFileState") == "enabled");
      continue;
    }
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

absl::StatusOr<AgentProcess> PlanPharosProcess(const AgentProcess& consul,
                                               const std::string& config_dir,
                                               const std::string& data_dir) {
  AgentProcess pharos = consul;
  pharos.set_program(ReadProcLink("self", "exe"));
  pharos.clear_arguments();
  pharos.add_arguments(pharos.program());
  pharos.add_arguments("agent");
  pharos.add_arguments("-config-dir=" + config_dir);
  if (consul.unit().empty()) {
    if (pharos.output().empty()) pharos.set_output(data_dir + "/output.log");
    return pharos;
  }
  if (!absl::StrContains(UnitProperty(kPharosUnit, "ExecStart"), pharos.arguments(2) + " ")) {
    return absl::FailedPreconditionError(absl::StrFormat(
        "systemd runs Consul as %s, but has no %s that reads %s; install the package of Pharos",
        consul.unit(), kPharosUnit, config_dir));
  }
  const std::string user = UnitProperty(kPharosUnit, "User");
  ASSIGN_OR_RETURN(*pharos.mutable_user(), UserNamed(user.empty() ? "root" : user));
  pharos.set_directory("/");
  pharos.set_unit(kPharosUnit);
  pharos.set_is_enabled(true);
  return pharos;
}

absl::StatusOr<LoadedConfig> LoadAgentConfig(const AgentProcess& agent) {
  if (agent.arguments_size() < 2) return absl::DataLossError("its command line is unknown");
  const std::vector<std::string_view> words(agent.arguments().begin() + 2, agent.arguments().end());
  const ActAsAgent acting(agent);
  ASSIGN_OR_RETURN(const ParsedFlags parsed, ParseFlags(AgentFlags(), words));
  ASSIGN_OR_RETURN(const ConfigRequest request, MakeConfigRequest(parsed));
  ASSIGN_OR_RETURN(LoadedConfig loaded, LoadConfig(request, ReadMachine()));
  loaded.config.data_dir = fs::path(agent.directory()) / loaded.config.data_dir;
  return loaded;
}

std::vector<std::string> UnitsBoundTo(const AgentProcess& agent) {
  if (agent.unit().empty()) return {};
  return absl::StrSplit(UnitProperty(agent.unit(), "BoundBy"), ' ', absl::SkipEmpty());
}

bool IsAgentRunning(const AgentProcess& agent) { return PidOf(agent) != 0; }

void ReloadAgent(const AgentProcess& agent) {
  if (const pid_t pid = PidOf(agent); pid != 0) kill(pid, SIGHUP);
}

absl::Status KillAgent(const AgentProcess& agent) {
  if (!agent.unit().empty()) RETURN_IF_ERROR(BlockUnit(agent));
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

absl::Status UnblockAgent(const AgentProcess& agent) {
  if (agent.unit().empty()) return absl::OkStatus();
  Systemctl({"reset-failed", agent.unit()}).IgnoreError();  // It fails for a unit that has not run.
  if (!Exists(DropInOf(agent))) return absl::OkStatus();
  RETURN_IF_ERROR(RemoveFile(DropInOf(agent)));
  return Systemctl({"daemon-reload"}).status();
}

absl::Status StartAgent(const AgentProcess& agent) {
  if (agent.unit().empty()) return IsAgentRunning(agent) ? absl::OkStatus() : StartDetached(agent);
  RETURN_IF_ERROR(UnblockAgent(agent));
  RETURN_IF_ERROR(Systemctl({"start", "--no-block", agent.unit()}).status());
  if (agent.is_enabled()) RETURN_IF_ERROR(Systemctl({"enable", agent.unit()}).status());
  return WaitFor(absl::Seconds(30), [&] {
    return IsAgentRunning(agent) ? absl::OkStatus()
                                 : absl::UnavailableError(agent.unit() + " does not start");
  });
}

std::string LastOutputOf(const AgentProcess& agent) {
  constexpr std::streamoff kShownBytes = 800;
  if (!agent.unit().empty()) {
    return RunForOutput(
               {.name = "journalctl",
                .arguments = {"journalctl", "-q", "-o", "cat", "-n", "8", "-u", agent.unit()},
                .variables = {}})
        .value_or("");
  }
  const ActAsAgent acting(agent);
  std::ifstream file(agent.output(), std::ios::ate);
  const std::streamoff start = std::max<std::streamoff>(file.tellg() - kShownBytes, 0);
  file.seekg(start);
  if (start > 0) file.ignore(kShownBytes, '\n');
  return {std::istreambuf_iterator<char>(file), {}};
}

}  // namespace pharos::agent
