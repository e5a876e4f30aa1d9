// What operators are told about a forward zone.
#pragma once

#include <string>
#include <vector>

namespace pharos::dns {

struct ZoneStatus {
  std::string domain;
  std::vector<std::string> servers;
  std::string problem;  // Empty if none is known.
};

}  // namespace pharos::dns
