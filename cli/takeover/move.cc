#include "cli/takeover/move.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <functional>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "agent/node_id.h"
#include "base/files/file.h"
#include "base/status_macros.h"
#include "base/text/url.h"
#include "cli/client/api_command.h"
#include "cli/client/local_api.h"
#include "cli/client/systemd.h"
#include "cli/client/wait_for.h"
#include "cli/import/agent_copy.h"
#include "cli/import/import_heartbeat.h"
#include "cli/import/import_json.h"
#include "cli/import/importer.h"
#include "cli/takeover/agent_switch.h"
#include "cli/takeover/answers.h"
#include "cli/takeover/config_dir.h"
#include "cli/takeover/consul_files.h"
#include "cli/takeover/consul_program.h"
#include "cli/takeover/next_boot.h"
#include "cli/takeover/pool_client.h"
#include "cli/takeover/switch_plan.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

// The node in one of the clusters.
struct Side {
  std::string name;
  const ApiClient& cluster;
  const AgentProcess& process;
  absl::StatusOr<AgentState> (*read_state)(const Config&);
  Config config = {};

  absl::StatusOr<AgentState> ReadState() const {
    const ActAsAgent acting(process);
    return read_state(config);
  }
};

// Gives each check a last result. `entry` has those that the agent keeps only in memory.
void CompleteResults(const CatalogNode& entry, const Config& config, AgentState& state) {
  const absl::Time now = WallTime::Now().date();
  std::map<std::string, KeptTtl> stored = std::exchange(state.results, {});
  const AgentState all = WithConfigured(state, config);
  for (const json& check : entry.checks) {
    const std::string id = TextField(check, "CheckID");
    const auto status = registry::ParseHealth(TextField(check, "Status"));
    if (status && id != kAgentCheck && id != kCopiedAgentCheck &&
        TextField(check, "Type") != "maintenance") {
      state.results[id] = {.status = *status,
                           .output = TextField(check, "Output"),
                           .deadline = now + absl::Minutes(5)};
    }
  }
  for (const auto& [id, check] : all.checks) {
    if (check.ttl == absl::ZeroDuration()) continue;
    if (stored.contains(id)) {
      const bool has_expired = stored[id].deadline <= now;
      state.results[id] =
          !has_expired ? stored[id] : KeptTtl{.output = "TTL expired", .deadline = now + check.ttl};
    } else if (state.results.contains(id)) {
      state.results[id].deadline = now + check.ttl;
    }
  }
}

class Move {
 public:
  Move(const TakeoverContext& context, Journal& journal)
      : context_(context),
        journal_(journal),
        node_(journal.node()),
        consul_{"Consul", context.consul, journal.consul(), ReadConsulState},
        pharos_{"Pharos", context.pharos, journal.pharos(), ReadPharosState} {}

  absl::Status ToPharos();
  absl::StatusOr<bool> ToConsul();
  absl::Status Repair();

 private:
  absl::Status Save() const { return SaveJournal(context_.config_dir, journal_); }
  absl::Status Retry(const std::function<absl::Status()>& step) const {
    return WaitFor(context_.timeout, step);
  }
  absl::StatusOr<CatalogNode> Read(const Side& side) const {
    return ReadCatalogNode(side.cluster, node_);
  }
  static absl::Status Load(Side& side);
  absl::Status SetDirection(bool goes_back);
  absl::Status MakeDataDir() const;
  absl::Status NoteWhatWorks(const Side& old);
  // Without a record in the pool, it uses `otherwise`.
  absl::Status Withdraw(const Side& side, std::optional<gossip::NodeState> otherwise = {}) const;
  absl::Status CopyState(const Side& from, const Side& to,
                         const std::function<absl::Status(AgentState)>& write);
  // Like Retry, but fails at once if the agent has ended.
  absl::Status WaitWhileRunning(const Side& side, absl::Duration limit,
                                const std::function<absl::Status()>& step) const;
  absl::Status WaitForReport(const Side& side) const;
  absl::Status WaitForConsulChecks() const;
  absl::Status Confirm(const Side& next) const;
  absl::Status Release(const Side& old, const Side& next) const;
  absl::Status RemovePharosFiles() const;
  absl::Status CopyConsulChanges() const;
  absl::Status ConfirmRepair() const;

  const TakeoverContext& context_;
  Journal& journal_;
  const std::string node_;
  Side consul_, pharos_;
};

absl::Status Move::Load(Side& side) {
  absl::StatusOr<LoadedConfig> loaded = LoadAgentConfig(side.process);
  if (loaded.ok()) side.config = std::move(loaded->config);
  return Because("cannot read the configuration of " + side.name, loaded.status());
}

absl::Status Move::SetDirection(bool goes_back) {
  if (journal_.goes_back() == goes_back) return absl::OkStatus();
  journal_.set_goes_back(goes_back);
  // If the other agent has not got the state yet, this one's files are still current.
  journal_.set_is_copied(!journal_.is_copied());
  journal_.set_is_finished(false);
  return Save();
}

absl::Status Move::MakeDataDir() const {
  const std::string& path = journal_.data_dir();
  std::error_code error;
  std::filesystem::create_directories(std::filesystem::path(path).parent_path(), error);
  RETURN_IF_ERROR(CreateDirectories(path));
  const takeover::v1::User& user = pharos_.process.user();
  return chown(path.c_str(), user.uid(), user.gid()) == 0 ? absl::OkStatus()
                                                          : FileError("give away", path, errno);
}

absl::Status Move::NoteWhatWorks(const Side& old) {
  if (journal_.is_copied() || !IsAgentRunning(old.process)) return absl::OkStatus();
  const std::vector<std::string> names =
      ResolvedNames(old.config, Read(old).value_or(CatalogNode()));
  journal_.mutable_names()->Assign(names.begin(), names.end());
  const std::string& switched = SwitchedUnit(old.process);
  const std::string bound = switched.empty() ? "" : UnitProperty(switched, "BoundBy");
  for (const absl::string_view unit : absl::StrSplit(bound, ' ', absl::SkipEmpty())) {
    if (RunSystemctl({"is-active", std::string(unit)}).ok())
      journal_.add_bound_units(std::string(unit));
  }
  return Save();
}

absl::Status Move::Withdraw(const Side& side, std::optional<gossip::NodeState> otherwise) const {
  const absl::Status status = [&]() -> absl::Status {
    ASSIGN_OR_RETURN(const PoolClient pool, PoolClient::For(side.cluster, side.config));
    ASSIGN_OR_RETURN(std::optional<gossip::NodeState> member, pool.FindMember(node_));
    if (!member) member = std::move(otherwise);
    return member ? pool.Withdraw(*std::move(member)) : absl::OkStatus();
  }();
  return Because("cannot take the node out of the gossip pool of " + side.name, status);
}

absl::Status Move::CopyState(const Side& from, const Side& to,
                             const std::function<absl::Status(AgentState)>& write) {
  if (journal_.is_copied()) return absl::OkStatus();
  absl::StatusOr<CatalogNode> entry = Read(from);
  if (!entry.ok() || entry->node.is_null()) entry = Read(to);
  RETURN_IF_ERROR(entry.status());
  ASSIGN_OR_RETURN(AgentState state, from.ReadState());
  CompleteResults(*entry, from.config, state);
  {
    const ActAsAgent acting(to.process);
    RETURN_IF_ERROR(write(std::move(state)));
  }
  // A move that is put back is compared with its own start.
  if (journal_.statuses().empty()) {
    for (const json& check : entry->checks)
      (*journal_.mutable_statuses())[TextField(check, "CheckID")] = TextField(check, "Status");
    const NodeInstances instances = entry->Instances();
    journal_.mutable_instances()->insert(instances.begin(), instances.end());
  }
  return absl::OkStatus();
}

absl::Status Move::WaitWhileRunning(const Side& side, absl::Duration limit,
                                    const std::function<absl::Status()>& step) const {
  return WaitFor(limit, [&] {
    if (IsAgentRunning(side.process)) return step();
    return absl::FailedPreconditionError(
        absl::StrFormat("%s has stopped:\n%s", side.name, LastOutputOf(side.process)));
  });
}

absl::Status Move::WaitForReport(const Side& side) const {
  constexpr absl::Duration kRepairInterval = absl::Seconds(5);
  MonotonicTime next_repair = MonotonicTime::Now() + kRepairInterval;
  // Consul retries a report after up to 30 seconds, and longer in a large cluster.
  const absl::Duration more = &side == &consul_ ? absl::Minutes(2) : absl::ZeroDuration();
  absl::Status status = WaitWhileRunning(side, context_.timeout + more, [&]() -> absl::Status {
    ASSIGN_OR_RETURN(const CatalogNode entry, Read(side));
    // An import's last write may land after the agent's first, which would correct it only after a
    // minute.
    if (&side == &pharos_ && !entry.StatusOf(kAgentCheck).empty() &&
        MonotonicTime::Now() >= next_repair) {
      RETURN_IF_ERROR(RestoreNodeId(side.cluster, entry, journal_.node_id()));
      ReloadAgent(side.process);
      next_repair = MonotonicTime::Now() + kRepairInterval;
    }
    if (!entry.IsReportedBy(journal_.node_id()))
      return absl::DeadlineExceededError(side.name + " has not registered the node");
    ASSIGN_OR_RETURN(const json members, ReadList(side.cluster, "agent/members"));
    for (const json& member : members) {
      if (TextField(member, "Name") == node_ && FieldOf(member, "Status") == kAlive)
        return absl::OkStatus();
    }
    return absl::DeadlineExceededError(side.name + " has not joined the gossip pool");
  });
  if (!absl::IsDeadlineExceeded(status)) return status;
  return absl::DeadlineExceededError(
      absl::StrCat(status.message(), ":\n", LastOutputOf(side.process)));
}

// Until the checks have the status that they had before, or have had the time to run.
absl::Status Move::WaitForConsulChecks() const {
  ASSIGN_OR_RETURN(const CatalogNode entry, Read(consul_));
  ASSIGN_OR_RETURN(const AgentState state, consul_.ReadState());
  // Consul's entry may be a copy that lags.
  const auto status_before = [&](const std::string& id) {
    const auto noted = journal_.statuses().find(id);
    return noted != journal_.statuses().end() ? noted->second : entry.StatusOf(id);
  };
  std::vector<std::string> awaited;
  std::set<std::string> ttls;
  absl::Duration longest;
  for (const auto& [id, check] : WithConfigured(state, consul_.config).checks) {
    if (status_before(id).empty()) continue;
    awaited.push_back(id);
    if (check.ttl > absl::ZeroDuration()) ttls.insert(id);
    longest = std::max(longest, check.interval * std::max(check.success_before_passing, 1));
  }
  ApiOptions options;
  options.token = context_.consul.options().token;
  options.timeout = absl::Seconds(5);
  const ApiClient local = LocalApi(consul_.config, options);
  if (longest > absl::ZeroDuration())
    context_.Say("Waiting for Consul to run its checks, which can take " +
                 absl::FormatDuration(longest) + ".");
  absl::Status status =
      WaitWhileRunning(consul_, longest + context_.timeout, [&]() -> absl::Status {
        const ActAsAgent acting(consul_.process);
        ASSIGN_OR_RETURN(const json checks, local.GetJson("agent/checks"));
        // Consul does not read the stored result of a TTL check in a service's file.
        for (const auto& [id, check] : checks.items()) {
          if (!ttls.contains(id)) continue;
          if (TextField(check, "Status") != status_before(id) &&
              TextField(check, "Output").empty()) {
            RETURN_IF_ERROR(local.Put("agent/check/update/" + EncodePathPart(id), {},
                                      json({{"Status", status_before(id)}}).dump()));
          }
          ttls.erase(id);
        }
        for (const std::string& id : awaited) {
          // Until it has reached a server, ACLs hide all checks.
          const json& check = FieldOf(checks, id);
          const std::string now = TextField(check, "Status"), before = status_before(id);
          if (now != before && (now == "critical" || TextField(check, "Output").empty()))
            return absl::UnavailableError(
                absl::StrFormat("the check %s is not %s in Consul", id, before));
        }
        return absl::OkStatus();
      });
  if (absl::IsFailedPrecondition(status)) return status;
  context_.Warn(status);
  return absl::OkStatus();
}

absl::Status Move::Confirm(const Side& next) const {
  constexpr absl::Duration kSettling = absl::Seconds(2);  // For a change to reach the catalog.
  MonotonicTime same_since = MonotonicTime::InfiniteFuture(), differs_since = same_since;
  const auto has_lasted = [&](MonotonicTime& since, bool holds) {
    since = holds ? std::min(since, MonotonicTime::Now()) : MonotonicTime::InfiniteFuture();
    return holds && MonotonicTime::Now() - since >= kSettling;
  };
  const absl::Status status = WaitWhileRunning(next, context_.timeout, [&]() -> absl::Status {
    ASSIGN_OR_RETURN(const AgentState state, next.ReadState());
    ASSIGN_OR_RETURN(const CatalogNode entry, Read(next));
    const AgentState all = WithConfigured(state, next.config);
    absl::Status same = CompareInstances(journal_, all, entry);
    if (has_lasted(differs_since, !same.ok())) return absl::FailedPreconditionError(same.message());
    if (same.ok()) same = CompareNames(journal_, all, next.config);
    for (const auto& [id, check] : all.checks) {
      // Pharos removes a carried result when the check has run.
      if (same.ok() && check.interval > absl::ZeroDuration() && state.results.contains(id))
        same = absl::DeadlineExceededError("the check " + id + " has no result yet");
    }
    if (has_lasted(same_since, same.ok())) return absl::OkStatus();
    return same.ok() ? absl::DeadlineExceededError("the answers were the same only at the end")
                     : same;
  });
  if (!absl::IsDeadlineExceeded(status))
    return Because("the answers of " + next.name + " differ", status);
  context_.Warn(status);
  return absl::OkStatus();
}

// Leaves the node's entry in the old cluster to the import, and its sessions to nobody.
absl::Status Move::Release(const Side& old, const Side& next) const {
  RETURN_IF_ERROR(
      Because("cannot update the node in " + old.name, Retry([&]() -> absl::Status {
                RETURN_IF_ERROR(HandToImport(old.cluster, node_));
                ASSIGN_OR_RETURN(const json sessions,
                                 ReadList(old.cluster, "session/node/" + EncodePathPart(node_)));
                for (const json& session : sessions) {
                  RETURN_IF_ERROR(old.cluster.Put("session/destroy/" + TextField(session, "ID")));
                }
                return absl::OkStatus();
              })));
  // It only shortens the list of members, and fails if the pool has forgotten the node.
  old.cluster.Put("agent/force-leave/" + EncodePathPart(node_), {{"prune", "1"}}).IgnoreError();
  return Because(
      "the answers of " + old.name + " differ", Retry([&]() -> absl::Status {
        ASSIGN_OR_RETURN(const CatalogNode copy, Read(old));
        if (!copy.IsImported())
          return absl::UnavailableError("no import has copied the node from " + next.name);
        ASSIGN_OR_RETURN(const AgentState state, next.ReadState());
        return CompareInstances(journal_, WithConfigured(state, next.config), copy);
      }));
}

absl::Status Move::ToPharos() {
  RETURN_IF_ERROR(SetDirection(false));
  RETURN_IF_ERROR(Load(consul_));
  if (!journal_.is_copied()) {
    RETURN_IF_ERROR(WriteOverrides(context_.config_dir, journal_));
    RETURN_IF_ERROR(MakeDataDir());
  }
  if (journal_.needs_capability()) RETURN_IF_ERROR(AllowLowPorts(pharos_.process.program()));
  RETURN_IF_ERROR(Load(pharos_));
  RETURN_IF_ERROR(NoteWhatWorks(consul_));
  context_.Say("Replacing Consul by Pharos.");
  RETURN_IF_ERROR(StopAgent(journal_, consul_.process));
  RETURN_IF_ERROR(Withdraw(consul_));
  RETURN_IF_ERROR(CopyState(consul_, pharos_, [this](const AgentState& state) {
    LoadNodeId(journal_.node_id(), journal_.data_dir(), node_);
    return WritePharosState(journal_.data_dir(), state);
  }));
  journal_.set_is_copied(true);
  RETURN_IF_ERROR(Save());
  RETURN_IF_ERROR(StartAgent(context_, journal_, pharos_.process));
  context_.Say("Comparing the answers.");
  RETURN_IF_ERROR(WaitForReport(pharos_));
  RETURN_IF_ERROR(Confirm(pharos_));
  RETURN_IF_ERROR(Release(consul_, pharos_));
  RETURN_IF_ERROR(FinishSwitch(context_, journal_));
  journal_.set_is_finished(true);
  journal_.clear_bound_units();
  journal_.clear_statuses();
  journal_.clear_instances();
  journal_.clear_names();
  return Save();
}

absl::Status Move::RemovePharosFiles() const {
  {
    // It was empty before the move.
    const ActAsAgent acting(pharos_.process);
    const std::string& folder = journal_.data_dir();
    for (const std::string& name : ListDirectory(folder).value_or(std::vector<std::string>())) {
      std::error_code error;
      if (name != "lost+found") std::filesystem::remove_all(absl::StrCat(folder, "/", name), error);
      if (error) return FileError("empty", folder, error.value());
    }
  }
  return RemoveOverridesAndJournal(context_.config_dir, journal_);
}

// Whatever fails before Consul runs again is only a warning.
absl::StatusOr<bool> Move::ToConsul() {
  RETURN_IF_ERROR(Load(consul_));
  if (!Load(pharos_).ok()) pharos_.config = consul_.config;
  pharos_.config.data_dir = journal_.data_dir();
  RETURN_IF_ERROR(SetDirection(true));
  if (journal_.is_finished()) {
    RETURN_IF_ERROR(RemovePharosFiles());
    return true;
  }
  if (journal_.names().empty()) context_.Warn(NoteWhatWorks(pharos_));
  context_.Say("Replacing Pharos by Consul.");
  if (!IsAgentRunning(consul_.process)) {
    // The leader removes a node with a serfHealth check unless the pool has a member of that name.
    const auto member = gossip::DecodePushPull(AsOctets(journal_.member()));
    if (member && member->nodes.size() == 1) context_.Warn(Withdraw(consul_, member->nodes[0]));
    context_.Warn(BlockReports(context_.consul, node_, journal_.node_id()));
  }
  RETURN_IF_ERROR(StopAgent(journal_, pharos_.process));
  context_.Warn(Withdraw(pharos_));
  // After a failed move, what Pharos has reported may be wrong. So the import gets the node at
  // once, unless Consul's entry is itself a copy.
  if (!journal_.instances().empty() &&
      Read(consul_).value_or(CatalogNode()).StatusOf(kAgentCheck) == "passing")
    context_.Warn(HandToImport(context_.pharos, node_));
  if (!IsAgentRunning(consul_.process)) {
    // Only after a finished move is Pharos's entry the original.
    if (!journal_.is_copied() && journal_.instances().empty())
      context_.Warn(PruneCopy(context_.consul, node_, Read(pharos_).value_or(CatalogNode())));
    context_.Warn(CopyState(pharos_, consul_, [this](AgentState state) {
      const AgentState all = WithConfigured(state, consul_.config);
      std::erase_if(state.results, [&all](const auto& result) {
        const auto check = all.checks.find(result.first);
        return check == all.checks.end() || check->second.ttl == absl::ZeroDuration();
      });
      // A purge of Consul's package deletes it.
      if (const std::string path = consul_.config.data_dir + "/node-id"; !Exists(path))
        context_.Warn(ReplaceFile(path, journal_.node_id()));
      return WriteConsulState(consul_.config, state);
    }));
  }
  journal_.set_is_copied(true);
  context_.Warn(Save());
  RETURN_IF_ERROR(StartAgent(context_, journal_, consul_.process));
  RETURN_IF_ERROR(Retry([this] { return WaitForConsulChecks(); }));
  RETURN_IF_ERROR(FinishSwitch(context_, journal_));
  RETURN_IF_ERROR(
      Retry([this] { return AllowReports(context_.consul, node_, journal_.node_id()); }));
  context_.Say("Waiting for Consul to report, which can take 30 seconds.");
  RETURN_IF_ERROR(WaitForReport(consul_));
  const absl::Status confirmed = Confirm(consul_);
  context_.Warn(confirmed);
  context_.Warn(Release(pharos_, consul_));
  journal_.set_is_finished(true);
  RETURN_IF_ERROR(Save());
  RETURN_IF_ERROR(RemovePharosFiles());
  return confirmed.ok();
}

// What programs have registered with a Consul that came back. Its older files are outdated.
absl::Status Move::CopyConsulChanges() const {
  std::error_code error;
  auto since = std::filesystem::last_write_time(JournalPath(context_.config_dir), error);
  if (error)
    since = std::filesystem::last_write_time(ConsulCommandPath(context_.config_dir), error);
  const auto read = [&] {
    const ActAsAgent acting(consul_.process);
    return ReadConsulChanges(consul_.config, since);
  };
  ASSIGN_OR_RETURN(const AgentState changes, read());
  const ActAsAgent acting(pharos_.process);
  return WritePharosState(journal_.data_dir(), changes);
}

absl::Status Move::ConfirmRepair() const {
  absl::StatusOr<AclAccess> access;
  absl::Status asked = WaitWhileRunning(pharos_, context_.timeout, [&] {
    access = FindAclAccess(context_.pharos);
    return access.status();
  });
  if (absl::IsFailedPrecondition(asked)) return asked;
  if (asked.ok() && *access != AclAccess::kLimited) return WaitForReport(pharos_);
  context_.Warn(Because("cannot tell whether the node is back in its cluster",
                        asked.ok() ? absl::PermissionDeniedError("-token-file is needed") : asked));
  return absl::OkStatus();
}

absl::Status Move::Repair() {
  const bool has_run = IsAgentRunning(pharos_.process);
  const bool replaces_consul = IsAgentRunning(consul_.process) && Load(consul_).ok();
  if (!has_run) RETURN_IF_ERROR(Load(pharos_));
  if (journal_.needs_capability()) RETURN_IF_ERROR(AllowLowPorts(pharos_.process.program()));
  if (IsAgentRunning(consul_.process)) context_.Say("Replacing Consul by Pharos.");
  // It also keeps a Consul that an installer has put in the link's place.
  if (IsAgentRunning(consul_.process) || consul_.process.is_linked())
    RETURN_IF_ERROR(StopAgent(journal_, consul_.process));
  const bool leaves_cluster = replaces_consul && context_.has_consul;
  if (leaves_cluster) context_.Warn(Withdraw(consul_));
  if (replaces_consul && !has_run)
    context_.Warn(Because("what was registered with Consul is lost", CopyConsulChanges()));
  const absl::Status started = StartAgent(context_, journal_, pharos_.process);
  RETURN_IF_ERROR(FinishSwitch(context_, journal_));
  RETURN_IF_ERROR(started);
  // An inferred journal lacks what the way back needs.
  if (Exists(JournalPath(context_.config_dir))) context_.Warn(Save());
  if (const std::string unit = UnitToEnable(journal_); !unit.empty() && !StartsAtBoot(unit)) {
    context_.Say("Enabling " + unit + ".");
    context_.Warn(RunSystemctl({"enable", unit}));
  }
  if (!has_run) RETURN_IF_ERROR(ConfirmRepair());
  if (leaves_cluster && IsFollowingAgents(context_.consul).value_or(false))
    context_.Warn(Release(consul_, pharos_));
  return absl::OkStatus();
}

}  // namespace

absl::Status RepairMove(const TakeoverContext& context, Journal& journal) {
  return Move(context, journal).Repair();
}

absl::Status MoveToPharos(const TakeoverContext& context, Journal& journal) {
  return Move(context, journal).ToPharos();
}

absl::StatusOr<bool> MoveToConsul(const TakeoverContext& context, Journal& journal) {
  return Move(context, journal).ToConsul();
}

}  // namespace pharos::agent
