#include "cluster/follow/older_follower.h"

#include <string_view>
#include <utility>

#include "base/log.h"
#include "base/octets.h"
#include "base/status_macros.h"
#include "cluster/compat/entry_format.h"
#include "cluster/compat/log_version.h"
#include "cluster/follow/image_messages.h"
#include "cluster/raft/image_file.h"
#include "proto/image.pb.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {
namespace {

// How a serialized FollowResponse with a part of an image begins (field 1, by its length).
constexpr char kImagePart = '\x0a';

class OlderWatcher : public PartWatcher {
 public:
  explicit OlderWatcher(std::unique_ptr<PartWatcher> watcher) : watcher_(std::move(watcher)) {}

  SharedOctets Next() override {
    SharedOctets next = watcher_->Next();
    peer::v1::WatchResponse response;
    if (next == nullptr || !response.ParseFromString(*next) || !response.has_part()) return next;
    RewriteForOlder(*response.mutable_part());
    return std::make_shared<const std::string>(response.SerializeAsString());
  }

 private:
  const std::unique_ptr<PartWatcher> watcher_;
};

}  // namespace

std::unique_ptr<PartWatcher> WatchForOlder(std::unique_ptr<PartWatcher> watcher) {
  return std::make_unique<OlderWatcher>(std::move(watcher));
}

OlderFollower::OlderFollower(std::unique_ptr<CatalogStream::Follower> follower,
                             uint32_t log_version)
    : follower_(std::move(follower)), log_version_(log_version) {}

std::vector<SharedOctets> OlderFollower::Next() {
  while (queue_.empty()) {
    const std::vector<SharedOctets> next = follower_->Next();
    if (next.empty()) return {};
    for (const SharedOctets& message : next) Take(message);
  }
  // Changes go together, and the parts of an image one by one.
  std::vector<SharedOctets> next;
  while (!queue_.empty() && (next.empty() || !queue_.front()->starts_with(kImagePart))) {
    next.push_back(std::move(queue_.front()));
    queue_.pop_front();
  }
  return next;
}

void OlderFollower::Take(const SharedOctets& message) {
  const bool is_image = message->starts_with(kImagePart);
  if (!is_image && log_version_ >= kAclLogVersion && !MayContainNewEntry(*message)) {
    return queue_.push_back(message);
  }
  peer::v1::FollowResponse response;
  absl::Status status;
  if (!response.ParseFromString(*message)) status = absl::DataLossError("corrupt message");
  for (const peer::v1::ImagePart& part : response.image()) {
    if (part.first()) {
      image_.clear();
      rewrites_image_ = log_version_ < kAclLogVersion || part.log_version() >= kLoginsLogVersion;
    }
    if (!rewrites_image_) return queue_.push_back(message);
    image_ += part.data();
    if (part.last()) status.Update(QueueImage());
  }
  for (peer::v1::Change& change : *response.mutable_changes()) {
    status.Update(RewriteEntryForOlder(*change.mutable_entry(), log_version_));
  }
  if (!is_image) {
    queue_.push_back(std::make_shared<const std::string>(response.SerializeAsString()));
  }
  if (!status.ok()) {
    PHAROS_LOG(kError, "agent.server",
               "Cannot send a change to an agent that runs an older version: %s",
               std::string(status.message()));
  }
}

absl::Status OlderFollower::QueueImage() {
  std::vector<std::string> blocks;
  RETURN_IF_ERROR(ReadImageFile(AsOctets(std::exchange(image_, {})), [&](std::string_view block) {
    ASSIGN_OR_RETURN(std::string rewritten, RewriteImageBlock(block, blocks.empty(), log_version_));
    blocks.push_back(std::move(rewritten));
    return absl::OkStatus();
  }));
  StreamedImage image(std::make_shared<Blob>(MakeImageFile(std::exchange(blocks, {}))), 0);
  for (size_t i = 0; i < image.size(); ++i) queue_.push_back(*image.Message(i));
  return absl::OkStatus();
}

}  // namespace pharos::cluster
