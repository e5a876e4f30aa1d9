// The code by which a server that is starting or stopping says that a call had no effect, so that
// even a write may be sent again.
#pragma once

#include <string>

#include "grpcpp/support/status.h"

namespace pharos::cluster {

// The details of the status. They are not passed on by a server that has only relayed the call.
inline constexpr const char* kRefusedCode = "pharos-refused";
// An agent also repeats a write if the message begins with this, as it does after a relay.
inline constexpr const char* kNoServerPrefix = "no server in datacenter";

inline grpc::Status Refusal(const std::string& datacenter) {
  return {grpc::StatusCode::UNAVAILABLE,
          kNoServerPrefix + (" \"" + datacenter) +
              "\" has accepted the request: the server is starting or stopping",
          kRefusedCode};
}

inline bool IsRefusal(const grpc::Status& status) {
  return status.error_code() == grpc::StatusCode::UNAVAILABLE &&
         status.error_details() == kRefusedCode;
}

}  // namespace pharos::cluster
