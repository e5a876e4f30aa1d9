// Where the members of the gossip pools are, which is who may come to port 8300 where nobody has to
// show a certificate.
#pragma once

#include <map>
#include <string>

#include "base/mutex.h"
#include "base/sockets/ip_address.h"

namespace pharos::cluster {

// Any thread.
class MemberAddresses {
 public:
  // `member`: its name, with what tells pools apart.
  void Set(const std::string& member, const IpAddress& address) {
    const MutexLock lock(mutex_);
    addresses_[member] = address;
  }
  void Remove(const std::string& member) {
    const MutexLock lock(mutex_);
    addresses_.erase(member);
  }
  // Programs of this machine come from loopback.
  bool Has(const IpAddress& address) const {
    if (address.IsLoopback()) return true;
    const MutexLock lock(mutex_);
    for (const auto& [member, known] : addresses_) {
      if (known == address) return true;
    }
    return false;
  }

 private:
  mutable Mutex mutex_;
  std::map<std::string, IpAddress> addresses_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace pharos::cluster
