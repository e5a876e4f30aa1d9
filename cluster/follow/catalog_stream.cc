#include "cluster/follow/catalog_stream.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "cluster/compat/log_version.h"
#include "cluster/follow/image_messages.h"
#include "cluster/peer/contact.h"

namespace pharos::cluster {
namespace {

// An image is dropped this many pulses after it was made, even if followers keep asking for it: one
// that has refused it, because it lacks its tokens, must get a newer one.
constexpr uint64_t kImageKeptPulses = 15;
// How often in an interval all followers are looked at, however often the catalog changes.
constexpr uint64_t kSearchesPerInterval = 16;
// An agent that refuses a server tries it again more often than this.
constexpr absl::Duration kRefusalReportedFor = absl::Seconds(30);
constexpr uint64_t kHeartbeatLateMs = 500;

// A server gets at most 250 a second, up to 2,000 followers. Gossip takes longer still to declare a
// member of such a pool failed.
uint32_t HeartbeatMs(uint64_t followers) {
  return static_cast<uint32_t>(std::clamp<uint64_t>(4 * followers, 2'000, 8'000));
}

void ReportFollowerFaults(const peer::v1::FollowRequest& request, const std::string& cluster_id) {
  if (cluster_id.empty()) return;
  if (request.is_ahead() && request.cluster_id() == cluster_id) {
    ReportFault({FaultKind::kChangesLost, "client agents"},
                absl::DataLossError(absl::StrCat("the servers have an older catalog than ",
                                                 request.node(), " had")),
                kLossReportedFor);
  }
  if (request.refused_cluster_id() == cluster_id) {
    ReportFault(FaultKind::kAgentsStayAway,
                absl::FailedPreconditionError(absl::StrCat(
                    "one is ", request.node(),
                    ". If this cluster replaces theirs, run `pharos join` here, with that node's "
                    "address from `pharos members`")),
                kRefusalReportedFor);
  }
}

}  // namespace

CatalogStream::Follower::~Follower() {
  const MutexLock lock(stream_->mutex_);
  stream_->followers_.erase(this);
  stream_->by_connection_.erase({connection_, this});
  stream_->counters_.followers = stream_->followers_.size();
}

std::vector<SharedOctets> CatalogStream::Follower::Next() { return stream_->Next(*this); }

CatalogStream::CatalogStream(std::string datacenter, std::function<void(ImageDone)> take_image,
                             std::function<uint64_t()> now_ms,
                             std::shared_ptr<const GossipKeys> keys)
    : datacenter_(std::move(datacenter)),
      take_image_(std::move(take_image)),
      now_ms_(std::move(now_ms)),
      keys_(std::move(keys)) {}

void CatalogStream::SetClusterId(const std::string& cluster_id) {
  const MutexLock lock(mutex_);
  cluster_id_ = cluster_id;
}

void CatalogStream::OnApplied(uint64_t index, Octets entry, uint64_t previous_fingerprint) {
  const MutexLock lock(mutex_);
  ring_.Add(index, entry, previous_fingerprint);
  counters_.ring_octets = ring_.octets();
  counters_.ring_changes = ring_.size();
}

void CatalogStream::OnRestored(uint64_t index) {
  const MutexLock lock(mutex_);
  ring_.Reset(index);
}

void CatalogStream::OnEarlierEntries(const EarlierEntries& earlier) {
  const MutexLock lock(mutex_);
  ring_.Reset(earlier.floor);
  for (const EarlierEntries::Entry& entry : earlier.entries) {
    ring_.Add(entry.index, AsOctets(entry.for_clients), entry.previous_fingerprint);
  }
  counters_.ring_octets = ring_.octets();
  counters_.ring_changes = ring_.size();
}

void CatalogStream::SetPulse(const peer::v1::Pulse& pulse) {
  peer::v1::FollowResponse response;
  *response.mutable_pulse() = pulse;
  response.mutable_pulse()->set_log_version(kLogVersion);
  response.mutable_pulse()->set_heartbeat_ms(HeartbeatMs(counters_.followers));
  auto octets = std::make_shared<const std::string>(response.SerializeAsString());
  const MutexLock lock(mutex_);
  pulse_ = std::move(octets);
  ++pulse_number_;
  if (pulse_number_ - image_pulse_ > kImageKeptPulses) image_.reset();
}

absl::StatusOr<std::unique_ptr<CatalogStream::Follower>> CatalogStream::Follow(
    const peer::v1::FollowRequest& request, std::function<void()> ready, std::string connection) {
  if (request.datacenter() != datacenter_) {
    ++counters_.refused;
    return absl::FailedPreconditionError(
        absl::StrFormat("this server is in datacenter \"%s\", but the caller is in \"%s\"",
                        datacenter_, request.datacenter()));
  }
  std::unique_ptr<Follower> follower(new Follower);
  follower->stream_ = this;
  follower->ready_ = std::move(ready);
  follower->cluster_id_ = request.cluster_id();
  follower->at_least_ = std::max(request.at_least(), request.index());
  follower->resume_at_ = request.index();
  follower->connection_ = std::move(connection);
  follower->node_key_ = request.node_key();
  follower->pool_cluster_id_ = request.pool_cluster_id();
  follower->is_unreachable_ = request.is_unreachable();
  const auto& keys = request.key_fingerprints();
  follower->key_fingerprints_.assign(
      keys.begin(), keys.begin() + std::min<int>(keys.size(), GossipKeys::kSentMax));
  follower->heard_ms_ = now_ms_();
  if (request.pulses_only()) follower->phase_ = Follower::Phase::kPulses;
  const MutexLock lock(mutex_);
  if (followers_.size() >= kFollowersMax) {
    ++counters_.refused;
    return absl::ResourceExhaustedError(
        absl::StrFormat("follower limit reached (%d)", kFollowersMax));
  }
  ReportFollowerFaults(request, cluster_id_);
  followers_.insert(follower.get());
  by_connection_.emplace(follower->connection_, follower.get());
  counters_.followers = followers_.size();
  return follower;
}

std::vector<uint64_t> CatalogStream::Contacts() const {
  const MutexLock lock(mutex_);
  const uint64_t now_ms = now_ms_(),
                 silence_max_ms = HeartbeatMs(followers_.size()) + kHeartbeatLateMs;
  std::vector<uint64_t> keys;
  for (const Follower* const follower : followers_) {
    if (follower->node_key_ == 0 || now_ms - follower->heard_ms_ > silence_max_ms) continue;
    const bool has_key = keys_->Match(follower->key_fingerprints_) ||
                         (!cluster_id_.empty() && follower->pool_cluster_id_ == cluster_id_);
    keys.push_back(follower->node_key_);
    if (!has_key) keys.push_back(ContactKey(follower->node_key_, Contact::kWrongKey));
    if (follower->is_unreachable_)
      keys.push_back(ContactKey(follower->node_key_, Contact::kUnreachable));
  }
  return keys;
}

// Not decided once: a server that is starting takes followers before it has read its log.
bool CatalogStream::CanResume(const Follower& follower) const {
  return follower.resume_at_ > 0 && !cluster_id_.empty() && follower.cluster_id_ == cluster_id_ &&
         ring_.Covers(follower.resume_at_);
}

uint64_t CatalogStream::IntervalMs() const {
  const uint64_t interval_ms = followers_.size() * kIntervalUsPerFollower / 1000;
  return interval_ms < kIntervalMinMs ? 0 : std::min(interval_ms, kIntervalMaxMs);
}

bool CatalogStream::Helps(uint64_t index, const Follower& follower) const {
  // One that knows no cluster, or no entry of it, has nothing to tell yet.
  if (cluster_id_.empty() || index <= 1) return false;
  return follower.cluster_id_ != cluster_id_ || index >= follower.at_least_;
}

bool CatalogStream::HasImageFor(const Follower& follower) const {
  return image_ != nullptr && ring_.Covers(image_index_) && Helps(image_index_, follower);
}

bool CatalogStream::HasNext(const Follower& follower) const {
  if (follower.pulse_ != pulse_number_) return true;
  switch (follower.phase_) {
    case Follower::Phase::kWaitsForImage:
      return CanResume(follower) || HasImageFor(follower) ||
             (!image_wanted_ && Helps(ring_.last_index(), follower));
    case Follower::Phase::kImage:
      return true;
    case Follower::Phase::kChanges:
      return ring_.last_index() > follower.index_ || !ring_.Covers(follower.index_);
    case Follower::Phase::kPulses:
      return false;
  }
  return false;
}

void CatalogStream::AddImagePart(Follower& follower, std::vector<SharedOctets>& next) {
  absl::StatusOr<SharedOctets> part = follower.image_->Message(follower.image_at_);
  if (!part.ok()) {
    PHAROS_LOG(kWarn, "agent.server", "Cannot read the serialized catalog for a follower: %s",
               std::string(part.status().message()));
    if (image_ == follower.image_) image_.reset();
    follower.image_.reset();
    follower.phase_ = Follower::Phase::kWaitsForImage;
    return;
  }
  if (*part == nullptr) return;  // The next Wake tries again.
  next.push_back(*std::move(part));
  if (++follower.image_at_ < follower.image_->size()) return;
  follower.image_.reset();
  follower.phase_ = Follower::Phase::kChanges;
}

std::vector<SharedOctets> CatalogStream::Next(Follower& follower) {
  const MutexLock lock(mutex_);
  using Phase = Follower::Phase;
  std::vector<SharedOctets> next;
  const uint64_t now_ms = now_ms_();
  if (now_ms < follower.due_ms_) {
    follower.idle_ = true;
    return next;
  }
  if (follower.phase_ == Phase::kWaitsForImage && CanResume(follower)) {
    follower.phase_ = Phase::kChanges;
    follower.index_ = std::exchange(follower.resume_at_, 0);
    ++counters_.resumed;
  }
  if (follower.phase_ == Phase::kChanges && !ring_.Covers(follower.index_)) {
    ++counters_.left_behind;
    follower.phase_ = Phase::kWaitsForImage;
  }
  if (follower.phase_ == Phase::kWaitsForImage) {
    if (HasImageFor(follower)) {
      follower.phase_ = Phase::kImage;
      follower.image_ = image_;
      follower.image_at_ = 0;
      follower.resume_at_ = 0;
      follower.index_ = image_index_;
      ++counters_.images_sent;
    } else if (Helps(ring_.last_index(), follower)) {
      RequestImage();
    }
  }
  if (follower.phase_ == Phase::kImage) AddImagePart(follower, next);
  // Also with the last part of an image, which may be seconds old: it is served once it is whole.
  if (follower.phase_ == Phase::kChanges && ring_.Covers(follower.index_)) {
    for (SharedOctets& change : ring_.Take(follower.index_, kMessageOctetsMax)) {
      next.push_back(std::move(change));
    }
  }
  if (follower.pulse_ != pulse_number_) {
    follower.pulse_ = pulse_number_;
    next.push_back(pulse_);
  }
  follower.idle_ = next.empty();
  if (next.empty()) return next;
  ++counters_.messages;
  size_t bytes = 0;
  for (const SharedOctets& octets : next) bytes += octets->size();
  counters_.octets += bytes;
  // An image or a backlog is sent without a pause.
  if (follower.phase_ != Phase::kWaitsForImage && !HasNext(follower)) {
    follower.due_ms_ = now_ms + IntervalMs();
  }
  return next;
}

bool CatalogStream::Hurry(const std::string& connection) {
  const MutexLock lock(mutex_);
  auto at = by_connection_.lower_bound({connection, nullptr});
  for (; at != by_connection_.end() && at->first == connection; ++at) {
    Follower& follower = *at->second;
    follower.due_ms_ = 0;
    follower.heard_ms_ = now_ms_();
    if (HasNext(follower) && std::exchange(follower.idle_, false))
      woken_.push_back(follower.ready_);
  }
  return !woken_.empty();
}

std::optional<uint64_t> CatalogStream::FindDue() {
  const uint64_t now_ms = now_ms_();
  if (now_ms < next_search_ms_) return next_search_ms_ - now_ms;
  next_search_ms_ = now_ms + IntervalMs() / kSearchesPerInterval;
  uint64_t next_due_ms = UINT64_MAX;
  for (Follower* const follower : followers_) {
    if (!HasNext(*follower)) continue;
    if (now_ms < follower->due_ms_) {
      next_due_ms = std::min(next_due_ms, follower->due_ms_);
    } else if (std::exchange(follower->idle_, false)) {
      woken_.push_back(follower->ready_);
    }
  }
  if (next_due_ms == UINT64_MAX) return std::nullopt;
  return std::max(next_due_ms, next_search_ms_) - now_ms;
}

std::optional<uint64_t> CatalogStream::Wake() {
  std::vector<std::function<void()>> ready;
  std::optional<uint64_t> again_ms;
  {
    const MutexLock lock(mutex_);
    again_ms = FindDue();
    ready.swap(woken_);
  }
  for (const auto& each : ready) each();
  return again_ms;
}

void CatalogStream::RequestImage() {
  if (std::exchange(image_wanted_, true)) return;
  take_image_([this](absl::StatusOr<Image> image) { TakeImage(std::move(image)); });
}

void CatalogStream::TakeImage(absl::StatusOr<Image> image) {
  if (!image.ok()) {
    PHAROS_LOG(kWarn, "agent.server", "Cannot serialize the catalog for followers: %s",
               std::string(image.status().message()));
  }
  {
    const MutexLock lock(mutex_);
    image_wanted_ = false;
    if (!image.ok()) return;
    image_ = std::make_shared<StreamedImage>(std::move(image->bytes));
    image_index_ = image->index;
    image_pulse_ = pulse_number_;
    ++counters_.images_made;
    next_search_ms_ = 0;
  }
  Wake();
}

}  // namespace pharos::cluster
