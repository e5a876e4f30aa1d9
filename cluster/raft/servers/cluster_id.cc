#include "cluster/raft/servers/cluster_id.h"

#include <algorithm>
#include <cstdint>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/random.h"

namespace pharos::cluster {
namespace {

struct ClusterIdParts {
  std::string origin;
  int64_t recovered_unix_ms = 0;  // 0: never.
};

ClusterIdParts SplitClusterId(const std::string& id) {
  const size_t dot = id.find('.');
  int64_t time = 0;
  if (dot == std::string::npos || !absl::SimpleAtoi(id.substr(dot + 1), &time)) return {id};
  return {id.substr(0, dot), std::min(time, INT64_MAX - 1)};
}

}  // namespace

std::string NewTimedId(absl::Time now) {
  const auto ms = static_cast<uint64_t>(absl::ToUnixMillis(now));
  return absl::StrFormat("%08x-%04x-7%s", ms >> 16 & 0xffffffff, ms & 0xffff, NewUuid().substr(15));
}

int64_t UnixMsOfId(const std::string& id) {
  int64_t ms = SplitClusterId(id).recovered_unix_ms;
  if (ms == 0 && (id.size() < 15 || id[14] != '7' ||
                  !absl::SimpleHexAtoi(id.substr(0, 8) + id.substr(9, 4), &ms)))
    return 0;
  return ms;
}

absl::Duration AgeOfId(const std::string& id, absl::Time now) {
  const int64_t ms = UnixMsOfId(id);
  return ms == 0 ? absl::InfiniteDuration() : now - absl::FromUnixMillis(ms);
}

std::string RecoveredClusterId(const std::string& id, absl::Time now) {
  const ClusterIdParts parts = SplitClusterId(id);
  return absl::StrCat(parts.origin, ".",
                      std::max(absl::ToUnixMillis(now), parts.recovered_unix_ms + 1));
}

bool IsLaterRecovery(const std::string& later, const std::string& earlier) {
  const ClusterIdParts a = SplitClusterId(later), b = SplitClusterId(earlier);
  return !a.origin.empty() && a.origin == b.origin && a.recovered_unix_ms > b.recovered_unix_ms;
}

std::string DescribeMismatch(const std::string& ours, const std::string& theirs) {
  const bool recovered = IsLaterRecovery(ours, theirs) || IsLaterRecovery(theirs, ours);
  return absl::StrCat(
      "this server belongs to cluster ", ours, ", but the peer belongs to ", theirs,
      recovered ? absl::StrCat(". The cluster was recovered without ",
                               IsLaterRecovery(ours, theirs) ? "the peer. " : "this server. ",
                               kHowToRejoin)
                : "");
}

}  // namespace pharos::cluster
