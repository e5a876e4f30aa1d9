// For tests: configurations from texts, on a machine with one private address.
#pragma once

#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "config/load/load.h"

namespace pharos::agent {

inline Machine FakeMachine() {
  return {.host_name = "host-1",
          .interfaces = {{.name = "lo", .address = *IpAddress::Parse("127.0.0.1")},
                         {.name = "eth0", .address = *IpAddress::Parse("10.0.0.5")}}};
}

// A machine with loopback and addresses such as "eth0=10.0.0.5/24 eth0:1=10.0.1.5/24". The default
// route leaves by eth0.
inline Machine MachineWith(const std::string& addresses) {
  Machine machine{.host_name = "host-1", .interfaces = {}};
  std::istringstream words("lo=127.0.0.1/8 lo=::1/128 " + addresses);
  for (std::string word; words >> word;) {
    const size_t equals = word.find('='), slash = word.find('/');
    const std::string name = word.substr(0, equals);
    machine.interfaces.push_back(
        {.name = name,
         .address = *IpAddress::Parse(word.substr(equals + 1, slash - equals - 1)),
         .prefix_bits = std::stoi(word.substr(slash + 1)),
         .default_route = name == "eth0",
         .link_has_default_route = name.starts_with("eth0:")});
  }
  return machine;
}

inline absl::StatusOr<LoadedConfig> LoadHcl(std::vector<std::string> texts, bool dev_mode = false) {
  ConfigRequest request;
  request.hcl = std::move(texts);
  request.dev_mode = dev_mode;
  return LoadConfig(request, FakeMachine());
}

}  // namespace pharos::agent
