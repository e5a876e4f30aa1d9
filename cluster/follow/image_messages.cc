#include "cluster/follow/image_messages.h"

#include <memory>
#include <utility>

#include "base/status_macros.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {
namespace {

constexpr size_t kImagePartBytes = size_t{1} << 20;
constexpr size_t kCachedPartsMax = 8;

SharedOctets ImageMessage(std::string data, size_t number, size_t count) {
  peer::v1::FollowResponse response;
  peer::v1::ImagePart& part = *response.add_image();
  part.set_first(number == 0);
  part.set_last(number + 1 == count);
  part.set_data(std::move(data));
  return std::make_shared<const std::string>(response.SerializeAsString());
}

}  // namespace

StreamedImage::StreamedImage(std::shared_ptr<const Blob> bytes)
    : bytes_(std::move(bytes)),
      in_flight_((bytes_->size() + kImagePartBytes - 1) / kImagePartBytes) {}

absl::StatusOr<SharedOctets> StreamedImage::Message(size_t number) {
  if (SharedOctets message = in_flight_[number].lock()) return message;
  ASSIGN_OR_RETURN(std::string data, bytes_->Read(number * kImagePartBytes, kImagePartBytes));
  SharedOctets message = ImageMessage(std::move(data), number, size());
  in_flight_[number] = message;
  if (cached_.size() < kCachedPartsMax) cached_.push_back(message);
  return message;
}

}  // namespace pharos::cluster
