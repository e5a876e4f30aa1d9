// The server's side of the catalog stream: the catalog and its changes, to each follower as fast as
// it takes them. Nothing is queued for anybody: a follower has a place in the ring of changes, and
// one that the ring has left behind gets the catalog anew. Start reading at Next.
//
// A message costs far more than a change in it. With many followers, each therefore gets at most
// one message per interval, which grows with their number.
//
// Knows no sockets: what is sent, and that there is something to send, is told to whoever does.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "base/mutex.h"
#include "base/times.h"
#include "cluster/follow/change_ring.h"
#include "cluster/follow/image_messages.h"
#include "cluster/peer/gossip_keys.h"
#include "cluster/raft/state/earlier_entries.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

// Counted since the start; any thread may read them.
struct CatalogStreamCounters {
  std::atomic<uint64_t> followers{0}, refused{0}, resumed{0}, images_made{0}, images_sent{0};
  std::atomic<uint64_t> left_behind{0}, octets{0}, messages{0};
  std::atomic<uint64_t> ring_octets{0}, ring_changes{0};
  std::atomic<uint64_t> connections_waiting{0};  // At the server port, for their handshake.
};

class CatalogStream {
 public:
  // One more is refused.
  static constexpr size_t kFollowersMax = 16'384;
  // The interval is this much for each follower: about four times the CPU time of a message, so
  // that messages take a quarter of a core. Below the minimum there is none.
  static constexpr uint64_t kIntervalUsPerFollower = 200;
  static constexpr uint64_t kIntervalMinMs = 20, kIntervalMaxMs = 700;
  // Of one message, but for a single change that is longer.
  static constexpr size_t kMessageOctetsMax = size_t{1} << 20;

  struct Image {
    uint64_t index = 0;
    std::shared_ptr<const Blob> bytes;
  };
  using ImageDone = std::function<void(absl::StatusOr<Image>)>;

  // One follower; its owner tells when it ends, by destroying it.
  class Follower {
   public:
    ~Follower();
    // The next message: serialized FollowResponses to be sent as one. Empty: there is nothing now,
    // and `ready` is called once there is.
    std::vector<SharedOctets> Next();

   private:
    friend class CatalogStream;
    enum class Phase : uint8_t { kWaitsForImage, kImage, kChanges, kPulses };
    CatalogStream* stream_ = nullptr;
    std::function<void()> ready_;
    Phase phase_ = Phase::kWaitsForImage;
    uint64_t index_ = 0;      // Everything up to here was sent.
    std::string cluster_id_;  // Of the catalog that it has, which is of this entry.
    uint64_t at_least_ = 0;
    uint64_t resume_at_ = 0;  // The index of the catalog that it came with; 0: none, or unusable.
    std::string connection_;
    uint64_t node_key_ = 0, heard_ms_ = 0;
    std::vector<uint64_t> key_fingerprints_;
    std::string pool_cluster_id_;
    bool is_unreachable_ = false;
    uint64_t due_ms_ = 0;  // Changes and pulses wait until then.
    std::shared_ptr<StreamedImage> image_;
    size_t image_at_ = 0;
    uint64_t pulse_ = 0;  // The last one that was sent.
    bool idle_ = false;   // `ready_` is to be called.
  };

  // `take_image` makes an image of the catalog as it is, and calls back on any thread, once.
  CatalogStream(std::string datacenter, std::function<void(ImageDone)> take_image,
                std::function<uint64_t()> now_ms = NowMs,
                std::shared_ptr<const GossipKeys> keys = std::make_shared<GossipKeys>());

  // On the raft thread.
  void SetClusterId(const std::string& cluster_id);
  void OnApplied(uint64_t index, Octets entry, uint64_t previous_fingerprint = 0);
  // The catalog is another one, of which no change is known.
  void OnRestored(uint64_t index);
  // Directly after OnRestored: the changes that led there.
  void OnEarlierEntries(const EarlierEntries& earlier);
  // Sent to everybody with what is next.
  void SetPulse(const peer::v1::Pulse& pulse);

  // Any thread. `ready` is called on the threads that call Wake, or after the follower has ended;
  // it returns soon. FailedPrecondition for who is of another datacenter, ResourceExhausted when
  // there are too many. `connection` identifies the follower for Hurry.
  absl::StatusOr<std::unique_ptr<Follower>> Follow(const peer::v1::FollowRequest& request,
                                                   std::function<void()> ready,
                                                   std::string connection = "");
  // Any thread: ends the present interval of the followers on a connection, because their agent
  // waits to see a write or to answer a read. It counts as a heartbeat. True if Wake is to be
  // called.
  bool Hurry(const std::string& connection);
  // Any thread: calls `ready` of those for whom there is something. Returns in how many
  // milliseconds it is to be called again for those whose interval has not ended.
  std::optional<uint64_t> Wake();

  // Any thread: the contact keys of the followers whose heartbeat is not overdue.
  std::vector<uint64_t> Contacts() const;

  const CatalogStreamCounters& counters() const { return counters_; }
  CatalogStreamCounters& counters() { return counters_; }

 private:
  std::vector<SharedOctets> Next(Follower& follower);
  void AddImagePart(Follower& follower, std::vector<SharedOctets>& next)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool HasNext(const Follower& follower) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool CanResume(const Follower& follower) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  uint64_t IntervalMs() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Adds to `woken_`, and returns as Wake.
  std::optional<uint64_t> FindDue() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void RequestImage() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void TakeImage(absl::StatusOr<Image> image);
  // Whether an image of an entry would not take the follower back, or tell it that there is
  // nothing.
  bool Helps(uint64_t index, const Follower& follower) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Whether the present image can be sent to the follower.
  bool HasImageFor(const Follower& follower) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::string datacenter_;
  const std::function<void(ImageDone)> take_image_;
  const std::function<uint64_t()> now_ms_;
  const std::shared_ptr<const GossipKeys> keys_;
  CatalogStreamCounters counters_;
  mutable Mutex mutex_;
  ChangeRing ring_ ABSL_GUARDED_BY(mutex_);
  std::string cluster_id_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_set<Follower*> followers_ ABSL_GUARDED_BY(mutex_);
  std::set<std::pair<std::string_view, Follower*>> by_connection_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::function<void()>> woken_ ABSL_GUARDED_BY(mutex_);  // For Wake to call.
  uint64_t next_search_ms_ ABSL_GUARDED_BY(mutex_) = 0;
  SharedOctets pulse_ ABSL_GUARDED_BY(mutex_);
  uint64_t pulse_number_ ABSL_GUARDED_BY(mutex_) = 0;
  // The newest image, for all who need one while the ring has what follows it.
  std::shared_ptr<StreamedImage> image_ ABSL_GUARDED_BY(mutex_);
  uint64_t image_index_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t image_pulse_ ABSL_GUARDED_BY(mutex_) = 0;   // The newest pulse when it was made.
  bool image_wanted_ ABSL_GUARDED_BY(mutex_) = false;  // One is being made.
};

}  // namespace pharos::cluster
