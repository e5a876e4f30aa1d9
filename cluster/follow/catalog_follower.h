// A catalog that is kept in step with a server's: what the server sends (FollowResponse in
// proto/peer.proto) is put together and applied. Pure; one thread, that of the catalog.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "base/octets.h"
#include "base/threads/published.h"
#include "cluster/raft/state/state_machine.h"
#include "proto/catalog.pb.h"
#include "proto/peer.pb.h"
#include "registry/snapshot/changes.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::cluster {

class CatalogFollower {
 public:
  // Of changes that wait to be saved; less with little memory. Beyond it, the whole catalog is
  // saved instead.
  static constexpr size_t kUnsavedBytesMax = size_t{16} << 20;

  // The secrets that the agent needs to register its node and to answer DNS; an empty one is the
  // anonymous token. None if ACLs are off.
  using OwnTokens = std::function<std::vector<std::string>()>;

  // Whether the present catalog may be given up for that of the followed server.
  using MayReplace = std::function<absl::Status(const std::string& cluster_id)>;

  CatalogFollower(std::string datacenter, std::string node, OwnTokens own_tokens = nullptr,
                  MayReplace may_replace = nullptr);

  // Until there is a catalog, what is published is empty and its index 0.
  const Published<registry::Snapshot>& published() const { return state_.published(); }
  bool has_catalog() const { return has_catalog_; }
  // Of the last entry of the log that is in the catalog; 0 without one.
  uint64_t index() const { return has_catalog_ ? state_.last_index() : 0; }
  const std::string& cluster_id() const { return state_.cluster_id(); }
  // What the server said last of itself.
  const peer::v1::Pulse& pulse() const { return pulse_; }
  struct Counters {
    uint64_t images = 0, changes = 0, octets = 0;
  };
  const Counters& counters() const { return counters_; }

  // What a server is asked when it is followed from now on; what another began to send is void.
  peer::v1::FollowRequest Begin();
  // What it then sends. An error is not to be got over by reading on: DataLoss for what cannot be
  // right, FailedPrecondition for what only a newer version understands. The catalog stays as it
  // was, and the next Begin asks for the whole.
  absl::Status Take(const peer::v1::FollowResponse& response);

  // The index that Begin named, until a whole catalog has come; else 0.
  uint64_t begun_at() const { return begun_at_; }
  // The catalog has entries that the servers have lost: until their whole has come, Begin asks for
  // that, however old. Take finds it out by fingerprints. Returns DataLoss, in words for the log.
  absl::Status Diverge();
  // What the server has sent since Begin shows that it has the history of this catalog.
  bool matches_server() const { return matches_server_; }
  // The server has said that its catalog is of another cluster than this one.
  bool is_server_foreign() const {
    return !pulse_.cluster_id().empty() && pulse_.cluster_id() != cluster_id();
  }
  bool has_diverged() const { return diverged_; }
  // Take has refused the catalog of a new cluster, which lacks this agent's tokens: all servers
  // were lost, and their data have not been restored yet. The catalog stays as it was.
  bool awaits_restore() const { return awaits_restore_; }

  // The catalog of an image that was kept.
  absl::Status Load(const ByteSource& image);
  // After Load: what TakeUnsaved returned. Fails at a change that does not directly follow.
  absl::Status LoadChanges(std::string_view changes);
  // Before anything is published: forgets what was loaded.
  void Unload();
  bool has_tokens() const { return state_.acl().token_count() > 0; }
  // The changes since Load or the last call, serialized. nullopt if they do not lead from there to
  // the present catalog.
  std::optional<std::string> TakeUnsaved() { return std::exchange(unsaved_, std::string()); }
  void ForgetUnsaved() { unsaved_.reset(); }
  // As in StateMachine: they last until a server sends a change, or they are discarded.
  absl::Status ApplyLocally(const catalog::v1::Command& command);
  void DiscardLocalChanges() { state_.DiscardLocalChanges(); }

  bool has_unpublished() const { return state_.has_unpublished(); }
  // Makes what was taken visible; what that changed is good until the next call.
  const registry::Changes& Publish() { return state_.Publish(); }
  // Whether what is published has the secret of a prepared query's token.
  bool HasQuerySecrets() const;
  // What is published, as StateMachine::TakeImage, without any secret. The result keeps its
  // catalog valid even after this is destroyed, but must itself be destroyed before then, or never.
  ByteSource TakeImage(int64_t time_unix_ms) {
    return [owner = state_owner_,
            image = state_.TakeImage(0, time_unix_ms, registry::Secrets::kDigests)](
               const ByteSink& sink) { return image(sink); };
  }

 private:
  absl::Status TakeParts(const peer::v1::FollowResponse& response);
  absl::Status CheckCluster(const std::string& cluster_id, const acl::State& acl);
  absl::Status CheckFingerprint(uint64_t theirs);
  absl::Status TakeChange(const peer::v1::Change& change);
  absl::Status Apply(const peer::v1::Change& change);
  void AddUnsaved(const peer::v1::Change& change);

  const std::string datacenter_, node_;
  const OwnTokens own_tokens_;
  const MayReplace may_replace_;
  const std::shared_ptr<StateMachine> state_owner_;  // Shared with images that are being saved.
  StateMachine& state_ = *state_owner_;
  const size_t unsaved_bytes_max_;
  bool has_catalog_ = false;
  bool diverged_ = false, matches_server_ = false;
  bool is_ahead_ = false;  // The next server is told so.
  bool awaits_restore_ = false;
  uint64_t begun_at_ = 0;
  bool broken_ = false;                   // The whole is needed.
  std::unique_ptr<IncomingImage> image_;  // Null: none is being received.
  std::optional<std::string> unsaved_;
  peer::v1::Pulse pulse_;
  Counters counters_;
};

}  // namespace pharos::cluster
