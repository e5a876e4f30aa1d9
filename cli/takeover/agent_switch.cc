#include "cli/takeover/agent_switch.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "base/file.h"
#include "base/program_output.h"
#include "base/status_macros.h"
#include "cli/client/systemd.h"
#include "cli/client/wait_for.h"
#include "cli/doctor/service_unit.h"

namespace pharos::agent {
namespace {

// There it takes precedence over any unit of that name, and `systemctl disable` leaves it.
constexpr char kAliasPath[] = "/etc/systemd/system.control/pharos.service";
constexpr char kServiceHook[] = "/usr/lib/pharos/service-hook";

// The unit stays active without its process, and a stop does not make the agent leave.
constexpr char kHeldUnit[] =
    "[Service]\nRestart=no\nRemainAfterExit=yes\nExecStop=\nKillSignal=SIGKILL\n"
    "SuccessExitStatus=SIGKILL 137\n";
// A supervisor's restart waits in this script until the next agent has its state.
constexpr char kHeldProgram[] = "#!/bin/sh\nsleep 0.1\nexec \"$0\" \"$@\"\n";

std::string DropInPath(const char* root, const AgentProcess& agent, const char* name) {
  return absl::StrCat(root, "/systemd/system/", agent.unit(), ".d/", name, ".conf");
}

// Removes the file if `text` is empty.
absl::Status SetDropIn(const std::string& path, const std::string& text) {
  if (text.empty()) return Exists(path) ? RemoveFile(path) : absl::OkStatus();
  mkdir(std::filesystem::path(path).parent_path().c_str(), 0755);
  return ReplaceFile(path, "# Written by `pharos takeover`; `-undo` removes it.\n" + text, 0644);
}

absl::Status ReplaceByLink(const std::string& path, const std::string& target) {
  const std::string temporary = path + ".tmp";
  mkdir(std::filesystem::path(path).parent_path().c_str(), 0755);
  unlink(temporary.c_str());
  if (symlink(target.c_str(), temporary.c_str()) != 0 ||
      rename(temporary.c_str(), path.c_str()) != 0)
    return FileError("replace", path, errno);
  return SyncDirectoryOf(path);
}

std::string UnitWord(const std::string& text) {
  return "\"" + absl::StrReplaceAll(absl::CEscape(text), {{"%", "%%"}}) + "\"";
}

// The drop-in's lines for the command; empty if the unit starts Consul through another program.
std::string PlanExecStart(const AgentProcess& consul, const AgentProcess& pharos) {
  const auto commands = ParseStartCommands(AskSystemctl({"cat", consul.unit()}));
  const std::string loaded = UnitProperty(consul.unit(), "ExecStart");
  if (commands.empty() || !absl::StrContains(loaded, "argv[]=" + consul.arguments(0) + " "))
    return "";
  return absl::StrCat("ExecStart=\nExecStart=", commands.back().prefix, UnitWord(pharos.program()),
                      " ", commands.back().arguments, " ", UnitWord(pharos.arguments(2)), "\n");
}

std::string PlanDropIn(const Journal& journal, const std::string& exec_start) {
  const std::string& unit = journal.consul().unit();
  std::string text = "[Service]\n" + exec_start;
  // Behind a script, the agent may not be the main process.
  const std::string reload = exec_start.empty() ? UnitWord(journal.pharos().program()) + " reload"
                                                : "/bin/sh -c 'kill -HUP $MAINPID'";
  if (UnitProperty(unit, "CanReload") == "no") text += "ExecReload=" + reload + "\n";
  if (journal.config_group() != 0)
    absl::StrAppend(&text, "SupplementaryGroups=", journal.config_group(), "\n");
  if (UnitProperty(unit, "ProtectSystem") == "strict" ||
      !UnitProperty(unit, "ReadOnlyPaths").empty())
    absl::StrAppend(&text, "ReadWritePaths=", UnitWord(journal.data_dir()), "\n");
  // For port 53: `pharos setup` may choose it, and Consul's program may have had the capability.
  if (absl::StrContains(UnitProperty(unit, "CapabilityBoundingSet"), "cap_net_bind_service"))
    text += "AmbientCapabilities=CAP_NET_BIND_SERVICE\n";
  // A filter must not kill the agent for a call that it can do without, such as sched_setattr.
  return text + "SystemCallErrorNumber=EPERM\n";
}

// 0.4.0 ran Pharos in a unit of its own, and gave Consul's a condition that fails.
absl::Status SelectSeparateUnit(const Journal& journal, bool is_pharos) {
  const std::string block = DropInPath("/etc", journal.consul(), "pharos-takeover");
  RETURN_IF_ERROR(
      SetDropIn(block, is_pharos ? "[Unit]\nConditionPathExists=!" + block + "\n" : ""));
  RETURN_IF_ERROR(SetDropIn(DropInPath("/etc", journal.pharos(), "pharos-takeover"), ""));
  const AgentProcess& next = is_pharos ? journal.pharos() : journal.consul();
  const AgentProcess& other = is_pharos ? journal.consul() : journal.pharos();
  if (next.is_enabled()) RETURN_IF_ERROR(RunSystemctl({"enable", "--no-reload", next.unit()}));
  return RunSystemctl({"disable", "--now", "--job-mode=ignore-dependencies", other.unit()});
}

absl::Status SelectInUnit(const Journal& journal, bool is_pharos) {
  const AgentProcess& consul = journal.consul();
  if (consul.unit() != journal.pharos().unit()) return SelectSeparateUnit(journal, is_pharos);
  RETURN_IF_ERROR(
      SetDropIn(DropInPath("/etc", consul, "zz-pharos"), is_pharos ? journal.drop_in() : ""));
  if (journal.pharos().arguments(2).ends_with(kDefaultConfigDir) &&
      !absl::StrContains(consul.unit(), "@")) {
    const std::string file = UnitProperty(consul.unit(), "FragmentPath");
    RETURN_IF_ERROR(is_pharos ? ReplaceByLink(kAliasPath, file) : SetDropIn(kAliasPath, ""));
  }
  return RunSystemctl({"daemon-reload"});
}

absl::Status SelectProgram(const Journal& journal, bool is_pharos) {
  const std::string &path = journal.consul().program(), kept = ConsulProgram(journal);
  if (is_pharos) return ReplaceByLink(path, journal.pharos().program());
  if (rename(kept.c_str(), path.c_str()) != 0 && errno != ENOENT)
    return FileError("restore", path, errno);
  return SyncDirectoryOf(path);
}

}  // namespace

absl::Status PlanSwitch(const TakeoverContext& context, Journal& journal) {
  AgentProcess &consul = *journal.mutable_consul(), &pharos = *journal.mutable_pharos();
  const bool is_packaged = !consul.unit().empty() && Exists(kServiceHook);
  pharos = consul;
  pharos.set_program(is_packaged ? "/usr/bin/pharos" : OwnProgram());
  const std::string arguments[] = {pharos.program(), "agent", "-config-dir=" + context.config_dir};
  pharos.mutable_arguments()->Assign(std::begin(arguments), std::end(arguments));
  if (pharos.output().empty()) pharos.set_output(context.data_dir + "/output.log");
  if (struct stat folder{}; stat(context.config_dir.c_str(), &folder) == 0 && folder.st_gid != 0) {
    journal.set_config_group(folder.st_gid);
    pharos.mutable_user()->add_groups(folder.st_gid);
  }
  const std::string exec_start = consul.unit().empty() ? "" : PlanExecStart(consul, pharos);
  if (!consul.unit().empty()) journal.set_drop_in(PlanDropIn(journal, exec_start));
  const std::filesystem::path program = consul.program();
  if (!exec_start.empty()) {
    context.Say(consul.unit() + " will run " + pharos.program() + ".");
  } else if (context.config_dir == kDefaultConfigDir && FindConsulAgents().size() == 1 &&
             program.filename().string().starts_with("consul") &&
             access(program.parent_path().c_str(), W_OK) == 0) {
    consul.set_is_linked(true);
    pharos.set_is_linked(true);
    context.Say(consul.program() + " will be a link to " + pharos.program() + ".");
  } else if (consul.unit().empty()) {
    context.Say("Warning: whatever starts Consul must start `pharos agent " + arguments[2] +
                "` instead.");
  } else {
    return absl::FailedPreconditionError(
        consul.unit() + " starts Consul through another program, and a link cannot replace " +
        consul.program() + "; run `consul agent` directly in ExecStart");
  }
  return absl::OkStatus();
}

std::string ConsulProgram(const Journal& journal) {
  return journal.consul().program() + (journal.consul().is_linked() ? ".before-pharos" : "");
}

absl::Status StopAgent(const Journal& journal, const AgentProcess& agent) {
  if (!agent.unit().empty()) {
    RETURN_IF_ERROR(SetDropIn(DropInPath("/run", agent, "zzz-pharos"), kHeldUnit));
    RETURN_IF_ERROR(RunSystemctl({"daemon-reload"}));
  }
  if (agent.is_linked()) {
    const std::string &path = journal.consul().program(), kept = ConsulProgram(journal);
    // Not if it is the link or the script already. An installer may have put a newer Consul there.
    if (struct stat file{}; lstat(path.c_str(), &file) == 0 && S_ISREG(file.st_mode) &&
                            ReadFile(path, sizeof kHeldProgram).value_or("") != kHeldProgram) {
      unlink(kept.c_str());
      if (link(path.c_str(), kept.c_str()) != 0) return FileError("keep", path, errno);
    }
    RETURN_IF_ERROR(ReplaceFile(path, kHeldProgram, 0755));
  }
  return KillAgent(agent);
}

absl::Status StartAgent(const TakeoverContext& context, const Journal& journal,
                        const AgentProcess& agent) {
  const bool is_pharos = &agent == &journal.pharos();
  const auto runs = [&agent] {
    return IsAgentRunning(agent) ? absl::OkStatus()
                                 : absl::UnavailableError("the agent does not start");
  };
  if (agent.is_linked()) RETURN_IF_ERROR(SelectProgram(journal, is_pharos));
  if (agent.unit().empty()) {
    // A supervisor goes first. A mere wrapper has ended with the agent, and so has its unit.
    const std::string& parent = agent.parent_unit();
    const int seconds = !agent.is_linked() ? 0 : parent.empty() ? 3 : 15;
    const absl::Status restarted = WaitFor(absl::Seconds(seconds), [&] {
      if (agent.is_linked() && !parent.empty() && !RunSystemctl({"is-active", parent}).ok())
        RunSystemctl({"start", "--no-block", parent}).IgnoreError();
      return runs();
    });
    if (restarted.ok()) return absl::OkStatus();
    if (agent.is_linked()) context.Say("No supervisor has restarted the agent; starting it.");
    RETURN_IF_ERROR(StartDetached(agent));
    WaitFor(absl::Seconds(1), runs).IgnoreError();  // /proc shows its arguments a moment later.
    return absl::OkStatus();
  }
  RETURN_IF_ERROR(SelectInUnit(journal, is_pharos));
  if (runs().ok()) return absl::OkStatus();
  RETURN_IF_ERROR(
      RunSystemctl({"restart", "--no-block", "--job-mode=ignore-dependencies", agent.unit()}));
  return WaitFor(absl::Seconds(30), [&] {
    // The value of Job is empty once the restart is over.
    if (UnitProperty(agent.unit(), "ActiveState,Job") != "failed") return runs();
    return absl::FailedPreconditionError(agent.unit() + " has failed:\n" + LastOutputOf(agent));
  });
}

absl::Status FinishSwitch(const Journal& journal) {
  const AgentProcess& consul = journal.consul();
  if (!consul.unit().empty()) {
    RETURN_IF_ERROR(SetDropIn(DropInPath("/run", consul, "zzz-pharos"), ""));
    RETURN_IF_ERROR(SetDropIn(DropInPath("/run", journal.pharos(), "zzz-pharos"), ""));
    RETURN_IF_ERROR(RunSystemctl({"daemon-reload"}));
    // They have stopped if an agent has failed to start.
    for (const std::string& unit : journal.bound_units())
      RunSystemctl({"start", "--no-block", unit}).IgnoreError();
  }
  if (!Exists(kServiceHook) || (journal.drop_in().empty() && !consul.is_linked()))
    return absl::OkStatus();
  const char* const verb = journal.goes_back() ? "release-consul" : "keep-consul";
  return RunForOutput({kServiceHook, {kServiceHook, verb}, {}}).status();
}

}  // namespace pharos::agent
