#include "cluster/follow/image_messages.h"

#include <memory>
#include <utility>

#include "proto/peer.pb.h"

namespace pharos::cluster {

std::vector<SharedOctets> ImageMessages(std::vector<std::string> parts, uint32_t log_version) {
  std::vector<SharedOctets> messages;
  messages.reserve(parts.size());
  for (size_t i = 0; i < parts.size(); ++i) {
    peer::v1::FollowResponse response;
    peer::v1::ImagePart& part = *response.add_image();
    part.set_first(i == 0);
    if (i == 0) part.set_log_version(log_version);
    part.set_last(i + 1 == parts.size());
    part.set_data(std::move(parts[i]));
    messages.push_back(std::make_shared<const std::string>(response.SerializeAsString()));
  }
  return messages;
}

}  // namespace pharos::cluster
