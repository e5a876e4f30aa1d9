#include "cli/client/act_as_user.h"

#include <grp.h>
#include <unistd.h>

#include "base/check.h"

namespace pharos::agent {

ActAsUser::ActAsUser(uid_t user, gid_t group, const std::vector<gid_t>& groups)
    : own_group_(getegid()), own_groups_(getgroups(0, nullptr)) {
  if (getuid() != 0) return;
  CHECK(getgroups(static_cast<int>(own_groups_.size()), own_groups_.data()) >= 0);
  // setgroups is refused in a user namespace that has only root.
  ok_ = (setgroups(groups.size(), groups.data()) == 0 || user == 0) && setegid(group) == 0 &&
        seteuid(user) == 0;
}

ActAsUser::~ActAsUser() {
  if (getuid() != 0) return;
  CHECK(seteuid(0) == 0 && setegid(own_group_) == 0);
  setgroups(own_groups_.size(), own_groups_.data());
}

}  // namespace pharos::agent
