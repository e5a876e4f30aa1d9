#include "cli/doctor/file_access.h"

#include <grp.h>
#include <sys/wait.h>
#include <unistd.h>
#include <array>
#include <cerrno>

namespace pharos::agent {

bool UserMayRead(const passwd& user, const std::string& path) {
  std::array<gid_t, 256> groups{};
  int count = groups.size();
  if (getgrouplist(user.pw_name, user.pw_gid, groups.data(), &count) < 0) return true;
  const pid_t child = fork();
  if (child == 0) {
    const bool is_user = setgroups(count, groups.data()) == 0 && setgid(user.pw_gid) == 0 &&
                         setuid(user.pw_uid) == 0;
    _exit(is_user && access(path.c_str(), R_OK) != 0 && errno == EACCES ? 1 : 0);
  }
  int status = 0;
  return child < 0 || waitpid(child, &status, 0) != child || status == 0;
}

}  // namespace pharos::agent
