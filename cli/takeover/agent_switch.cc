#include "cli/takeover/agent_switch.h"

#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <optional>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "base/files/file.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "cli/client/processes.h"
#include "cli/client/systemd.h"
#include "cli/client/wait_for.h"
#include "cli/takeover/consul_package.h"
#include "cli/takeover/consul_program.h"
#include "cli/takeover/switch_plan.h"

namespace pharos::agent {
namespace {

// There it takes precedence over any unit of that name, and `systemctl disable` leaves it.
constexpr char kAliasPath[] = "/etc/systemd/system.control/pharos.service";
constexpr char kDropInHeader[] = "# Written by `pharos takeover`; `-undo` removes it.\n";
constexpr char kHeldName[] = "zzz-pharos.conf";

// The unit stays active without its process, and a stop does not make the agent leave.
constexpr char kHeldUnit[] =
    "[Service]\nRestart=no\nRemainAfterExit=yes\nExecStop=\nKillSignal=SIGKILL\n"
    "SuccessExitStatus=SIGKILL 137\n";
// A wrapper's unit that ends with the agent waits at least this long for StartEndedUnit. A restart
// by systemd would also restart the units that require it. The delay is short, because the unit may
// run other programs, and because the drop-in stays if the command is killed.
constexpr absl::Duration kLeastRestartDelay = absl::Seconds(5);

// How long the node may be without an agent while a supervisor could still start one.
constexpr absl::Duration kSupervisorWait = absl::Milliseconds(1500);
// How much longer a supervisor may take, outside of a systemd service and in one.
constexpr absl::Duration kLateSupervisorWait = absl::Milliseconds(1500),
                         kLateServiceWait = absl::Milliseconds(13500);
// The same for a service that is still stopping; systemd allows 90 seconds for that by default.
constexpr absl::Duration kStoppingServiceWait = absl::Minutes(2);
constexpr absl::Duration kLongestPoll = absl::Minutes(1);

// Removes the file if `text` is empty.
absl::Status SetDropIn(const std::string& path, const std::string& text) {
  if (text.empty()) return Exists(path) ? RemoveFile(path) : absl::OkStatus();
  mkdir(std::filesystem::path(path).parent_path().c_str(), 0755);
  return ReplaceFile(path, kDropInHeader + text, 0644);
}

// Keeps systemd from restarting the unit when the agent is killed.
absl::Status HoldUnit(const AgentProcess& agent) {
  const std::string& unit = SwitchedUnit(agent);
  if (unit.empty()) return absl::OkStatus();
  std::string text = kHeldUnit;
  if (agent.unit().empty()) {
    // The value is empty if the query fails. ParseDuration fails from a minute on, which systemd
    // writes as "1min".
    const std::string value = UnitProperty(unit, "RestartUSec");
    absl::Duration delay;
    if (!value.empty() && (!absl::ParseDuration(value, &delay) || delay >= kLeastRestartDelay))
      return absl::OkStatus();
    text = absl::StrCat("[Service]\nRestartSec=", absl::FormatDuration(kLeastRestartDelay), "\n");
  }
  RETURN_IF_ERROR(SetDropIn(DropInPath(unit, kHeldName, "/run"), text));
  return RunSystemctl({"daemon-reload"});
}

// 0.4.0 ran Pharos in a unit of its own, and gave Consul's a condition that fails.
absl::Status SelectSeparateUnit(const Journal& journal, bool is_pharos) {
  const std::string block = DropInPath(journal.consul().unit(), "pharos-takeover.conf");
  if (!journal.consul().unit().empty()) {
    RETURN_IF_ERROR(
        SetDropIn(block, is_pharos ? "[Unit]\nConditionPathExists=!" + block + "\n" : ""));
  }
  RETURN_IF_ERROR(SetDropIn(DropInPath(journal.pharos().unit(), "pharos-takeover.conf"), ""));
  const AgentProcess& next = is_pharos ? journal.pharos() : journal.consul();
  const AgentProcess& other = is_pharos ? journal.consul() : journal.pharos();
  if (next.is_enabled()) RETURN_IF_ERROR(RunSystemctl({"enable", "--no-reload", next.unit()}));
  if (other.unit().empty()) return RunSystemctl({"daemon-reload"});
  return RunSystemctl({"disable", "--now", "--job-mode=ignore-dependencies", other.unit()});
}

absl::Status WriteLauncher(const std::string& config_dir, const Journal& journal) {
  const std::string& unit = journal.consul().unit();
  RETURN_IF_ERROR(ReplaceByLink(DropInPath(unit, kProcessName), journal.pharos().program()));
  return ReplaceFile(DropInPath(unit, kLauncherName), LauncherText(config_dir, journal), 0755);
}

absl::Status SelectInUnit(const std::string& config_dir, const Journal& journal, bool is_pharos) {
  const std::string& unit = journal.consul().unit();
  if (unit != journal.pharos().unit()) return SelectSeparateUnit(journal, is_pharos);
  if (is_pharos && MountsLauncher(journal)) RETURN_IF_ERROR(WriteLauncher(config_dir, journal));
  RETURN_IF_ERROR(SetDropIn(DropInPath(unit, kDropInName), is_pharos ? journal.drop_in() : ""));
  if (!is_pharos && MountsLauncher(journal)) {
    for (const char* name : {kLauncherName, kProcessName})
      RETURN_IF_ERROR(RemoveFile(DropInPath(unit, name)));
  }
  if (journal.pharos().arguments(2).ends_with(kDefaultConfigDir) && !absl::StrContains(unit, "@")) {
    const std::string file = UnitProperty(unit, "FragmentPath");
    RETURN_IF_ERROR(is_pharos ? ReplaceByLink(kAliasPath, file) : SetDropIn(kAliasPath, ""));
  }
  return RunSystemctl({"daemon-reload"});
}

absl::Status CheckRuns(const AgentProcess& agent) {
  return IsAgentRunning(agent) ? absl::OkStatus()
                               : absl::UnavailableError("the agent does not start");
}

// A mere wrapper has ended with the agent, and so has its unit. Returns whether that was so.
bool StartEndedUnit(const std::string& unit) {
  const std::string state = UnitProperty(unit, "SubState");
  if (!IsOneOf(state, {"dead", "failed", "auto-restart"})) return false;
  RunSystemctl({"reset-failed", unit}).IgnoreError();  // It also resets the limit on starts.
  // Unlike a start, a restart does not wait for RestartSec.
  return (state == "auto-restart"
              ? RunSystemctl({"restart", "--no-block", "--job-mode=ignore-dependencies", unit})
              : RunSystemctl({"start", "--no-block", unit}))
      .ok();
}

absl::Status WaitForSupervisor(const AgentProcess& agent, absl::Duration limit,
                               const std::function<bool()>& has_acted) {
  bool may_start = !agent.parent_unit().empty();
  return WaitFor(limit, [&] {
    if (has_acted()) return absl::OkStatus();
    if (may_start && StartEndedUnit(agent.parent_unit())) may_start = false;
    return absl::UnavailableError("no supervisor starts the agent");
  });
}

absl::Status StartByHand(const AgentProcess& agent) {
  RETURN_IF_ERROR(StartDetached(agent));
  // /proc shows its arguments a moment later.
  WaitFor(absl::Seconds(1), [&agent] { return CheckRuns(agent); }).IgnoreError();
  return absl::OkStatus();
}

// Nullopt unless the process is `sleep`.
std::optional<absl::Duration> SleepOf(const std::string& pid) {
  const std::vector<std::string> words = ReadProcList(pid, "cmdline");
  double seconds = 0;
  if (words.size() != 2 || !words[0].ends_with("sleep") ||
      !absl::SimpleAtod(absl::StripSuffix(words[1], "s"), &seconds))
    return std::nullopt;
  return absl::Seconds(seconds);
}

// Whether the unit polls, or has changed its state or started a process since the command began. A
// long sleep only keeps a script alive.
bool SeemsToSupervise(const TakeoverContext& context, const std::string& unit) {
  uint64_t micros = 0;
  if (absl::SimpleAtoi(UnitProperty(unit, "StateChangeTimestampMonotonic"), &micros) &&
      micros > context.start_micros)
    return true;
  return std::ranges::any_of(ListProcesses(), [&](const std::string& pid) {
    if (!IsInUnit(pid, unit)) return false;
    const std::optional<absl::Duration> sleep = SleepOf(pid);
    return sleep ? *sleep <= kLongestPoll : std::ranges::count(context.start_processes, pid) == 0;
  });
}

// Nothing tells a slow supervisor from none. So an agent is started meanwhile, and gives way if the
// supervisor starts its own.
absl::Status StartLinked(const TakeoverContext& context, const Journal& journal,
                         const AgentProcess& agent) {
  const auto runs = [&agent] { return IsAgentRunning(agent); };
  if (WaitForSupervisor(agent, kSupervisorWait, runs).ok()) return absl::OkStatus();
  absl::Duration limit = kLateSupervisorWait;
  if (const std::string& unit = agent.parent_unit(); !unit.empty()) {
    // Such a unit will probably start an agent. Its scripts could stop one that was started
    // meanwhile, or take it for their own.
    if (SeemsToSupervise(context, unit) && WaitForSupervisor(agent, kLateServiceWait, runs).ok())
      return absl::OkStatus();
    const bool is_stopping = UnitProperty(unit, "ActiveState") == "deactivating";
    limit = is_stopping ? kStoppingServiceWait : kLateServiceWait;
  }
  const MonotonicTime deadline = MonotonicTime::Now() + limit;
  absl::Status started = StartByHand(agent);
  RETURN_IF_ERROR(HoldProgram(journal));
  // Also if that agent fails: it may need what only the supervisor provides.
  const bool is_supervised =
      WaitForSupervisor(agent, deadline - MonotonicTime::Now(), IsStartWaiting).ok();
  if (is_supervised) context.Warn(KillAgent(agent));
  RETURN_IF_ERROR(SelectProgram(journal, &agent == &journal.pharos()));
  if (!is_supervised) {
    if (runs()) context.Say("No supervisor has restarted the agent; this command has started it.");
    return started;
  }
  return WaitForSupervisor(agent, absl::Seconds(10), runs).ok() ? absl::OkStatus()
                                                                : StartByHand(agent);
}

absl::Status SetLinkKeeper(const Journal& journal, bool is_wanted) {
  const AgentProcess& consul = journal.consul();
  const std::string& unit = StartingUnit(consul);
  if (unit.empty() || !consul.is_linked()) return absl::OkStatus();
  const std::string path = DropInPath(unit, kLinkKeeperName);
  if (!is_wanted && !Exists(path)) return absl::OkStatus();
  RETURN_IF_ERROR(SetDropIn(path, is_wanted ? LinkKeeperText(journal) : ""));
  return RunSystemctl({"daemon-reload"});
}

}  // namespace

const std::string& SwitchedUnit(const AgentProcess& agent) {
  return agent.is_linked() ? StartingUnit(agent) : agent.unit();
}

absl::Status StopAgent(const Journal& journal, const AgentProcess& agent) {
  RETURN_IF_ERROR(SetLinkKeeper(journal, false));
  RETURN_IF_ERROR(HoldUnit(agent));
  if (agent.is_linked()) RETURN_IF_ERROR(HoldProgram(journal));
  // The unit's script could start the agent again. The unit's restart ends it.
  if (MountsLauncher(journal) && IsAgentRunning(agent))
    RunSystemctl({"kill", "--kill-who=main", "--signal=STOP", agent.unit()}).IgnoreError();
  return KillAgent(agent);
}

absl::Status StartAgent(const TakeoverContext& context, const Journal& journal,
                        const AgentProcess& agent) {
  const bool is_pharos = &agent == &journal.pharos();
  if (agent.is_linked()) RETURN_IF_ERROR(SelectProgram(journal, is_pharos));
  if (agent.unit().empty()) {
    if (IsAgentRunning(agent)) return absl::OkStatus();
    return agent.is_linked() ? StartLinked(context, journal, agent) : StartByHand(agent);
  }
  RETURN_IF_ERROR(SelectInUnit(context.config_dir, journal, is_pharos));
  if (IsAgentRunning(agent)) return absl::OkStatus();
  RETURN_IF_ERROR(
      RunSystemctl({"restart", "--no-block", "--job-mode=ignore-dependencies", agent.unit()}));
  return WaitFor(absl::Seconds(30), [&] {
    // The value of Job is empty once the restart is over.
    if (UnitProperty(agent.unit(), "ActiveState,Job") != "failed") return CheckRuns(agent);
    return absl::FailedPreconditionError(agent.unit() + " has failed:\n" + LastOutputOf(agent));
  });
}

absl::Status FinishSwitch(const TakeoverContext& context, const Journal& journal) {
  const AgentProcess& consul = journal.consul();
  RETURN_IF_ERROR(SetLinkKeeper(journal, !journal.goes_back()));
  if (!SwitchedUnit(consul).empty()) {
    for (const AgentProcess* agent : {&consul, &journal.pharos()})
      RETURN_IF_ERROR(SetDropIn(DropInPath(SwitchedUnit(*agent), kHeldName, "/run"), ""));
    RETURN_IF_ERROR(RunSystemctl({"daemon-reload"}));
    // Bound units have stopped if a wrapper has ended, or an agent has failed to start.
    for (const std::string& unit : journal.bound_units())
      RunSystemctl({"start", "--no-block", unit}).IgnoreError();
  }
  return KeepConsulPackage(context, journal);
}

void StartAnyAgent(const TakeoverContext& context, const Journal& journal) {
  if (IsAgentRunning(journal.consul()) || IsAgentRunning(journal.pharos())) return;
  // Pharos goes first if it has the node's state: it needs no help to stay in DNS.
  for (const bool is_pharos : {true, false}) {
    if (is_pharos && !Exists(journal.data_dir() + "/node-id")) continue;
    AgentProcess agent = is_pharos ? journal.pharos() : journal.consul();
    if (!is_pharos && Exists(ConsulProgram(journal))) agent.set_program(ConsulProgram(journal));
    if (!agent.unit().empty()) agent.add_environment("PATH=/usr/local/bin:/usr/bin:/bin");
    agent.clear_unit();
    if (!StartByHand(agent).ok()) continue;
    absl::SleepFor(absl::Seconds(3));  // A start that fails has ended by then.
    if (!IsAgentRunning(agent)) continue;
    context.streams.err << (is_pharos ? "Pharos" : "Consul")
                        << " runs without a supervisor, so that the node has an agent. Correct the "
                           "fault, end that agent with SIGKILL, and repeat the command.\n";
    return;
  }
}

std::string ReadDropIn(const std::string& unit) {
  const std::string text = ReadFile(DropInPath(unit, kDropInName), size_t{1} << 20).value_or("");
  return std::string(absl::StripPrefix(text, kDropInHeader));
}

}  // namespace pharos::agent
