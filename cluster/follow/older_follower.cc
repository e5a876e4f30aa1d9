#include "cluster/follow/older_follower.h"

#include <string_view>
#include <utility>

#include "base/log.h"
#include "base/octets.h"
#include "base/status_macros.h"
#include "cluster/follow/image_messages.h"
#include "cluster/raft/image_file.h"
#include "cluster/raft/state_machine.h"
#include "proto/image.pb.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {
namespace {

// How an entry of log version 4 begins. A message without these bytes has none.
constexpr std::string_view kNewEntry("PH\0\3", 4);
// How a serialized FollowResponse with a part of an image begins (field 1, by its length).
constexpr char kImagePart = '\x0a';

template <typename Commands>
void RemoveAccessControl(Commands& commands) {
  for (int i = commands.size() - 1; i >= 0; --i) {
    if (commands[i].has_acl()) {
      commands.DeleteSubrange(i, 1);
    } else if (commands[i].has_batch()) {
      RemoveAccessControl(*commands[i].mutable_batch()->mutable_commands());
    }
  }
}

absl::Status RewriteChange(peer::v1::Change& change, bool reads_acls) {
  if (reads_acls && !IsNewEntry(AsOctets(change.entry()))) return absl::OkStatus();
  ASSIGN_OR_RETURN(log::v1::Entry entry, DecodeEntry(AsOctets(change.entry())));
  if (!reads_acls) RemoveAccessControl(*entry.mutable_commands());
  change.set_entry(EncodeForOlder(std::move(entry)));
  return absl::OkStatus();
}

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
    : follower_(std::move(follower)), reads_acls_(log_version >= 2) {}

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
  if (!is_image && reads_acls_ && message->find(kNewEntry) == std::string::npos) {
    return queue_.push_back(message);
  }
  peer::v1::FollowResponse response;
  absl::Status status;
  if (!response.ParseFromString(*message)) status = absl::DataLossError("corrupt message");
  for (const peer::v1::ImagePart& part : response.image()) {
    if (part.first()) {
      image_.clear();
      rewrites_image_ = !reads_acls_ || part.log_version() >= kLoginsLogVersion;
    }
    if (!rewrites_image_) return queue_.push_back(message);
    image_ += part.data();
    if (part.last()) status.Update(QueueImage());
  }
  for (peer::v1::Change& change : *response.mutable_changes()) {
    status.Update(RewriteChange(change, reads_acls_));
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
  ImageFileWriter writer;
  bool is_first = true;  // It says of which entry the image is; the others are of the catalog.
  RETURN_IF_ERROR(ReadImageFile(AsOctets(image_), [&](std::string_view block) {
    if (std::exchange(is_first, false)) {
      log::v1::ImageInfo info;
      if (!info.ParseFromArray(block.data(), static_cast<int>(block.size()))) {
        return absl::DataLossError("corrupt catalog header");
      }
      info.clear_log_version();
      DropNewDetails(*info.mutable_autopilot());
      writer.Add(info.SerializeAsString());
      return absl::OkStatus();
    }
    catalog::v1::ImageChunk chunk;
    if (!chunk.ParseFromArray(block.data(), static_cast<int>(block.size()))) {
      return absl::DataLossError("corrupt catalog chunk");
    }
    RewriteForOlder(chunk);
    auto& records = *chunk.mutable_records();
    for (int i = records.size() - 1; i >= 0 && !reads_acls_; --i) {
      if (records[i].has_acl()) records.DeleteSubrange(i, 1);
    }
    writer.Add(chunk.SerializeAsString());
    return absl::OkStatus();
  }));
  image_ = {};
  for (SharedOctets& message : ImageMessages(writer.Finish())) queue_.push_back(std::move(message));
  return absl::OkStatus();
}

}  // namespace pharos::cluster
