// What gRPC tells operators that only the agent knows.
#pragma once

#include <functional>
#include <string>

#include "proto/discovery.pb.h"

namespace pharos::rpc {

// Called on gRPC's threads.
// Neither function waits, as gRPC's threads also carry Raft's messages. `done` may run on any
// thread.
struct AdminSource {
  // `IP:PORT`; empty while there is none.
  std::function<void(std::function<void(const std::string&)> done)> leader;
  // What is counted under names that begin with the prefix, by name.
  std::function<void(const std::string& prefix,
                     std::function<void(discovery::v1::GetMetricsResponse)> done)>
      metrics;
};

}  // namespace pharos::rpc
