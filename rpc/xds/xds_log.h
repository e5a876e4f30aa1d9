// The log of what xDS clients ask for and cannot have. They show their users little more than "no
// endpoints", so the cause has to be here.
#pragma once

#include <cstddef>
#include <string>

#include "absl/container/flat_hash_set.h"
#include "base/log/log.h"
#include "base/times.h"

namespace pharos::rpc {

// Writes each message once per interval, and at most kLinesMax of them. One thread.
class XdsLog {
 public:
  static constexpr absl::Duration kInterval = absl::Minutes(1);
  static constexpr size_t kLinesMax = 60;

  void Warn(const std::string& message, MonotonicTime now) {
    if (now >= interval_end_) {
      written_.clear();
      interval_end_ = now + kInterval;
    }
    if (written_.size() >= kLinesMax || !written_.insert(message).second) return;
    PHAROS_LOG(kWarn, "grpc", "%s", message);
    if (written_.size() < kLinesMax) return;
    PHAROS_LOG(kWarn, "grpc", "Too many xDS warnings; omitting the rest for up to a minute");
  }

 private:
  MonotonicTime interval_end_ = MonotonicTime::InfinitePast();
  absl::flat_hash_set<std::string> written_;
};

}  // namespace pharos::rpc
