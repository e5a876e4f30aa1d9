// File access with another user's permissions, for a command that runs as root.
#pragma once

#include <sys/types.h>

#include <vector>

namespace pharos::agent {

// While it exists, the process has these effective IDs. It has no effect for other users than root.
class ActAsUser {
 public:
  ActAsUser(uid_t user, gid_t group, const std::vector<gid_t>& groups);
  ~ActAsUser();
  ActAsUser(const ActAsUser&) = delete;
  ActAsUser& operator=(const ActAsUser&) = delete;

  // False if the kernel has refused the change.
  bool ok() const { return ok_; }

 private:
  gid_t own_group_;
  std::vector<gid_t> own_groups_;
  bool ok_ = true;
};

}  // namespace pharos::agent
