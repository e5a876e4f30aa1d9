#include "cluster/raft/storage/recover.h"

#include <memory>
#include <utility>

#include "base/status_macros.h"
#include "cluster/raft/engine/raft_configuration.h"
#include "cluster/raft/servers/known_servers.h"
#include "cluster/raft/state/state_machine.h"

namespace pharos::cluster {

absl::StatusOr<LogState> RecoverLog(const LogState& stored, const peer::v1::Server& self,
                                    const std::string& cluster_id, const std::string& directory) {
  StateMachine state(self.datacenter());
  state.SetTemporaryDirectory(directory);
  if (stored.snapshot != nullptr) RETURN_IF_ERROR(state.Restore(*stored.snapshot->image));
  const uint64_t restored_index = stored.snapshot == nullptr ? 0 : stored.snapshot->index;
  for (const LogEntry& each : stored.entries) {
    if (each.index <= restored_index || each.type != EntryType::kCommand) continue;
    ASSIGN_OR_RETURN(const log::v1::Entry entry, DecodeEntry(AsOctets(*each.data)));
    RETURN_IF_ERROR(state.Apply(each.index, entry).status());
  }
  if (state.cluster_id().empty()) return absl::DataLossError("it has no catalog to recover");
  state.SetClusterId(cluster_id);
  state.PublishKeys();
  state.Publish();

  const uint64_t term = stored.vote.term + 1, index = stored.last_index + 1;
  ASSIGN_OR_RETURN(std::shared_ptr<Blob> image, Blob::Temporary(directory));
  RETURN_IF_ERROR(state.TakeImage(term, 0)(image->sink()));
  const std::string configuration =
      EncodeConfiguration({{self.raft_id(), EncodeServerAddress(self), RaftRole::kVoter}});
  // Without trailing entries: a server that joins must not replay those with the former ID.
  return LogState{.vote = {.term = term},
                  .snapshot = std::make_shared<RaftSnapshot>(
                      RaftSnapshot{index, term, configuration, index, std::move(image)}),
                  .first_index = index + 1,
                  .last_index = index,
                  .entries = {}};
}

}  // namespace pharos::cluster
