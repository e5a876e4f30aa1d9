#include "cli/takeover/switch_plan.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "base/files/file.h"
#include "base/machine/program_output.h"
#include "base/text/shell_word.h"
#include "base/text/text.h"
#include "cli/client/systemd.h"
#include "cli/client/unit_file.h"
#include "cli/doctor/service_unit.h"
#include "cli/takeover/config_dir.h"
#include "cli/takeover/consul_package.h"
#include "cli/takeover/consul_program.h"

namespace pharos::agent {
namespace {

// The directory of Pharos's program without the launcher, as the unit sees it.
constexpr char kProgramMount[] = "/run/pharos-program";
constexpr size_t kFileBytesMax = 1 << 20;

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

// The drop-in's line for the launcher; empty if systemd cannot mount it. An old systemd cannot, and
// in a container systemd may skip mounts silently, so a transient unit tries it.
std::string PlanMounts(const AgentProcess& consul, const AgentProcess& pharos) {
  const std::string launcher = DropInPath(consul.unit(), kLauncherName), path = LaunchPath(consul);
  const std::string folder = std::filesystem::path(pharos.program()).parent_path();
  if (!IsAlphanumericOr("/._-@+", launcher + path + folder)) return "";
  const std::vector<std::string> trial = {"systemd-run",
                                          "--quiet",
                                          "--collect",
                                          "--service-type=oneshot",
                                          "--property=BindReadOnlyPaths=/bin/sh:" + path,
                                          "/usr/bin/test",
                                          path,
                                          "-ef",
                                          "/bin/sh"};
  if (!RunForOutput({trial[0], trial, {}}).ok()) return "";
  // A script may change the program's mode or owner, unless the unit protects it.
  const bool is_protected = IsReadOnlyFor(consul, path);
  return absl::StrFormat("Bind%sPaths=%s:%s\nBindReadOnlyPaths=-%s:%s:norbind\n",
                         is_protected ? "ReadOnly" : "", launcher, path, folder, kProgramMount);
}

// Whether a file in `config_dir` names /run/pharos, and that is not another program's directory.
bool NeedsRuntimeDirectory(const std::string& config_dir, const takeover::v1::User& user) {
  struct stat folder {};
  if (stat("/run/pharos", &folder) == 0 &&
      (folder.st_uid != user.uid() || folder.st_gid != user.gid()))
    return false;
  const auto names = ListDirectory(config_dir).value_or(std::vector<std::string>());
  return std::ranges::any_of(names, [&config_dir](const std::string& name) {
    const std::string path = config_dir + "/" + name;
    std::error_code error;
    return std::filesystem::is_regular_file(path, error) &&
           absl::StrContains(ReadFile(path, kFileBytesMax).value_or(""), "/run/pharos/");
  });
}

std::string PlanDropIn(const std::string& config_dir, const Journal& journal,
                       const std::string& exec_start) {
  const std::string& unit = journal.consul().unit();
  std::string text = "[Service]\n" + exec_start;
  // Behind a script, the agent may not be the main process.
  const std::string reload = exec_start.empty() ? UnitWord(journal.pharos().program()) + " reload"
                                                : "/bin/sh -c 'kill -HUP $MAINPID'";
  if (UnitProperty(unit, "CanReload") == "no") text += "ExecReload=" + reload + "\n";
  if (journal.config_group() != 0)
    absl::StrAppend(&text, "SupplementaryGroups=", journal.config_group(), "\n");
  if (UnitProperty(unit, "ProtectSystem") == "strict" ||
      !UnitProperty(unit, "ReadOnlyPaths").empty()) {
    absl::StrAppend(&text, "ReadWritePaths=", UnitWord(journal.data_dir()), " -", kLogDirectory,
                    "\n");
  }
  // As in the package's unit. A second directory would change $RUNTIME_DIRECTORY.
  if (config_dir == kDefaultConfigDir) {
    absl::StrAppend(&text, "EnvironmentFile=-", config_dir, "/pharos.env\n");
    const std::string user = UnitProperty(unit, "User").empty() ? "0" : UnitProperty(unit, "UID");
    // Other programs may have their sockets there, so it is kept at a stop.
    if (UnitProperty(unit, "RuntimeDirectory").empty() &&
        user == absl::StrCat(journal.consul().user().uid()) &&
        NeedsRuntimeDirectory(config_dir, journal.consul().user())) {
      text += "RuntimeDirectory=pharos\nRuntimeDirectoryPreserve=yes\n";
      if (struct stat folder{}; stat("/run/pharos", &folder) == 0)
        absl::StrAppendFormat(&text, "RuntimeDirectoryMode=%04o\n", folder.st_mode & ALLPERMS);
    }
  }
  // For port 53: `pharos setup` may choose it, and Consul's program may have had the capability.
  if (absl::StrContains(UnitProperty(unit, "CapabilityBoundingSet"), "cap_net_bind_service"))
    text += "AmbientCapabilities=CAP_NET_BIND_SERVICE\n";
  // A filter must not kill the agent for a call that it can do without, such as sched_setattr.
  return text + "SystemCallErrorNumber=EPERM\n";
}

bool CanLink(const std::string& config_dir, const std::filesystem::path& program) {
  return config_dir == kDefaultConfigDir && FindConsulAgents().size() <= 1 &&
         program.filename().string().starts_with("consul") &&
         access(program.parent_path().c_str(), W_OK) == 0;
}

// A role that manages other drop-ins may remove those that it does not know.
bool HasOtherDropIns(const std::string& unit) {
  const auto names = ListDirectory(DropInPath(unit, "")).value_or(std::vector<std::string>());
  return std::ranges::any_of(names, [](const std::string& name) {
    return name.ends_with(".conf") && !name.starts_with("zz-pharos");
  });
}

// The ExecStop lines of an init script's unit, with the operator's drop-ins applied.
std::string StopCommands(const std::string& unit, const std::string& script) {
  std::string commands = absl::StrCat("ExecStop=", UnitWord(script), " stop\n");
  const std::vector<std::string> paths = absl::StrSplit(UnitProperty(unit, "DropInPaths"), ' ');
  for (const std::string& path : paths) {
    if (absl::StrContains(path, "zz-pharos")) continue;
    for (const UnitAssignment& line : ParseUnitFile(ReadFile(path, kFileBytesMax).value_or(""))) {
      if (line.key != "ExecStop") continue;
      commands = line.value.empty() ? "" : absl::StrCat(commands, "ExecStop=", line.value, "\n");
    }
  }
  return commands;
}

void DescribeLink(const TakeoverContext& context, const Journal& journal) {
  const std::string &path = journal.consul().program(), &unit = StartingUnit(journal.consul());
  context.Say(path + " will be a link to " + journal.pharos().program() + ".");
  context.Say(absl::StrCat(
      "Change your role or package selection so that it no longer installs ", path,
      ". If it replaces the link, Consul runs again at the agent's next start",
      unit.empty() ? "" : " that is not a start of " + unit, ". `cp` would overwrite Pharos."));
}

}  // namespace

absl::Status PlanSwitch(const TakeoverContext& context, Journal& journal) {
  AgentProcess &consul = *journal.mutable_consul(), &pharos = *journal.mutable_pharos();
  const bool has_unit = !consul.unit().empty();
  pharos = consul;
  pharos.set_program(has_unit && IsPharosPackaged() ? "/usr/bin/pharos" : OwnProgram());
  const std::string arguments[] = {pharos.program(), "agent", "-config-dir=" + context.config_dir};
  pharos.mutable_arguments()->Assign(std::begin(arguments), std::end(arguments));
  if (pharos.output().empty()) pharos.set_output(journal.data_dir() + "/output.log");
  if (struct stat folder{}; stat(context.config_dir.c_str(), &folder) == 0 && folder.st_gid != 0) {
    journal.set_config_group(folder.st_gid);
    pharos.mutable_user()->add_groups(folder.st_gid);
  }
  const std::string exec_start = has_unit ? PlanExecStart(consul, pharos) : "";
  const bool can_link = CanLink(context.config_dir, consul.program());
  const bool keeps_command = has_unit && exec_start.empty();
  // Mounts change more for the unit's processes than a link does.
  const std::string mounts = keeps_command && !can_link ? PlanMounts(consul, pharos) : "";
  if (has_unit) journal.set_drop_in(PlanDropIn(context.config_dir, journal, exec_start) + mounts);
  if (!exec_start.empty() || !mounts.empty()) {
    context.Say(consul.unit() + " will run " + pharos.program() + ".");
    if (!mounts.empty() || HasOtherDropIns(consul.unit())) {
      context.Say("If your role purges " + DropInPath(consul.unit(), "") +
                  ", make it keep what this command adds there. Otherwise Consul runs again.");
    }
  } else if (can_link) {
    consul.set_is_linked(true);
    pharos.set_is_linked(true);
    DescribeLink(context, journal);
  } else if (!has_unit) {
    context.Say("Warning: whatever starts Consul must start `pharos agent -config-dir=" +
                ShellWord(context.config_dir) + "` instead.");
  } else {
    return absl::FailedPreconditionError(
        consul.unit() +
        " starts Consul through another program, and neither a mount nor a link "
        "can replace " +
        consul.program() + "; run `consul agent` directly in ExecStart");
  }
  if (keeps_command) {
    context.Say(absl::StrFormat("If a script of %s installs Consul, remove that step: it could %s.",
                                consul.unit(), mounts.empty() ? "bring Consul back" : "fail"));
  }
  if (const std::string path = context.config_dir + "/pharos.env"; !has_unit && Exists(path))
    context.Say("Warning: " + path +
                " has no effect; set its variables where the agent is started.");
  return absl::OkStatus();
}

std::string DropInPath(const std::string& unit, const char* name, const char* root) {
  return absl::StrCat(root, "/systemd/system/", unit, ".d/", name);
}

bool ReplacesCommand(const Journal& journal) {
  return absl::StrContains(journal.drop_in(), "ExecStart=");
}

bool MountsLauncher(const Journal& journal) {
  return absl::StrContains(journal.drop_in(), kLauncherName);
}

std::string LauncherText(const std::string& config_dir, const Journal& journal) {
  const std::filesystem::path program = journal.pharos().program();
  // Under Consul's name, the agent adds the default directory itself.
  const std::string keep_name =
      config_dir != kDefaultConfigDir
          ? ""
          : absl::StrFormat("[ ! -x %1$s ] || [ \"$0\" -ef %1$s ] || exec %1$s \"$@\"\n",
                            ShellWord(DropInPath(journal.consul().unit(), kProcessName)));
  return absl::StrFormat(R"(#!/bin/sh
# Written by `pharos takeover`. The unit sees this script in place of Consul's program.
program=%s
# If that is a link to Pharos, the script hides Pharos too.
[ ! "$0" -ef "$program" ] || program=%s
[ "$1" = agent ] || exec "$program" "$@"
%sexec "$program" "$@" %s
)",
                         ShellWord(program), ShellWord(kProgramMount / program.filename()),
                         keep_name, ShellWord("-config-dir=" + config_dir));
}

std::string LinkKeeperText(const Journal& journal) {
  const std::string& unit = StartingUnit(journal.consul());
  // It has no effect on a node that no longer counts as moved, nor once the drop-in is deleted and
  // systemd has not been reloaded.
  const std::string command = absl::StrCat(
      "-+/bin/sh -c '[ ! -e \"$$3\" ] || [ ! -e ", ConsulCommandPath(kDefaultConfigDir), " ] || ",
      R"([ ! -x "$$2" ] || readlink -e "$$0" | grep -q "/pharos[^/]*$$" || )",
      R"(grep -qsF pharos "$$0" || )",  // As in IsOwnReplacement.
      R"({ [ ! -e "$$0" ] || ln -fT "$$0" "$$1"; ln -sfT "$$2" "$$0"; }' )",
      UnitWord(journal.consul().program()), " ", UnitWord(ConsulProgram(journal)), " ",
      UnitWord(journal.pharos().program()), " ", UnitWord(DropInPath(unit, kLinkKeeperName)), "\n");
  std::string text = "[Service]\nExecStartPre=" + command;
  // An init script needs the link to find the process that it stops.
  const std::string script = UnitProperty(unit, "SourcePath");
  if (absl::StrContains(script, "/init.d/"))
    absl::StrAppend(&text, "ExecStop=\nExecStop=", command, StopCommands(unit, script));
  return text;
}

const std::string& StartingUnit(const AgentProcess& agent) {
  return agent.unit().empty() ? agent.parent_unit() : agent.unit();
}

}  // namespace pharos::agent
