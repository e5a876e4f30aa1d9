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

// How access control begins in a serialized Command and in an ImageRecord (field 20, by its
// length). Where these octets are not, there is none.
constexpr std::string_view kAccessControl = "\xa2\x01";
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

absl::Status RemoveAccessControl(peer::v1::Change& change) {
  ASSIGN_OR_RETURN(log::v1::Entry entry, DecodeEntry(AsOctets(change.entry())));
  RemoveAccessControl(*entry.mutable_commands());
  change.set_entry(EncodeEntry(entry));
  return absl::OkStatus();
}

}  // namespace

OlderFollower::OlderFollower(std::unique_ptr<CatalogStream::Follower> follower)
    : follower_(std::move(follower)) {}

std::vector<SharedOctets> OlderFollower::Next() {
  while (queue_.empty()) {
    const std::vector<SharedOctets> next = follower_->Next();
    if (next.empty()) return {};
    for (const SharedOctets& message : next) Take(message);
  }
  std::vector<SharedOctets> one = {std::move(queue_.front())};
  queue_.pop_front();
  return one;
}

void OlderFollower::Take(const SharedOctets& message) {
  const bool is_image = message->starts_with(kImagePart);
  if (!is_image && message->find(kAccessControl) == std::string::npos) {
    return queue_.push_back(message);
  }
  peer::v1::FollowResponse response;
  absl::Status status;
  if (!response.ParseFromString(*message)) status = absl::DataLossError("corrupt message");
  for (const peer::v1::ImagePart& part : response.image()) {
    if (part.first()) image_.clear();
    image_ += part.data();
    if (part.last()) status.Update(QueueImage());
  }
  for (peer::v1::Change& change : *response.mutable_changes()) {
    status.Update(RemoveAccessControl(change));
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
    if (std::exchange(is_first, false) || block.find(kAccessControl) == std::string_view::npos) {
      writer.Add(std::string(block));
      return absl::OkStatus();
    }
    catalog::v1::ImageChunk chunk;
    if (!chunk.ParseFromArray(block.data(), static_cast<int>(block.size()))) {
      return absl::DataLossError("corrupt catalog chunk");
    }
    auto& records = *chunk.mutable_records();
    for (int i = records.size() - 1; i >= 0; --i) {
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
