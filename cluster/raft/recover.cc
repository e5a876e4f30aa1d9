#include "cluster/raft/recover.h"

#include <algorithm>
#include <future>
#include <memory>
#include <span>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_join.h"
#include "base/check.h"
#include "base/log.h"
#include "base/loop.h"
#include "base/status_macros.h"
#include "cluster/raft/known_servers.h"
#include "cluster/raft/libraft.h"
#include "cluster/raft/state_machine.h"

namespace pharos::cluster {
namespace {

Octets OctetsOf(const raft_buffer& buffer) {
  return {static_cast<const uint8_t*>(buffer.base), buffer.len};
}

void FreeLoaded(raft_snapshot* snapshot, std::span<raft_entry> entries) {
  if (snapshot != nullptr) {
    raft_configuration_close(&snapshot->configuration);
    raft_free(snapshot->bufs[0].base);
    raft_free(snapshot->bufs);
    raft_free(snapshot);
  }
  void* freed = nullptr;
  for (const raft_entry& entry : entries) {
    if (std::exchange(freed, entry.batch) != entry.batch) raft_free(entry.batch);
  }
  raft_free(entries.data());
}

// Owns itself from Run until the disk has closed.
class LogRecovery {
 public:
  LogRecovery(raft_io* io, std::function<void(absl::Status)> done)
      : io_(io), done_(std::move(done)) {
    io_->data = request_.data = this;
    raft_configuration_init(&snapshot_.configuration);
  }
  ~LogRecovery() { raft_configuration_close(&snapshot_.configuration); }
  LogRecovery(const LogRecovery&) = delete;
  LogRecovery& operator=(const LogRecovery&) = delete;

  void Run(const peer::v1::Server& self, const std::string& cluster_id) {
    const std::string address = EncodeServerAddress(self);
    status_ = StatusOf(io_->init(io_, self.raft_id(), address.c_str()));
    if (!status_.ok()) return End();
    CHECK(raft_configuration_add(&snapshot_.configuration, self.raft_id(), address.c_str(),
                                 RAFT_VOTER) == 0);
    status_ = MakeSnapshot(self.datacenter(), cluster_id);
    if (status_.ok()) status_ = StatusOf(io_->set_term(io_, snapshot_.term));
    // Without trailing entries: a server that joins must not replay those with the former ID.
    if (status_.ok()) status_ = StatusOf(io_->snapshot_put(io_, 0, &request_, &snapshot_, OnPut));
    if (!status_.ok()) Close();
  }

 private:
  absl::Status StatusOf(int code) const {
    if (code == 0) return absl::OkStatus();
    return absl::DataLossError(io_->errmsg[0] != '\0' ? io_->errmsg : raft_strerror(code));
  }

  absl::Status MakeSnapshot(const std::string& datacenter, const std::string& cluster_id) {
    raft_term term = 0;
    raft_id voted_for = 0;
    raft_snapshot* stored = nullptr;
    raft_index first_index = 0;
    raft_entry* entries = nullptr;
    size_t count = 0;
    RETURN_IF_ERROR(
        StatusOf(io_->load(io_, &term, &voted_for, &stored, &first_index, &entries, &count)));
    const absl::Cleanup free = [&] { FreeLoaded(stored, {entries, count}); };
    StateMachine state(datacenter);
    uint64_t index = 0;
    if (stored != nullptr) {
      RETURN_IF_ERROR(state.Restore(OctetsOf(stored->bufs[0])));
      index = stored->index;
    }
    for (size_t i = 0; i < count; ++i) {
      if (first_index + i <= index) continue;
      index = first_index + i;
      if (entries[i].type != RAFT_COMMAND) continue;
      ASSIGN_OR_RETURN(const log::v1::Entry entry, DecodeEntry(OctetsOf(entries[i].buf)));
      RETURN_IF_ERROR(state.Apply(index, entry).status());
    }
    if (state.cluster_id().empty()) return absl::DataLossError("it has no catalog to recover");
    state.SetClusterId(cluster_id);
    state.PublishKeys();
    state.Publish();
    snapshot_.term = term + 1;
    snapshot_.index = snapshot_.configuration_index = index + 1;
    image_ = absl::StrJoin(state.TakeImage(snapshot_.term, 0)(), "");
    buffer_ = {.base = image_.data(), .len = image_.size()};
    snapshot_.bufs = &buffer_;
    snapshot_.n_bufs = 1;
    return absl::OkStatus();
  }

  static void OnPut(raft_io_snapshot_put* request, int code) {
    auto& self = *static_cast<LogRecovery*>(request->data);
    self.status_ = self.StatusOf(code);
    self.Close();
  }
  void Close() {
    io_->close(io_, [](raft_io* io) { static_cast<LogRecovery*>(io->data)->End(); });
  }
  void End() {
    const std::unique_ptr<LogRecovery> owned(this);
    done_(status_);
  }

  raft_io* const io_;
  const std::function<void(absl::Status)> done_;
  absl::Status status_;
  std::string image_;
  raft_buffer buffer_{};
  raft_snapshot snapshot_{};
  raft_io_snapshot_put request_{};
};

}  // namespace

void RecoverLog(RaftDisk& disk, const peer::v1::Server& self, const std::string& cluster_id,
                std::function<void(absl::Status)> done) {
  (new LogRecovery(disk.io(), std::move(done)))->Run(self, cluster_id);
}

absl::Status FinishRecovery(DataDirectory& directory, const peer::v1::Server& self) {
  Loop loop("raft");
  std::unique_ptr<RaftDisk> disk;
  std::promise<absl::Status> recovered;
  std::future<absl::Status> outcome = recovered.get_future();
  loop.PostAndWait([&] {
    auto opened = OpenUvRaftDisk(loop.uv(), directory.log_path(), [](const std::string&) {
      CHECK(false);  // Nothing is appended.
    });
    if (!opened.ok()) return recovered.set_value(opened.status());
    disk = *std::move(opened);
    RecoverLog(*disk, self, directory.cluster_id(),
               [&](const absl::Status& status) { recovered.set_value(status); });
  });
  const absl::Status status = outcome.get();
  loop.Stop();
  RETURN_IF_ERROR(status);
  PHAROS_LOG(kWarn, "agent.server",
             "Recovered the cluster with this server as its only member: cluster_id=%s",
             directory.cluster_id());
  return directory.EndRecovery();
}

}  // namespace pharos::cluster
