#include "cli/import/importer.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "net/http/url.h"

namespace pharos::agent {
namespace {

absl::Status FromSource(const absl::Status& status) {
  return absl::UnavailableError("cannot read the source: " + std::string(status.message()));
}

absl::Status ToTarget(const absl::Status& status) {
  if (status.ok()) return status;
  return absl::UnavailableError("cannot write to the target: " + std::string(status.message()));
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

absl::Status Importer::Start(ImportKinds kinds, bool copies_keys) {
  copies_keys_ = copies_keys;
  ASSIGN_OR_RETURN(const std::set<std::string> servers, ReadServerIds(context_.source));
  // The target's token need not be allowed to read this.
  if (HaveCommonServer(servers, ReadServerIds(context_.target).value_or(std::set<std::string>()))) {
    return absl::InvalidArgumentError(
        "the source and the target have a server with the same ID, so they are the same cluster; "
        "give the target with -http-addr");
  }
  const ApiOptions& from = context_.source.options();
  const std::string address =
      absl::StrCat(from.unix_path.empty() ? net::RedactUrl(from.base_url) : from.unix_path,
                   from.datacenter.empty() ? "" : "?dc=", from.datacenter);
  ASSIGN_OR_RETURN(SourceRecord record, SourceRecord::Find(context_.target, address, servers));
  record_ = std::make_unique<SourceRecord>(std::move(record));
  if (options_.mode == CopyOptions::Mode::kCopy) {
    const absl::Status saved = record_->Save();
    if (!IsWithoutKeys(saved)) RETURN_IF_ERROR(ToTarget(saved));
    if (!saved.ok()) record_->KeepInMemory();
    if (record_->folder().empty()) {
      streams_.err << "Warning: the target's token may not write keys below " << kImportFolder
                   << ", so a later import will not know what this one has copied\n";
    }
  }
  for (std::unique_ptr<ImportKind>& kind : kinds) {
    copiers_.emplace_back(std::move(kind), record_->folder(), context_, options_, streams_);
  }
  return absl::OkStatus();
}

absl::Status Importer::Stop(const std::string& why) {
  if (forces_ || options_.mode == CopyOptions::Mode::kVerify) return absl::OkStatus();
  if (options_.mode == CopyOptions::Mode::kDryRun) {
    streams_.err << "Would stop without -force: " << why << "\n";
    would_stop_ = true;
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(
      absl::StrFormat("stopped, because %s.\nThe target may have the only copy of that data, and "
                      "was left as it is. "
                      "Check the source.\nTo see what would change, repeat the command with "
                      "-dry-run and without -follow. "
                      "To apply that, repeat it once with -force.",
                      why));
}

absl::StatusOr<SourceState> Importer::CheckSource() {
  absl::StatusOr<SourceState> state = ReadWholeState(context_.source);
  if (!state.ok()) return FromSource(state.status());
  const std::string why = record_->WhyNotContinued(*state);
  absl::Status stopped = why.empty() ? absl::OkStatus() : Stop(why);
  if (stopped.ok()) {
    record_->Update(*state);
    return state;
  }
  // Another cluster may answer only for a while, so that is not recorded.
  if (record_->IsSameCluster(*state)) {
    record_->Stop(why);
    record_->Save().IgnoreError();
  }
  return stopped;
}

// The source is checked before and after its data is read, as it may be replaced at any time.
absl::Status Importer::Round() {
  absl::StatusOr<SourceState> state = ReadSourceIndexes(context_.source);
  if (!state.ok()) return FromSource(state.status());
  bool has_work = !record_->WhyNotContinued(*state).empty();
  if (has_work) {
    ASSIGN_OR_RETURN(state, CheckSource());
  }
  record_->Update(*state);
  context_.key_index = state->key_index;
  context_.owners_in_use.clear();
  for (KindCopier& copier : copiers_) {
    ASSIGN_OR_RETURN(const bool has_changes, copier.Read());
    has_work = has_work || has_changes;
  }
  if (!has_work) {
    RaiseTargetIndex(*state);
    return absl::OkStatus();
  }
  ASSIGN_OR_RETURN(state, CheckSource());
  for (const KindCopier& copier : copiers_) {
    if (const std::string why = copier.WhyNotWritten(); !why.empty()) RETURN_IF_ERROR(Stop(why));
  }
  RaiseTargetIndex(*state);
  if (options_.mode == CopyOptions::Mode::kCopy) RETURN_IF_ERROR(ToTarget(record_->Save()));
  for (KindCopier& copier : copiers_) RETURN_IF_ERROR(ToTarget(copier.Write()));
  forces_ = false;
  return absl::OkStatus();
}

// A program that moves keeps the index of its last read, and may have given it out as a fencing
// token. The lead covers what the source writes until the next round, or after the last.
void Importer::RaiseTargetIndex(const SourceState& state) {
  constexpr uint64_t kLead = 10'000'000;
  const uint64_t index = std::max(state.key_index, state.node_index);
  if (!copies_keys_ || options_.mode != CopyOptions::Mode::kCopy ||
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
               << (absl::IsNotFound(raised) ? "the target is Consul, or an older version of Pharos"
                                            : raised.message())
               << "\n";
}

absl::Status Importer::Follow() {
  constexpr absl::Duration kInterval = absl::Milliseconds(500);
  streams_.out << "Following changes. Stop with Ctrl-C.\n" << std::flush;
  absl::Status last;
  while (true) {
    absl::SleepFor(last.ok() ? kInterval : kImportRetryInterval);
    absl::Status status = Round();
    if (absl::IsFailedPrecondition(status)) return status;
    if (!status.ok()) {
      streams_.err << "Not up to date, retrying: " << std::string(status.message()) << "\n";
    } else if (!last.ok()) {
      streams_.out << "Up to date again.\n" << std::flush;
    }
    last = std::move(status);
  }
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
