// From committed log entries to the snapshot that everybody reads. Deterministic: the same entries
// make the same catalog on every server, as whatever depends on the time or on chance was decided
// by who proposed it. It belongs to one loop, whose visitors may use it too (base/threads/loop.h).
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/octets.h"
#include "base/threads/published.h"
#include "cluster/compat/entry_format.h"
#include "cluster/compat/log_version.h"
#include "cluster/raft/state/image_file.h"
#include "cluster/raft/state/restore_parts.h"
#include "cluster/raft/state/state_checksum.h"
#include "kv/image.h"
#include "kv/store.h"
#include "kv/writer.h"
#include "proto/catalog.pb.h"
#include "proto/log.pb.h"
#include "proto/peer.pb.h"
#include "registry/catalog.h"
#include "registry/copies/image.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::cluster {

// The same in every version, and with and without secrets.
uint64_t FingerprintOf(uint64_t index, const log::v1::Entry& entry);

// Whether the entry sets a prepared query that has a token, or the digest of one.
bool HasQueryToken(const log::v1::Entry& entry);

// The octets of an entry as agents get it that are no servers: tokens and prepared queries have the
// digests of their secrets, auth methods and binding rules are left out, and so is a backup that is
// restored, as they take the whole catalog anew. nullopt: it holds nothing that is not for them.
std::optional<std::string> WithoutSecrets(const log::v1::Entry& entry);

// What an entry did because of keys and sessions.
struct KeyEffects {
  // Set by the caller if the results are wanted in full: one for each request.
  std::vector<kv::Records> records;
  std::vector<kv::v1::Result> results;  // Of each request.
  // Made by transactions, or because a session or an auth method ended. Client agents cannot derive
  // them.
  std::vector<catalog::v1::Command> catalog_changes;
};
// The entry without its requests, and with those changes as its last commands.
log::v1::Entry WithCatalogChanges(const log::v1::Entry& entry, const KeyEffects& effects);

// Builds the catalog of an image from its pieces, and holds one block of it at a time. On the
// thread of `former`, whose unchanged records it shares. Errors are those of ReadImageFile.
class IncomingImage {
 public:
  struct Parts {
    log::v1::ImageInfo info;
    catalog::v1::ImageHeader header;
    std::unique_ptr<registry::Catalog> catalog;
    kv::Store keys;  // Left to the caller.
  };

  // `index_max` is as in registry::ImageReader. The chunks of keys go to `take_keys`.
  IncomingImage(const registry::Snapshot& former, uint64_t index_max, ByteSink take_keys);
  IncomingImage(const IncomingImage&) = delete;
  IncomingImage& operator=(const IncomingImage&) = delete;

  absl::Status Add(std::string_view piece) { return file_.Add(piece); }
  absl::StatusOr<Parts> Finish();

 private:
  absl::Status AddBlock(std::string_view block);

  const ByteSink take_keys_;
  ImageStreamReader file_;
  registry::ImageReader catalog_;
  std::optional<log::v1::ImageInfo> info_;
};

class StateMachine {
 public:
  // `secrets`: how the entries that it applies hold them.
  explicit StateMachine(std::string datacenter,
                        registry::Secrets secrets = registry::Secrets::kPlain);

  const std::string& datacenter() const { return datacenter_; }
  // Any thread may read what is published, as long as the state machine lives.
  const Published<registry::Snapshot>& published() const { return published_; }

  // Applies the entry at `index`, which grows from call to call; not visible before Publish. Gives
  // the outcome of each command: what Catalog::Apply says, which leaves the catalog as it was.
  // FailedPrecondition, and nothing applied, when this version does not know what to do with it:
  // then the server must stop, as it would no longer be like the others. It must also stop after
  // Unavailable: its disk has failed during a restore.
  absl::StatusOr<std::vector<absl::Status>> Apply(uint64_t index, const log::v1::Entry& entry) {
    KeyEffects effects;
    return Apply(index, entry, effects);
  }
  // The same for a server. An entry of requests that leaves the catalog as it is does not count for
  // last_index() and the fingerprints, so client agents need not hear of it.
  absl::StatusOr<std::vector<absl::Status>> Apply(uint64_t index, const log::v1::Entry& entry,
                                                  KeyEffects& effects);
  // Makes all that was applied visible at once, and frees what no reader can hold any more. Returns
  // what that changed, good until the next call.
  const registry::Changes& Publish();
  bool has_unpublished() const { return unpublished_; }

  // The same for keys and sessions, which are published separately. keys() is not published yet.
  const Published<kv::Store>& published_keys() const { return published_keys_; }
  const kv::Store& keys() const { return keys_.store(); }
  kv::Changes PublishKeys();
  bool has_unpublished_keys() const { return keys_.has_changes(); }
  kv::TimerEvents TakeTimerEvents() { return keys_.TakeTimerEvents(); }
  // To be called regularly.
  void FreeKeyGarbage();

  // For an agent that reaches no leader: applies a change of its own node to a copy of the catalog,
  // which is published in its place. The copy is never part of an image, and the next Apply or
  // Restore discards it. All entries that were applied must have been published.
  absl::Status ApplyLocally(const catalog::v1::Command& command);
  // Returns to the committed catalog with the next Publish.
  void DiscardLocalChanges();

  // The committed catalog, all of which must be published, as an image
  // (cluster/raft/state/image_file.h): a function that may run on another thread, and once. Keys go
  // only with plain secrets. A Raft snapshot, whose time is 0, includes the parts of an unfinished
  // restore. That takes memory, and fails beyond 256 MiB.
  ByteSource TakeImage(uint64_t term, int64_t time_unix_ms,
                       registry::Secrets secrets = registry::Secrets::kPlain);
  // Where the parts of a backup that is being restored are kept; empty: in memory.
  void SetTemporaryDirectory(std::string directory) { temporary_directory_ = std::move(directory); }
  const std::string& temporary_directory() const { return temporary_directory_; }
  // Between the first and the last part of a backup. Raft snapshots should wait meanwhile; the
  // leader cancels a restore that has stalled (ServerAdmin).
  bool is_restoring() const { return restoring_bytes() > 0; }
  uint64_t restoring_bytes() const { return restore_.bytes(); }
  // Puts the state of an image in the place of this one. An error leaves it as it was, except for
  // Unavailable, after which the server must stop. A large store of keys is freed before the new
  // one is loaded, and published_keys() is_loading until the next PublishKeys.
  absl::Status Restore(Octets image);
  absl::Status Restore(const Blob& image);
  // The same in two steps, for an agent without keys: it adds the pieces as they come, and may
  // look at the result before it adopts it.
  std::unique_ptr<IncomingImage> BeginImage() const;
  void Adopt(IncomingImage::Parts read);
  // Of all that was applied.
  const acl::State& acl() const { return catalog_->head().acl(); }
  // With what is applied and not yet published.
  const registry::Snapshot& head() const { return catalog_->head(); }
  // The image that was adopted last had lost its resolvers and splitters: a client agent of 0.6.0
  // skips them, and keeps the image's log version when it stores it again.
  bool lacks_steering() const { return lacks_steering_; }
  // What an image says of itself, once all of it was found to be whole.
  struct Contents {
    log::v1::ImageInfo info;
    catalog::v1::ImageHeader header;
    kv::ImageSummary keys;
  };
  static absl::StatusOr<Contents> Check(const ByteSource& image,
                                        kv::ImageChecker::KeyVisitor visit_key = nullptr);

  // The newest index that was applied; 1 before any.
  uint64_t last_index() const { return last_index_; }
  // The same, counting entries that changed only keys and sessions.
  uint64_t applied_index() const { return std::max(applied_index_, last_index_); }
  // The last entry that had KeyEffects::catalog_changes.
  uint64_t key_effect_index() const { return key_effect_index_; }
  // Of the newest entry and of the one before it; 0: not known. They tell two entries of one index
  // apart, which there are after servers were set back to older disks or recovered.
  uint64_t fingerprint() const { return fingerprint_; }
  uint64_t previous_fingerprint() const { return previous_fingerprint_; }
  // Of the cluster whose log this is; empty until its first entry was applied.
  const std::string& cluster_id() const { return cluster_id_; }
  // Of the last backup that was restored; empty if there was none.
  const std::string& last_restore_id() const { return last_restore_id_; }
  // For a recovery.
  void SetClusterId(std::string cluster_id);
  // Of all that was applied. It costs as much as has changed since the last call.
  uint64_t Checksum() {
    return (checksum_ ? *checksum_ : checksum_.emplace()).Update(catalog_->head(), keys());
  }
  // Frees the former values that the last checksum keeps.
  void RefreshChecksum() {
    if (checksum_) Checksum();
  }
  // Its modify_index is 0 until it was set.
  const log::v1::Autopilot& autopilot() const { return autopilot_; }

 private:
  using ReadImage = IncomingImage::Parts;
  void CountEntry(uint64_t index, const log::v1::Entry& entry);
  absl::Status ApplyCommand(uint64_t index, const catalog::v1::Command& command,
                            KeyEffects& effects);
  // All but the keys, whose chunks go to `take_keys`.
  static absl::StatusOr<ReadImage> Read(const ByteSource& image, const registry::Snapshot& former,
                                        uint64_t index_max, const ByteSink& take_keys);
  // With the keys. If it succeeds, the caller must install the result.
  absl::StatusOr<ReadImage> Load(const ByteSource& image, const registry::Snapshot& former,
                                 uint64_t index_max,
                                 const std::function<absl::Status(const ReadImage&)>& accept);
  absl::StatusOr<kv::Store> ReloadKeys(const ByteSource& image);
  absl::Status Install(const ByteSource& image);
  registry::Snapshot CopyPublished() const;
  absl::Status TakePart(uint64_t index, const log::v1::RestorePart& part);
  absl::Status SetAutopilot(uint64_t index, const log::v1::SetAutopilot& change);
  void Replace(std::unique_ptr<registry::Catalog> catalog);

  const std::string datacenter_;
  registry::Secrets secrets_;
  std::unique_ptr<registry::Catalog> catalog_;
  // The empty catalog is that of index 1: clients take 0 for no index at all.
  uint64_t last_index_ = 1;
  uint64_t fingerprint_ = 0, previous_fingerprint_ = 0;
  std::string cluster_id_, last_restore_id_;
  log::v1::Autopilot autopilot_;
  RestoreParts restore_;
  std::string temporary_directory_;
  bool unpublished_ = false, lacks_steering_ = false;
  Published<registry::Snapshot> published_;
  kv::Writer keys_;
  Published<kv::Store> published_keys_{std::make_unique<const kv::Store>()};
  uint64_t applied_index_ = 0, key_effect_index_ = 0;
  std::optional<StateChecksum> checksum_;

  struct LocalCopy {
    registry::Catalog catalog;
    // Shared with images that are being written.
    std::shared_ptr<const Published<registry::Snapshot>::Pin> committed;
  };
  std::unique_ptr<LocalCopy> local_;  // Null: there are no local changes.
  registry::Changes local_names_;     // Every name that published local changes have touched.
  registry::Changes local_changes_;   // What Publish returns when it involves such changes.
};

}  // namespace pharos::cluster
