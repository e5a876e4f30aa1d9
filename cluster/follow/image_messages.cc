#include "cluster/follow/image_messages.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/status_macros.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {
namespace {

constexpr size_t kImagePartBytes = size_t{1} << 20;
constexpr size_t kCachedPartsMax = 8;
constexpr size_t kUnrefusedPartsMax = kCachedPartsMax + 4;

std::string ImageMessage(std::string data, size_t number, size_t count) {
  peer::v1::FollowResponse response;
  peer::v1::ImagePart& part = *response.add_image();
  part.set_first(number == 0);
  part.set_last(number + 1 == count);
  part.set_data(std::move(data));
  return response.SerializeAsString();
}

}  // namespace

StreamedImage::StreamedImage(std::shared_ptr<const Blob> bytes, MemoryBudget& budget)
    : bytes_(std::move(bytes)),
      budget_(budget),
      in_flight_((bytes_->size() + kImagePartBytes - 1) / kImagePartBytes) {}

absl::StatusOr<SharedOctets> StreamedImage::Message(size_t number) {
  if (SharedOctets message = in_flight_[number].lock()) return message;
  struct Part {
    explicit Part(MemoryBudget& budget) : share("client agents", budget) {}
    MemoryShare share;
    std::string message;
  };
  const auto part = std::make_shared<Part>(budget_);
  const size_t bytes =
      std::min<uint64_t>(kImagePartBytes, bytes_->size() - number * kImagePartBytes);
  if (!part->share.TryResize(bytes)) {
    const auto is_held = [](const auto& message) { return !message.expired(); };
    if (static_cast<size_t>(std::ranges::count_if(in_flight_, is_held)) >= kUnrefusedPartsMax)
      return SharedOctets();
    part->share.ForceResize(bytes);
  }
  ASSIGN_OR_RETURN(std::string data, bytes_->Read(number * kImagePartBytes, kImagePartBytes));
  part->message = ImageMessage(std::move(data), number, size());
  SharedOctets message(part, &part->message);
  in_flight_[number] = message;
  if (cached_.size() < kCachedPartsMax) cached_.push_back(message);
  return message;
}

}  // namespace pharos::cluster
