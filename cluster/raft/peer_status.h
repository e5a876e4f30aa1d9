// Statuses that servers and client agents both report, and their form between agents.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "base/text/utf8.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

// Clients of Consul match this text.
inline absl::Status NoLeader() { return absl::UnavailableError("No cluster leader"); }

inline peer::v1::Status ToProto(const absl::Status& status) {
  peer::v1::Status proto;
  proto.set_code(static_cast<int>(status.code()));
  proto.set_message(ToUtf8(std::string(status.message())));
  return proto;
}

inline absl::Status FromProto(const peer::v1::Status& status) {
  return {static_cast<absl::StatusCode>(status.code()), status.message()};
}

inline absl::Status Stopping() {
  return absl::UnavailableError("the agent is stopping; nothing was changed");
}

inline absl::Status OutcomeUnknown() {
  return absl::UnknownError(
      "the leader was lost before the outcome was known; the change may or may not have been "
      "applied");
}

}  // namespace pharos::cluster
