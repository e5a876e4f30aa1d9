// What another user may do with a file, for a command that runs as root.
#pragma once

#include <pwd.h>
#include <string>

namespace pharos::agent {

// Asks the kernel, so groups, ACLs and the directories above the file count. Only root can tell;
// true if it cannot.
bool UserMayRead(const passwd& user, const std::string& path);

}  // namespace pharos::agent
