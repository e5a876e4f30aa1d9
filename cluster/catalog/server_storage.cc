#include "cluster/catalog/server_storage.h"

#include <utility>

#include "absl/strings/str_format.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "cluster/catalog/source_report.h"
#include "cluster/raft/engine/memory_disk.h"
#include "cluster/raft/servers/cluster_id.h"
#include "cluster/raft/storage/lost_changes.h"
#include "cluster/raft/storage/open_log.h"

namespace pharos::cluster {
namespace {

// A directory of another process, version or user is a mistake that is better found at once.
bool PreventsStart(const StoredServer& stored, const ServerCatalogOptions& options) {
  if (absl::IsFailedPrecondition(stored.fault)) return true;
  return !stored.is_readable && (absl::IsPermissionDenied(stored.fault) ||
                                 (absl::IsDataLoss(stored.fault) && !options.runs_without_data));
}

}  // namespace

absl::StatusOr<StoredServer> ServerStorage::Open(Loop& loop) {
  StoredServer stored;
  if (options_.data_dir.empty()) {
    stored.raft_id = NewRaftId();
    disk_ = std::make_unique<MemoryDisk>(
        keeps_log_in_memory() ? &memory_ : nullptr, NowMs,
        [&loop](std::function<void()> work) { loop.Post(std::move(work)); });
  } else {
    auto files = std::make_unique<FileDisk>(options_.data_dir, MakeSelf(NewRaftId()), loop);
    files_ = files.get();
    disk_ = std::move(files);
    if (options_.is_node_id_temporary) {
      source_.Exclude(CatalogSource::Exclusion::kUnknownIdentity);
      stored.fault = absl::UnavailableError(absl::StrFormat(
          "%s could not be read at the start. Restart the agent once it can", options_.data_dir));
    } else {
      stored = files_->OpenAndWait({});
    }
    if (PreventsStart(stored, options_)) return stored.fault;
  }
  return stored;
}

void ServerStorage::Close() {
  if (files_ == nullptr) return;
  files_->Stop();
  EndSourceReport();
}

peer::v1::Server ServerStorage::MakeSelf(uint64_t raft_id) const {
  peer::v1::Server self;
  self.set_raft_id(raft_id != 0 ? raft_id : NewRaftId());
  self.set_is_observer(raft_id == 0);
  self.set_storage(options_.data_dir.empty() ? peer::v1::Server::STORAGE_MEMORY
                                             : peer::v1::Server::STORAGE_DISK);
  if (options_.access != nullptr) {
    self.set_acl_policy(std::string(acl::PolicyWord(options_.access->own_policy())));
    self.set_primary_datacenter(options_.access->known_primary());
  }
  self.set_name(options_.node_name);
  self.set_node_id(options_.node_id);
  self.set_address(options_.address);
  self.set_datacenter(options_.datacenter);
  self.set_version(options_.version);
  self.set_log_version(kLogVersion);
  self.set_bootstrap_expect(options_.bootstrap_expect);
  self.set_started_unix_ms(absl::ToUnixMillis(started_));
  return self;
}

Membership::Host ServerStorage::MakeMembershipHost() {
  using Exclusion = CatalogSource::Exclusion;
  return {
      .is_started = [this] { return engine_started_; },
      .start = [this](bool bootstrap) { StartEngine(bootstrap); },
      .cluster_id = [this] { return cluster_id_; },
      .keep_peers =
          [this](const auto& peers) {
            if (files_ != nullptr) files_->SetPeers(peers);
          },
      .observe = [this](const auto& cluster_id) { SetClusterId(cluster_id); },
      .stand_down = [this](const auto& cluster_id,
                           const auto& why) { Observe(Exclusion::kSuperseded, cluster_id, why); },
      .return_to_former =
          [this] {
            if (source_.exclusion() != Exclusion::kSuperseded) return;
            to_observe_.clear();
            source_.Exclude(Exclusion::kNone);
          },
      .yield_raft_id =
          [this](const auto& why) { Observe(Exclusion::kSharedIdentity, cluster_id_, why); },
      .merge_into =
          [this](const auto& cluster_id) {
            MergeInto(cluster_id);
            Tick();
          },
      .recover_in_memory =
          [this] {
            is_recovering_ = true;
            node_->Stop(absl::UnavailableError("this server is recovering its cluster"));
            Tick();
          },
      .leaderless = nullptr};
}

void ServerStorage::Attach(RaftNode& node, RaftTransport& transport, Membership& membership,
                           const StoredServer& stored) {
  node_ = &node;
  transport_ = &transport;
  membership_ = &membership;
  stored_peak_size_ = stored.peak_size;
  transport_->SetSnapshotDirectory(stored.fault.ok() ? disk_->directory() : "");
  transport_->SetClusterId(cluster_id_ = stored.cluster_id);
  membership_->OnOpened(stored.peers);
  // Before other servers can call, which would start an engine that has not stopped.
  if (!stored.fault.ok()) engine_started_ = true;
}

void ServerStorage::StartFrom(const StoredServer& stored) {
  is_disk_open_ = stored.fault.ok();
  if (stored.fault.ok()) {
    if (membership_->MayStartAtOnce()) StartEngine(options_.bootstrap);
    return;
  }
  if (stored.is_readable) {
    node_->StartReadOnly(stored.fault, stored.is_complete);
  } else {
    node_->Stop(stored.fault);
  }
  engine_started_ = true;
  on_started_(stored.is_complete);
}

void ServerStorage::StartEngine(bool bootstrap) {
  // Who was part of a cluster begins no other, even when nothing is left of its log.
  const absl::Status begun = node_->Start(bootstrap && cluster_id_.empty());
  if (absl::IsDataLoss(begun)) node_->Stop(ExplainDamage(options_.data_dir, begun));
  engine_started_ = true;
  on_started_(true);
}

void ServerStorage::Tick() {
  if (is_stopping_) return;
  const RaftEngine& engine = node_->engine();
  if (files_ == nullptr) {
    // Another server has recovered the cluster without some of this one's entries.
    if (engine.has_other_history() && to_observe_.empty()) MergeInto(cluster_id_);
    return is_recovering_ ? FinishRecoveryInMemory() : FinishMerge();
  }
  const bool is_unloaded = node_->Unload();
  if (is_unloaded && std::exchange(is_disk_open_, false)) files_->Close();
  if (engine.has_other_history()) {
    node_->Settle();
    transport_->RunElsewhere(
        [image = node_->state_machine().TakeImage(engine.term(), absl::ToUnixMillis(clock_.Now())),
         data_dir = options_.data_dir]() mutable {
          SaveLostChanges(std::exchange(image, nullptr), data_dir);
        },
        [] {});
    node_->DistrustState();
    source_.OnDiverged(MonotonicTime::Now());
  }
  if (is_unloaded && !to_observe_.empty()) {
    const absl::Status why = engine.failure();
    peer::v1::Server observer = MakeSelf(0);
    if (source_.exclusion() == CatalogSource::Exclusion::kSharedIdentity)
      observer.set_shared_id(std::string(why.message()));
    SetClusterId(std::exchange(to_observe_, {}));
    ResetNode(observer, {});
    node_->DistrustState();
    node_->Stop(why);
  }
  const CatalogSource::State before = source_.state();
  if (const auto reopen =
          source_.Next({.is_storing = engine.is_storing(),
                        .is_unloaded = is_unloaded,
                        .is_led_by_other = !engine.is_leader() && engine.leader() != 0,
                        .has_catalog = has_catalog(),
                        .is_state_trusted = engine.last_applied() > 0},
                       MonotonicTime::Now())) {
    if (reopen->discards_log) files_->DiscardLog();
    files_->Open({.may_create = reopen->may_create, .reads_despite_fault = !has_catalog()},
                 [this](const StoredServer& stored) { OnReopened(stored); });
  }
  // Temporary files would fail or hang too.
  transport_->SetSnapshotDirectory(engine.is_storing() || source_.is_diverged() ? disk_->directory()
                                                                                : "");
  node_->state_machine().SetTemporaryDirectory(engine.is_storing() ? options_.data_dir : "");
  if (engine_started_ && engine.is_storing() && !node_->state_machine().cluster_id().empty() &&
      std::exchange(stored_peak_size_, node_->peak_size()) != node_->peak_size())
    files_->SetPeakSize(stored_peak_size_);
  ReportSource(source_, before, engine, *disk_);
}

void ServerStorage::OnReopened(const StoredServer& stored) {
  source_.OnOpened();
  is_disk_open_ = stored.fault.ok();
  if (is_stopping_ || source_.exclusion() != CatalogSource::Exclusion::kNone) return;
  // The feed may have brought a catalog meanwhile.
  if (!stored.fault.ok() && (!stored.is_readable || has_catalog())) {
    disk_->Load();  // Closes the snapshot.
    return node_->Stop(stored.fault);
  }
  if (!stored.cluster_id.empty() && stored.cluster_id != cluster_id_) {
    node_->DistrustState();
    SetClusterId(stored.cluster_id);
  }
  if (!cluster_id_.empty()) files_->SetClusterId(cluster_id_);
  ResetNode(MakeSelf(stored.raft_id), stored);
  engine_started_ = false;
  StartFrom(stored);
  Tick();
}

void ServerStorage::ResetNode(const peer::v1::Server& self, const StoredServer& stored) {
  const bool is_new = self.raft_id() != node_->self().raft_id();
  node_->Reset(self, stored_peak_size_ = stored.peak_size);
  if (is_new) transport_->OnNewSelf();
  membership_->OnOpened(stored.peers);
}

void ServerStorage::Observe(CatalogSource::Exclusion exclusion, const std::string& cluster_id,
                            const std::string& why) {
  source_.Exclude(exclusion);
  to_observe_ = cluster_id;
  node_->Stop(absl::FailedPreconditionError(why));
  Tick();
}

// The cluster keeps its ID, since no former quorum can return.
void ServerStorage::FinishRecoveryInMemory() {
  if (!node_->Unload()) return;
  is_recovering_ = false;
  PHAROS_LOG(
      kWarn, "agent.server",
      "Too many of the joined -dev agents have restarted or left. Continuing with the data of "
      "this one");
  const peer::v1::Server self = node_->self();
  memory_.vote = {.term = memory_.vote.term + 1};
  memory_.entries.push_back(LogEntry::Make(
      ++memory_.last_index, memory_.vote.term, EntryType::kConfiguration,
      EncodeConfiguration({{self.raft_id(), EncodeServerAddress(self), RaftRole::kVoter}})));
  ResetNode(self, {});
  StartEngine(false);
}

void ServerStorage::MergeInto(const std::string& cluster_id) {
  is_recovering_ = false;
  to_observe_ = cluster_id;
  node_->Stop(absl::UnavailableError("this server is joining another cluster"));
}

void ServerStorage::FinishMerge() {
  if (to_observe_.empty() || !node_->Unload()) return;
  PHAROS_LOG(
      kWarn, "agent.server",
      "Replacing the data of this -dev agent with that of the cluster it has joined: cluster=%s",
      to_observe_);
  memory_ = {};
  SetClusterId(std::exchange(to_observe_, {}));
  node_->DistrustState();
  ResetNode(MakeSelf(NewRaftId()), {});
  StartEngine(false);
}

absl::Status ServerStorage::AdoptCluster(const std::string& cluster_id) {
  if (files_ == nullptr)
    return absl::FailedPreconditionError("this server is a standalone cluster");
  // Another server may have called at the same time.
  if (!cluster_id_.empty() && cluster_id_ != cluster_id)
    return absl::FailedPreconditionError(DescribeMismatch(cluster_id_, cluster_id));
  RETURN_IF_ERROR(OnClusterId(cluster_id));
  if (!engine_started_) StartEngine(false);
  return absl::OkStatus();
}

void ServerStorage::SetClusterId(const std::string& cluster_id) {
  transport_->SetClusterId(cluster_id_ = cluster_id);
}

absl::Status ServerStorage::OnClusterId(const std::string& cluster_id) {
  // A recovery that could not be carried out has left the former log.
  if (IsLaterRecovery(cluster_id_, cluster_id)) return absl::OkStatus();
  if (keeps_log_in_memory() && cluster_id_.empty()) SetClusterId(cluster_id);
  if (files_ == nullptr || cluster_id == cluster_id_) return absl::OkStatus();
  if (!cluster_id_.empty()) {
    // Others' messages are compared before, so this is what the server's own log has begun again.
    return absl::DataLossError(absl::StrFormat(
        "%s/raft belongs to cluster %s, but its log belongs to cluster %s: the log is damaged and "
        "its first entries are lost. %s",
        options_.data_dir, cluster_id_, cluster_id, HowToStartOver(options_.data_dir)));
  }
  SetClusterId(cluster_id);
  files_->SetClusterId(cluster_id);
  return absl::OkStatus();
}

void ServerStorage::OnDiverged(uint64_t index) {
  if (files_ == nullptr) return MergeInto(cluster_id_);
  source_.OnDiverged(MonotonicTime::Now());
  if (source_.is_diverged_again()) return;
  PHAROS_LOG(kError, "agent.server",
             "This server has diverged: its data differ from those of the other servers at index "
             "%d. Fetching the leader's data; the former log is kept "
             "in raft/log.old. Check this machine's disk and memory",
             index);
}

}  // namespace pharos::cluster
