// For tests: configurations from texts, on a machine with one private address.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "config/load.h"

namespace pharos::agent {

inline Machine FakeMachine() {
  return {.host_name = "host-1",
          .interfaces = {{.name = "lo", .address = *IpAddress::Parse("127.0.0.1")},
                         {.name = "eth0", .address = *IpAddress::Parse("10.0.0.5")}}};
}

inline absl::StatusOr<LoadedConfig> LoadHcl(std::vector<std::string> texts, bool dev_mode = false) {
  ConfigRequest request;
  request.hcl = std::move(texts);
  request.dev_mode = dev_mode;
  return LoadConfig(request, FakeMachine());
}

}  // namespace pharos::agent
