#include "cli/import/importer.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/status_macros.h"
#include "kv/import_faults.h"
#include "net/http/url.h"

namespace pharos::agent {
namespace {

absl::Status FromSource(const absl::Status& status) {
  return absl::UnavailableError("cannot read the source: " + std::string(status.message()));
}

absl::Status FromTarget(const absl::Status& status) {
  if (status.ok()) return status;
  return absl::UnavailableError("cannot read the target: " + std::string(status.message()));
}

absl::Status ToTarget(const absl::Status& status) {
  if (status.ok()) return status;
  return absl::UnavailableError("cannot write to the target: " + std::string(status.message()));
}

std::string AddressOf(const ApiClient& cluster) {
  const ApiOptions& at = cluster.options();
  return absl::StrCat(at.unix_path.empty() ? net::RedactUrl(at.base_url) : at.unix_path,
                      at.datacenter.empty() ? "" : "?dc=", at.datacenter);
}

absl::StatusOr<SourceState> ReadWholeState(const ApiClient& source) {
  ASSIGN_OR_RETURN(SourceState state, ReadSourceIndexes(source));
  // Consul leaves out what a token may not read, and may not say so.
  ASSIGN_OR_RETURN(const AclAccess access, FindAclAccess(source));
  if (access == AclAccess::kLimited) {
    return absl::PermissionDeniedError(
        "its token does not have the policy global-management any more");
  }
  ASSIGN_OR_RETURN(state.servers, ReadServerIds(source));
  return state;
}

}  // namespace

absl::StatusOr<AclAccess> FindAclAccess(const ApiClient& client) {
  const absl::StatusOr<ApiReply> reply = client.Get("acl/token/self");
  if (absl::IsUnauthenticated(reply.status())) return AclAccess::kDisabled;
  if (absl::IsUnavailable(reply.status()) || absl::IsInternal(reply.status()))
    return reply.status();
  const bool manages =
      reply.ok() && absl::StrContains(reply->body, "\"00000000-0000-0000-0000-000000000001\"");
  return manages ? AclAccess::kManagement : AclAccess::kLimited;
}

Importer::Importer(ImportContext& context, ImportGroups groups, const CopyOptions& options,
                   const Streams& streams)
    : context_(context), groups_(std::move(groups)), options_(options), streams_(streams) {
  if (context.takes_agent_nodes) groups_.insert("agents");
  if (!context.takes_external_nodes) groups_.erase("services");
}

absl::Status Importer::Start() {
  ASSIGN_OR_RETURN(const std::set<std::string> servers, ReadServerIds(context_.source));
  // The target's token need not be allowed to read this.
  if (HaveCommonServer(servers, ReadServerIds(context_.target).value_or(std::set<std::string>()))) {
    return absl::InvalidArgumentError(
        "the source and the target have a server with the same ID, so they are the same cluster; "
        "give the target with -http-addr");
  }
  const std::string address = AddressOf(context_.source);
  ASSIGN_OR_RETURN(SourceRecord record, SourceRecord::Find(context_.target, address, servers));
  record_ = std::make_unique<SourceRecord>(std::move(record));
  if (options_.mode == CopyOptions::Mode::kCopy) {
    const absl::Status saved = record_->Save();
    if (!absl::IsPermissionDenied(saved)) RETURN_IF_ERROR(ToTarget(saved));
    if (!saved.ok()) record_->KeepInMemory();
    if (record_->folder().empty()) {
      streams_.err << "Warning: the target's token may not write keys below " << kImportFolder
                   << ", so a later import will not know what this one has copied\n";
    }
  }
  const std::string& id = record_->id();
  stops_ = std::make_unique<StoredReasons>(
      context_.target, id.empty() ? "" : kv::kImportStopsFolder + id + "/",
      groups_.contains("agents") ? kv::kStopEndsWithCopies : 0);
  fallen_ = std::make_unique<StoredReasons>(context_.target,
                                            id.empty() ? "" : record_->folder() + "fallen/");
  for (StoredReasons* reasons : {stops_.get(), fallen_.get()}) {
    const absl::Status loaded = reasons->Load();
    if (!absl::IsPermissionDenied(loaded)) RETURN_IF_ERROR(FromTarget(loaded));
  }
  must_check_fallen_ = !fallen_->all().empty();
  if (options_.mode == CopyOptions::Mode::kCopy && groups_.contains("agents")) {
    target_heartbeat_ =
        std::make_unique<ImportHeartbeat>(context_.target, kv::kImportsAgentsKey + id, address);
  }
  return absl::OkStatus();
}

// New ones read everything again. After a restore, indexes do not tell what has changed.
void Importer::MakeCopiers() {
  ImportKinds kinds;
  if (groups_.contains("acl")) AddAclKinds(context_, kinds);
  if (groups_.contains("services") || groups_.contains("agents")) AddNodeKind(context_, kinds);
  if (groups_.contains("queries")) AddQueryKind(context_, kinds);
  if (groups_.contains("entries")) AddEntryKind(context_, kinds);
  if (groups_.contains("keys")) AddKeyKind(context_, kinds);
  copiers_.clear();
  for (std::unique_ptr<ImportKind>& kind : kinds) {
    copiers_.emplace_back(std::move(kind), record_->folder(), context_, options_, streams_);
  }
}

// Stopping ---------------------------------------------------------------------------------------

absl::Status Importer::Stop(const ImportGroups& groups, const std::string& why) {
  if (options_.forces || options_.mode == CopyOptions::Mode::kVerify) return absl::OkStatus();
  if (options_.mode == CopyOptions::Mode::kDryRun) {
    streams_.err << "Would stop without -force: " << why << "\n";
    would_stop_ = true;
    return absl::OkStatus();
  }
  const std::string explanation = absl::StrFormat(
      "because %s.\nThe target may have the only copy of that data, and was left as it is. "
      "Check the source.\nTo see what would change, repeat the command with -dry-run and without "
      "-follow. To apply that, repeat it once with -force.",
      why);
  ImportGroups added;
  for (const std::string& group : groups) {
    if (!options_.follows || !groups_.contains(group)) continue;
    if (!context_.stopped_groups.insert(group).second) continue;
    stops_->Set(group, why);
    added.insert(group);
  }
  if (!options_.follows || context_.stopped_groups == groups_)
    return absl::FailedPreconditionError("stopped, " + explanation);
  if (added.empty()) return absl::OkStatus();
  if (added.contains("agents")) {
    target_heartbeat_->End();
    source_heartbeat_.reset();
  }
  streams_.err << "Stopped for " << absl::StrJoin(added, " and ") << ", " << explanation
               << " The rest is still copied.\n";
  return absl::OkStatus();
}

// A restore may also have undone changes to other groups. So the next round reads them again, and
// stops those that would change.
absl::Status Importer::StopAfterRestore(const ImportGroups& groups, const std::string& why) {
  if (options_.follows && !options_.forces) {
    restored_ = why;
    needs_new_copiers_ = true;
  }
  return Stop(groups, why);
}

// An import that has copied a group, as with -force, removes its stop.
absl::Status Importer::ResumeGroups() {
  if (context_.stopped_groups.empty() || MonotonicTime::Now() < next_resume_)
    return absl::OkStatus();
  RETURN_IF_ERROR(FromTarget(stops_->Load()));
  RETURN_IF_ERROR(FromTarget(fallen_->Load()));
  next_resume_ = MonotonicTime::Now() + kImportRetryInterval;
  for (const std::string& group : groups_) {
    if (stops_->all().contains(group) || context_.stopped_groups.erase(group) == 0) continue;
    streams_.out << "Resuming " << group << ".\n" << std::flush;
    needs_new_copiers_ = true;
    must_check_fallen_ = !fallen_->all().empty();
  }
  return absl::OkStatus();
}

absl::StatusOr<SourceState> Importer::CheckSource() {
  absl::StatusOr<SourceState> state = ReadWholeState(context_.source);
  if (!state.ok()) return FromSource(state.status());
  if (!record_->IsSameCluster(*state)) {
    // Another cluster may answer only for a while, so the next import judges again.
    RETURN_IF_ERROR(Stop(groups_,
                         "the source has none of the servers that it had, so it is a new cluster "
                         "or has lost its data"));
  } else {
    for (const auto& [index, why] : record_->FallenIndexes(*state)) {
      fallen_->Set(index, why);
      must_check_fallen_ = true;
    }
  }
  record_->Update(*state);
  if (!std::exchange(must_check_fallen_, false)) return state;
  for (const auto& [index, why] : fallen_->all()) {
    RETURN_IF_ERROR(StopAfterRestore(
        index == "keys" ? ImportGroups{"keys"} : ImportGroups{"agents", "services"}, why));
  }
  return state;
}

absl::Status Importer::CheckChanges() {
  for (const KindCopier& copier : copiers_) {
    if (needs_new_copiers_) break;
    if (context_.stopped_groups.contains(copier.group())) continue;
    const KindCopier::Objection objection = copier.FindObjection();
    if (!restored_.empty() && (!objection.why.empty() || copier.MayUndoChanges())) {
      RETURN_IF_ERROR(Stop({copier.group()}, restored_));
    } else if (objection.shows_restore) {
      RETURN_IF_ERROR(StopAfterRestore({copier.group()}, objection.why));
    } else if (!objection.why.empty()) {
      RETURN_IF_ERROR(Stop({copier.group()}, objection.why));
    }
  }
  return absl::OkStatus();
}

// Rounds -----------------------------------------------------------------------------------------

absl::Status Importer::Round() {
  absl::Status status = ResumeGroups();
  if (status.ok()) {
    do {
      status = ReadAndWrite();
    } while (status.ok() && needs_new_copiers_);
  }
  if (absl::IsFailedPrecondition(status)) {
    fallen_->Save().IgnoreError();
    stops_->Save().IgnoreError();
  }
  RETURN_IF_ERROR(status);
  for (KindCopier& copier : copiers_) RETURN_IF_ERROR(copier.ReportSharedLocks());
  return absl::OkStatus();
}

// The source is checked before and after its data is read, as it may be replaced at any time.
absl::Status Importer::ReadAndWrite() {
  absl::StatusOr<SourceState> state = ReadSourceIndexes(context_.source);
  if (!state.ok()) return FromSource(state.status());
  bool has_work = must_check_fallen_ || !record_->FallenIndexes(*state).empty();
  if (has_work) {
    ASSIGN_OR_RETURN(state, CheckSource());
  }
  record_->Update(*state);
  if (std::exchange(needs_new_copiers_, false)) MakeCopiers();
  context_.key_index = state->key_index;
  context_.owners_in_use.clear();
  for (KindCopier& copier : copiers_) {
    ASSIGN_OR_RETURN(const bool has_changes, copier.Read());
    has_work = has_work || has_changes;
  }
  if (has_work) {
    ASSIGN_OR_RETURN(state, CheckSource());
    RETURN_IF_ERROR(CheckChanges());
    if (needs_new_copiers_) return absl::OkStatus();
  }
  RaiseTargetIndex(*state);
  if (has_work) RETURN_IF_ERROR(ToTarget(WriteChanges()));
  SendHeartbeats();
  return absl::OkStatus();
}

absl::Status Importer::WriteChanges() {
  const bool writes = options_.mode == CopyOptions::Mode::kCopy;
  if (writes) {
    // First, as the record then no longer shows that an index has fallen.
    RETURN_IF_ERROR(fallen_->Save());
    RETURN_IF_ERROR(stops_->Save());
    RETURN_IF_ERROR(record_->Save());
  }
  for (KindCopier& copier : copiers_) {
    RETURN_IF_ERROR(copier.Write());
    if (copier.group() != "services" || target_heartbeat_ == nullptr) continue;
    // Now, as the keys may take long.
    SendHeartbeats();
    if (!options_.follows) RETURN_IF_ERROR(target_heartbeat_->WriteKey());
  }
  if (!writes) return absl::OkStatus();
  if (options_.forces) {
    for (const char* index : {"keys", "nodes"}) fallen_->Set(index, "");
  }
  // Only what was stored at the start: a later stop is another import's.
  if (std::exchange(is_first_round_, false)) {
    for (const std::string& group : groups_) {
      if (!context_.stopped_groups.contains(group)) stops_->Set(group, "");
    }
  }
  options_.forces = options_.prunes = false;
  restored_.clear();
  RETURN_IF_ERROR(fallen_->Save());
  return stops_->Save();
}

// Only after the nodes have been read and written, so an import that hangs or fails sends none.
void Importer::SendHeartbeats() {
  constexpr absl::Duration kHeartbeatInterval = absl::Seconds(2);
  if (!options_.follows || target_heartbeat_ == nullptr ||
      context_.stopped_groups.contains("agents") || MonotonicTime::Now() < next_heartbeat_) {
    return;
  }
  next_heartbeat_ = MonotonicTime::Now() + kHeartbeatInterval;
  absl::Status sent = target_heartbeat_->Beat();
  if (groups_.size() == 1) sent.Update(SendHeartbeatToSource());
  if (std::exchange(has_heartbeat_failed_, !sent.ok()) || sent.ok()) return;
  streams_.err << "Warning: cannot keep a session, so `pharos status` and `pharos takeover` cannot "
                  "tell that this import is running: "
               << std::string(sent.message()) << "\n";
}

// Consul cannot report that the import back to it has ended, so the source is told too. Nothing is
// written to a source unless it is itself the target of an import of agents' nodes.
absl::Status Importer::SendHeartbeatToSource() {
  if (source_heartbeat_ == nullptr) {
    const absl::StatusOr<KeyList> imports =
        ReadKeys(context_.source, kv::kImportsAgentsKey, {{"recurse", ""}});
    if (!imports.ok() || imports->entries.empty()) return absl::OkStatus();
    source_heartbeat_ = std::make_unique<ImportHeartbeat>(
        context_.source, kv::kExportsAgentsKey + record_->id(), AddressOf(context_.target));
  }
  return source_heartbeat_->Beat();
}

// A program that moves keeps the index of its last read, and may have given it out as a fencing
// token. The lead covers what the source writes until the next round, or after the last.
void Importer::RaiseTargetIndex(const SourceState& state) {
  constexpr uint64_t kLead = 10'000'000;
  const uint64_t index = std::max(state.key_index, state.node_index);
  if (!groups_.contains("keys") || options_.mode != CopyOptions::Mode::kCopy ||
      index + kLead / 2 <= raised_index_ || MonotonicTime::Now() < next_raise_) {
    return;
  }
  const absl::Status raised =
      context_.target.Put("operator/kv-index", {{"minimum", absl::StrCat(index + kLead)}});
  if (raised.ok()) {
    raised_index_ = index + kLead;
    return;
  }
  next_raise_ = MonotonicTime::Now() + kImportRetryInterval;
  if (std::exchange(has_failed_to_raise_, true)) return;
  streams_.err << "Warning: the indexes of the target's keys may be lower than the source's, which "
                  "breaks fencing tokens. They cannot be raised: "
               << (absl::IsNotFound(raised) ? "the target is Consul" : raised.message()) << "\n";
}

absl::Status Importer::Follow() {
  constexpr absl::Duration kReminderInterval = absl::Minutes(1);
  streams_.out << "Following changes. Stop with Ctrl-C.\n" << std::flush;
  absl::Status last;
  MonotonicTime next_reminder = MonotonicTime::Now() + kReminderInterval;
  while (true) {
    absl::SleepFor(last.ok() ? kImportInterval : kImportRetryInterval);
    absl::Status status = Round();
    if (absl::IsFailedPrecondition(status)) return status;
    if (!status.ok()) {
      streams_.err << "Not up to date, retrying: " << std::string(status.message()) << "\n";
    } else if (context_.stopped_groups.empty()) {
      if (!last.ok()) streams_.out << "Up to date again.\n" << std::flush;
      next_reminder = MonotonicTime::Now() + kReminderInterval;
    } else if (!last.ok() || MonotonicTime::Now() >= next_reminder) {
      streams_.err << "Up to date, but still stopped for "
                   << absl::StrJoin(context_.stopped_groups, ", ") << ".\n";
      next_reminder = MonotonicTime::Now() + kReminderInterval;
    }
    last = std::move(status);
  }
}

absl::Status Importer::FinishVerifying() {
  const auto is_waiting = [this] { return std::ranges::any_of(copiers_, &KindCopier::differs); };
  if (is_waiting()) {
    streams_.out << "Waiting for differences that an import may be about to copy.\n" << std::flush;
  }
  const MonotonicTime deadline = MonotonicTime::Now() + kVerifyPatience;
  while (is_waiting() && MonotonicTime::Now() < deadline) {
    absl::SleepFor(kImportInterval);
    RETURN_IF_ERROR(Round());
  }
  for (KindCopier& copier : copiers_) copier.PrintDifferences();
  return absl::OkStatus();
}

bool Importer::has_found_no_key() const {
  return groups_.contains("keys") && copiers_.back().is_source_empty();
}

size_t Importer::conflicts() const {
  size_t sum = 0;
  for (const KindCopier& copier : copiers_) sum += copier.conflicts();
  return sum;
}

size_t Importer::problems() const {
  size_t sum = would_stop_ ? 1 : 0;
  for (const KindCopier& copier : copiers_) sum += copier.problems();
  return sum;
}

}  // namespace pharos::agent
