#include "cluster/raft/servers/shared_identity.h"

#include <utility>

#include "absl/strings/str_format.h"

namespace pharos::cluster {

bool ShareRaftId(const peer::v1::Server& a, const peer::v1::Server& b) {
  return a.raft_id() == b.raft_id() && a.address() != b.address();
}

bool YieldsRaftId(const peer::v1::Server& self, const peer::v1::Server& other) {
  return std::pair(self.started_unix_ms(), self.address()) >
         std::pair(other.started_unix_ms(), other.address());
}

std::string DescribeSharedRaftId(const peer::v1::Server& keeps, const peer::v1::Server& yields) {
  return absl::StrFormat(
      "%s at %s and %s at %s have the same ID, because one data_dir is a copy of the other. Only "
      "the first votes. Stop the copy and empty its data_dir, then restart the second",
      keeps.name(), keeps.address(), yields.name(), yields.address());
}

}  // namespace pharos::cluster
