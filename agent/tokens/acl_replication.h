// Access control that is written in another datacenter (`primary_datacenter`): a server copies it
// from there, by the token `acl.tokens.replication`, which needs `acl = "read"`. Without a valid
// token, a server that has a copy still deletes the tokens that the primary has deleted.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include <vector>
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "acl/access_control.h"
#include "agent/tokens/acl_source.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "cluster/catalog/catalog_access.h"
#include "cluster/parts/part_cache.h"
#include "proto/image.pb.h"
#include "registry/acl/acl_state.h"

namespace pharos::agent {

// The parameters and headers of cluster::kAclCopyPath.
inline constexpr char kAclCopyVersion[] = "log-version";  // A parameter: the caller's kLogVersion.
inline constexpr char kAclIndexHeader[] = "X-Consul-Index";
// Parameters: the cluster that `index` is of, and the index that was last accepted.
inline constexpr char kAclCopyCluster[] = "cluster", kAclCopyHeld[] = "held";
// Headers: the primary's cluster ID, and AclsConfirmedUnixMs.
inline constexpr char kAclClusterHeader[] = "X-Pharos-Cluster";
inline constexpr char kAclConfirmedHeader[] = "X-Pharos-Confirmed";

// Whether a request changes what is written in the primary datacenter. `state` is what was copied
// from there, with the local tokens of this one.
bool IsForPrimary(const peer::v1::HttpRequest& request, const acl::State& state);

// Whether a request is about a token, by its ID, that `state` does not have.
bool NamesUnknownToken(const peer::v1::HttpRequest& request, const acl::State& state);

// Makes a request for another datacenter anonymous if its token is local to this one, as in Consul.
void RemoveLocalToken(const acl::State& state, peer::v1::HttpRequest& request);

class AclReplication {
 public:
  struct Options {
    // Whether tokens count for as long as it takes, when the primary cannot be reached
    // (`acl.enable_token_replication`); else `acl.down_policy` does after a while.
    bool tokens_stay = false;
  };
  struct Status {
    bool running = false;
    uint64_t index = 0;  // Of the primary's access control, as it is here.
    absl::Time last_success = absl::InfinitePast(), last_error = absl::InfinitePast();
    std::string error;  // The last one.
  };

  // Once `access` is a secondary, asks every second, on its own loop, at every server; the one that
  // leads makes the changes.
  // What is borrowed outlives this.
  AclReplication(cluster::CatalogAccess& catalog, cluster::PartCache& remote,
                 const acl::AccessControl& access, const Clock& clock, Options options);
  // From another thread.
  ~AclReplication();

  // Any thread.
  bool is_active() const { return access_.is_secondary(); }
  Status status() const;
  // Any thread: whether the primary has not answered for so long that tokens may have changed.
  bool IsPrimaryLost() const;

 private:
  void StartIfSecondary();
  void Look();
  // With an empty token, it asks only for the sake of revocations.
  void Ask(const std::string& token);
  void AskForRevocations();
  void OnCopy(absl::StatusOr<peer::v1::HttpResponse> response, bool has_token);
  // Makes it `offered_` and `copy_`.
  absl::Status Take(const peer::v1::HttpResponse& response);
  void Accept();
  void Refuse();
  // `held_` is shared with the other servers through an internal entry.
  void LoadHeld();
  void StoreHeld();
  void MakeChanges();
  void DeleteRevokedTokens();
  void Propose(std::vector<acl::v1::Change> changes);
  void LogDeletions(const std::vector<acl::v1::Change>& changes) const;
  void Fail(const std::string& why);

  std::optional<Loop> loop_;  // Its own, as each change takes a comparison of all tokens.
  std::once_flag started_;
  Subscription settings_;
  cluster::CatalogAccess& catalog_;
  cluster::PartCache& remote_;
  const acl::AccessControl& access_;
  const Clock& clock_;
  const Options options_;
  MonotonicTime last_contact_ ABSL_GUARDED_BY(mutex_);  // With the primary, or else the start.
  std::shared_ptr<LoopMailbox> mailbox_;
  // Of the loop.
  std::unique_ptr<LoopTimer> timer_;
  std::string primary_;
  uint64_t revoked_index_ = 0;  // Of the last copy that DeleteRevokedTokens has nothing left of.
  bool asking_ = false;
  bool was_equal_ = false;    // To the primary, since the start or since its index fell.
  int pause_ = 0;             // Looks that are left out after a failure.
  int changing_ = 0;          // Changes under way.
  AclSource held_, offered_;  // Of the last copy that was accepted, and of `copy_`.
  // After an outage or a confirmation: restored disks may have reached the same index by other
  // changes.
  bool needs_whole_copy_ = false;
  catalog::v1::ImageChunk copy_;
  uint64_t asked_held_ = 0;  // The index of `held_` in the last request.
  // The internal entry as it was last read, and as this server last wrote it.
  std::string stored_, written_;
  uint64_t stored_index_ = 0;
  bool storing_ = false;
  // Of the copy and of the own state that say the same.
  std::pair<uint64_t, uint64_t> equal_ = {0, 0};
  mutable Mutex mutex_;
  Status status_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace pharos::agent
