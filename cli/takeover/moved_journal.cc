#include "cli/takeover/moved_journal.h"

#include <sys/stat.h>

#include <cerrno>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "base/files/file.h"
#include "base/files/text_file.h"
#include "base/lifecycle/service_manager.h"
#include "base/status_macros.h"
#include "cli/client/systemd.h"
#include "cli/takeover/agent_process.h"
#include "cli/takeover/agent_switch.h"
#include "cli/takeover/consul_package.h"
#include "cli/takeover/consul_program.h"
#include "cli/takeover/next_boot.h"
#include "cli/takeover/switch_plan.h"
#include "config/syntax/hcl.h"

namespace pharos::agent {
namespace {

absl::StatusOr<AgentProcess> InferConsul(const std::string& config_dir, const Config& config) {
  for (const AgentProcess& running : FindConsulAgents()) {
    const absl::StatusOr<LoadedConfig> loaded = LoadAgentConfig(running);
    if (loaded.ok() && loaded->config.node_name == config.node_name) return running;
  }
  ASSIGN_OR_RETURN(const std::string text,
                   ReadTextFile(ConsulCommandPath(config_dir), kConfigOctetsMax));
  ASSIGN_OR_RETURN(const ConsulCommand command, ConsulCommand::Parse(text));
  AgentProcess consul;
  consul.set_directory(command.directory);
  struct stat data {};
  if (stat(config.data_dir.c_str(), &data) != 0) return FileError("use", config.data_dir, errno);
  consul.mutable_user()->set_uid(data.st_uid);
  consul.mutable_user()->set_gid(data.st_gid);
  if (config_dir == kDefaultConfigDir && HasSystemd()) {
    if (const std::string unit = UnitProperty(kPharosUnit, "Id"); unit != kPharosUnit)
      consul.set_unit(unit);
  }
  consul.set_program(Exists("/usr/local/bin/consul") ? "/usr/local/bin/consul" : "/usr/bin/consul");
  consul.add_arguments(consul.program());
  consul.add_arguments("agent");
  for (const std::string& option : command.options) consul.add_arguments(option);
  return consul;
}

// Whether the operator has replaced Consul's unit by one of their own.
bool HasLeftConsulUnit(const std::string& config_dir, const Journal& journal) {
  const std::string& unit = StartingUnit(journal.consul());
  if (unit.empty() || unit != StartingUnit(journal.pharos())) return false;
  const std::string own =
      UnitProperty(kPharosUnit, "FragmentPath") == "/etc/systemd/system/pharos.service"
          ? kPharosUnit
          : FindUnitOfPharos(config_dir);
  // A scheduler's unit, such as cron, may contain an agent that was started by hand.
  const bool is_for_pharos =
      !own.empty() && absl::StrContains(AskSystemctl({"cat", own}), "pharos");
  return is_for_pharos && StartsAtBoot(own) && FindStartObstacle(own).empty() &&
         !StartsAtBoot(unit) && !IsAgentRunning(journal.consul());
}

}  // namespace

absl::StatusOr<Journal> InferJournal(const std::string& config_dir) {
  if (!IsMovedNode(config_dir)) return absl::NotFoundError("the node has not moved");
  const absl::StatusOr<LoadedConfig> loaded = LoadNodeConfig({.paths = {config_dir}});
  if (!loaded.ok()) return absl::FailedPreconditionError(loaded.status().message());
  const Config& config = loaded->config;
  Journal journal;
  journal.set_is_copied(true);
  journal.set_is_finished(true);
  journal.set_node(config.node_name);
  journal.set_data_dir(config.data_dir);
  const std::string id = ReadFile(config.data_dir + "/node-id", 64).value_or(config.node_id);
  journal.set_node_id(std::string(absl::StripAsciiWhitespace(id)));

  AgentProcess &consul = *journal.mutable_consul(), &pharos = *journal.mutable_pharos();
  const absl::StatusOr<AgentProcess> found = InferConsul(config_dir, config);
  if (!found.ok()) return absl::FailedPreconditionError(found.status().message());
  consul = *found;
  if (!consul.unit().empty()) journal.set_drop_in(ReadDropIn(consul.unit()));
  consul.set_is_linked(!ReplacesCommand(journal) && Exists(consul.program() + kKeptConsulSuffix));
  pharos = consul;
  pharos.set_program(IsPharosPackaged() ? "/usr/bin/pharos" : OwnProgram());
  const std::string arguments[] = {pharos.program(), "agent", "-config-dir=" + config_dir};
  pharos.mutable_arguments()->Assign(std::begin(arguments), std::end(arguments));
  pharos.set_output(config.data_dir + "/output.log");
  if (struct stat folder{}; stat(config_dir.c_str(), &folder) == 0 && folder.st_gid != 0)
    pharos.mutable_user()->add_groups(folder.st_gid);
  return journal;
}

bool IsStillMoved(const std::string& config_dir, const Journal& journal) {
  if (HasLeftConsulUnit(config_dir, journal)) return false;
  if (journal.consul().is_linked() && IsOwnReplacement(journal.consul().program())) return false;
  // 0.4.0 left no mark but the journal, and used a unit of its own.
  return IsMovedNode(config_dir) || journal.consul().unit() != journal.pharos().unit();
}

}  // namespace pharos::agent
