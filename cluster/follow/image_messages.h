// An image of the catalog as the messages that bring it to who follows the catalog.
#pragma once

#include <string>
#include <vector>

#include "cluster/follow/change_ring.h"

namespace pharos::cluster {

// A serialized FollowResponse for each part, in order.
std::vector<SharedOctets> ImageMessages(std::vector<std::string> parts, uint32_t log_version = 0);

}  // namespace pharos::cluster
