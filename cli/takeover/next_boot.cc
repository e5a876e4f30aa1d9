#include "cli/takeover/next_boot.h"

#include <unistd.h>

#include <filesystem>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "base/files/file.h"
#include "base/machine/program_output.h"
#include "base/text/shell_word.h"
#include "base/text/text.h"
#include "cli/client/systemd.h"
#include "cli/doctor/service_unit.h"
#include "cli/takeover/agent_process.h"
#include "cli/takeover/agent_switch.h"
#include "cli/takeover/consul_program.h"
#include "cli/takeover/switch_plan.h"
#include "re2/re2.h"

namespace pharos::agent {
namespace {

using enum NextBoot::Agent;

bool IsWantedAtBoot(const std::string& unit, std::set<std::string>& seen) {
  constexpr size_t kUnitsMax = 64;
  if (!seen.insert(unit).second || seen.size() > kUnitsMax) return false;
  // Unlike the properties, this is read from the disk. It fails for a disabled unit.
  const absl::StatusOr<std::string> state =
      RunForOutput({unit, {"/bin/sh", "-c", "systemctl is-enabled \"$0\" 2>/dev/null", unit}, {}});
  if (state.value_or("") == "enabled\n") return true;
  const std::string others = UnitProperty(unit, "WantedBy,RequiredBy,BoundBy,UpheldBy,TriggeredBy");
  for (const absl::string_view word :
       absl::StrSplit(others, absl::ByAnyChar(" \n"), absl::SkipEmpty())) {
    const std::string other(word);
    const bool is_goal =
        IsOneOf(other, {"default.target", "graphical.target", "multi-user.target"});
    // A generator enables its units again at each boot.
    const bool is_lasting =
        state.ok() && (*state != "enabled-runtime\n" ||
                       Exists(absl::StrCat("/run/systemd/generator/", other, ".wants/", unit)));
    if (is_goal ? is_lasting : IsWantedAtBoot(other, seen)) return true;
  }
  return false;
}

bool LeadsToPharos(const std::string& path) { return !PharosBehind(path).empty(); }

// The first program of the unit's start that does not exist, and is not mounted either.
std::string FindMissingProgram(const std::string& unit) {
  const std::string commands = UnitProperty(unit, "ExecStartPre,ExecStart");
  const std::string mounts = UnitProperty(unit, "BindPaths,BindReadOnlyPaths");
  const RE2 required(R"(\{ path=(/\S+) ;.*? ; ignore_errors=(\w+))");
  std::string path, may_fail;
  for (re2::StringPiece rest = commands; RE2::FindAndConsume(&rest, required, &path, &may_fail);) {
    if (may_fail == "no" && !Exists(path) && !absl::StrContains(mounts, ":" + path)) return path;
  }
  return "";
}

// An installer may also point the link that Consul was started by at another version.
std::string FindReplacedLink(const AgentProcess& consul) {
  if (!LeadsToPharos(consul.program())) return consul.program();
  for (const char* const folder : {"/", "/usr/local/bin", "/usr/bin"}) {
    std::error_code error;
    const std::string path = std::filesystem::path(folder) / consul.arguments(0);
    if (std::filesystem::is_symlink(path, error)) return LeadsToPharos(path) ? "" : path;
    if (std::filesystem::is_regular_file(path, error)) break;
  }
  return "";
}

NextBoot JudgeLink(const Journal& journal) {
  const std::string replaced = FindReplacedLink(journal.consul());
  const std::string& unit = StartingUnit(journal.consul());
  const bool is_restored_at_start = !unit.empty() && Exists(DropInPath(unit, kLinkKeeperName)) &&
                                    Exists(ConsulCommandPath(kDefaultConfigDir));
  if (replaced.empty() || (replaced == journal.consul().program() && is_restored_at_start))
    return {};
  if (!Exists(replaced)) return {kNone, replaced + " is missing"};
  return {kConsul, replaced + " is no longer a link to Pharos",
          replaced == journal.consul().program()
              ? ""
              : absl::StrCat("ln -sfT ", ShellPath(journal.consul().program()), " ",
                             ShellPath(replaced))};
}

// With that of its program, if that is a script.
std::string TextOf(const StartCommand& command) {
  constexpr size_t kScriptBytesMax = 64 << 10;
  return absl::StrCat(command.program, " ", command.arguments, "\n",
                      ReadFile(command.program, kScriptBytesMax).value_or(""));
}

// The unit that exists to run the agent, directly or through a script. Empty if there is none, as
// with cron or a supervisor of several programs.
std::string DedicatedUnit(const AgentProcess& agent) {
  const std::string& parent = agent.parent_unit();
  if (parent.empty() || !agent.is_linked()) return agent.unit();
  const auto commands = ParseStartCommands(AskSystemctl({"cat", parent}));
  return !commands.empty() && absl::StrContains(TextOf(commands.back()), "consul") ? parent : "";
}

// The unit or its script may have been changed to run another version's program.
NextBoot JudgeLauncher(const Journal& journal, const StartCommand& command) {
  const std::string& unit = journal.consul().unit();
  if (const std::string launcher = DropInPath(unit, kLauncherName);
      access(launcher.c_str(), X_OK) != 0)
    return {kNone, launcher + (Exists(launcher) ? " is not executable" : " is missing")};
  const std::string text = TextOf(command);
  const std::string drop_in = ReadDropIn(unit);
  std::string path, hidden;
  std::error_code error;
  if (!RE2::PartialMatch(
          text, R"re((?m)^(?:[^#\n]*\s)?['"]?(/(?:[\w./+-]*/)?consul[\w.-]*)"? agent)re", &path) ||
      !RE2::PartialMatch(drop_in, absl::StrCat(kLauncherName, R"(:(\S+))"), &hidden) ||
      !Exists(path) || std::filesystem::equivalent(path, hidden, error) || LeadsToPharos(path))
    return {};
  return {kConsul, absl::StrCat(unit, " runs ", path),
          absl::StrCat("grep -n ", ShellPath(hidden), " ", ShellPath(DropInPath(unit, kDropInName)),
                       "  # change it to ", path)};
}

NextBoot JudgeCommand(const Journal& journal) {
  const std::string& unit = journal.consul().unit();
  const std::string drop_in = DropInPath(unit, kDropInName);
  // The last one counts, and the operator may have made it run Pharos.
  const auto commands = ParseStartCommands(AskSystemctl({"cat", unit}));
  if (!commands.empty() && LeadsToPharos(commands.back().program) &&
      absl::StrContains(commands.back().arguments, "agent") &&
      (Exists(drop_in) || !MountsLauncher(journal))) {
    return {};
  }
  if (!Exists(drop_in) && !commands.empty() && !MountsLauncher(journal) &&
      RE2::PartialMatch(TextOf(commands.back()), R"((?m)^[^#\n]*pharos['"]? agent)"))
    return {kUnknown, absl::StrCat(unit, " runs Pharos through ", commands.back().program)};
  if (!Exists(drop_in)) return {kConsul, drop_in + " is missing"};
  if (commands.empty()) return {kUnknown, "systemd does not show the command of " + unit};
  if (MountsLauncher(journal)) return JudgeLauncher(journal, commands.back());
  if (absl::StrContains(commands.back().arguments, journal.pharos().program()))
    return {kUnknown, absl::StrCat(unit, " runs Pharos through ", commands.back().program)};
  return {
      kConsul, absl::StrCat(unit, " runs ", commands.back().program),
      "systemctl cat " + ShellWord(unit) + "  # remove the ExecStart that follows that of Pharos"};
}

}  // namespace

std::string NextBoot::Describe() const {
  if (agent == kPharos) return "Pharos will start at the next boot";
  return absl::StrCat(agent == kConsul ? "Consul will start at the next boot"
                      : agent == kNone ? "No agent will start at the next boot"
                                       : "It is unknown what will start at the next boot",
                      ": ", reason);
}

NextBoot FindNextBoot(const Journal& journal) {
  const AgentProcess &consul = journal.consul(), &pharos = journal.pharos();
  const std::string& unit = StartingUnit(pharos);
  // The operator may have pointed the link or the drop-in at another copy of Pharos.
  const bool has_other_program = pharos.is_linked()
                                     ? LeadsToPharos(consul.program())
                                     : !pharos.unit().empty() && !MountsLauncher(journal);
  if (!has_other_program && access(pharos.program().c_str(), X_OK) != 0) {
    return {kNone, pharos.program() + " is missing",
            "ls -l " + ShellPath(pharos.program()) + "  # install Pharos again"};
  }
  if (const std::string obstacle = unit.empty() ? "" : FindStartObstacle(unit); !obstacle.empty())
    return {kNone, obstacle,
            "systemctl cat " + ShellWord(unit) + "  # restore the unit and what it needs"};
  if (const std::string path = unit.empty() ? "" : FindMissingProgram(unit);
      !path.empty() && !(pharos.is_linked() && path == consul.program())) {
    return {kNone, absl::StrCat(unit, " runs ", path, ", which is missing"),
            "systemctl cat " + ShellWord(unit) + "  # restore that program, or remove its line"};
  }
  NextBoot next;
  if (pharos.is_linked()) {
    next = JudgeLink(journal);
  } else if (consul.unit() == pharos.unit()) {
    if (!consul.unit().empty()) next = JudgeCommand(journal);
  } else if (!consul.unit().empty() && StartsAtBoot(consul.unit()) &&
             FindStartObstacle(consul.unit()).empty()) {
    next = {kConsul, consul.unit() + " is enabled"};
  }
  if (next.is_wrong()) return next;
  const bool is_dedicated = !DedicatedUnit(pharos).empty();
  if (!unit.empty() && !StartsAtBoot(unit))
    return {kNone, unit + " is not enabled",
            UnitToEnable(journal).empty() ? "systemctl enable " + ShellWord(unit) : ""};
  if (journal.needs_capability() &&
      !HasFileCapabilities(pharos.is_linked() && has_other_program ? consul.program()
                                                                   : pharos.program()))
    return {kNone, pharos.program() + " has lost the capability for ports below 1024"};
  return is_dedicated ? next : NextBoot{kUnknown, "systemd does not start the agent itself"};
}

std::string UnitToEnable(const Journal& journal) {
  const std::string unit = DedicatedUnit(journal.pharos());
  const RE2 agent_name(R"((consul|pharos)([-_](agent|client))?(@.*)?\.service)");
  return ReplacesCommand(journal) || RE2::FullMatch(unit, agent_name) ? unit : "";
}

bool StartsAtBoot(const std::string& unit) {
  std::set<std::string> seen;
  return IsWantedAtBoot(unit, seen);
}

std::string FindStartObstacle(const std::string& unit) {
  const std::string state = UnitProperty(unit, "LoadState");
  if (IsOneOf(state, {"masked", "bad-setting", "error"})) return unit + " has the state " + state;
  if (state == "not-found" || (state == "loaded" && !Exists(UnitProperty(unit, "FragmentPath"))))
    return "the file of " + unit + " is missing";
  for (const PathCondition& condition : ParsePathConditions(AskSystemctl({"cat", unit}))) {
    // What is there now says nothing about the time of a start.
    if (condition.path.starts_with("/run/") || condition.path.starts_with("/var/run/")) continue;
    std::error_code error;
    const bool holds =
        Exists(condition.path) &&
        !(condition.needs_content && std::filesystem::is_empty(condition.path, error));
    if (holds == condition.is_negated) return unit + " has " + condition.setting;
  }
  return "";
}

}  // namespace pharos::agent
