// The container image's only set-user-ID program. It takes the two steps for which Consul's image
// starts as root, and then runs Pharos as the user that called it. Where the container forbids new
// privileges, both steps fail, and the agent reports what it lacks. Without arguments, it only
// makes the working directory, /, writable. An image cannot set the mode of that directory.
//
// It is a program of its own so that no other code runs as root, and it reads no path from its
// caller.
#include <fcntl.h>
#include <linux/capability.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>

namespace {

// Changes the owner of the folder itself, and only if the caller lacks `permissions` on it.
void GiveToCaller(const char* folder, int permissions) {
  if (access(folder, permissions) == 0 || errno != EACCES) return;
  const int descriptor = open(folder, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (descriptor >= 0 && fchownat(descriptor, "", getuid(), getgid(), AT_EMPTY_PATH) == 0) {
    (void)std::fprintf(stderr, "==> Changed the owner of %s to user %u\n", folder, getuid());
  }
}

// As in /tmp, users can add files, but cannot replace those of root.
bool MakeRootWritable() {
  const bool is_in_image = access("/usr/libexec/pharos-launcher", F_OK) == 0;
  return is_in_image && chmod("/", S_ISVTX | ACCESSPERMS) == 0;
}

// Only ambient capabilities remain after the next exec.
void KeepPrivilegedPorts() {
  __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3, .pid = 0};
  __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {};
  if (syscall(SYS_capget, &header, sets) != 0) return;
  sets[0].inheritable |= 1U << CAP_NET_BIND_SERVICE;
  if (syscall(SYS_capset, &header, sets) != 0) return;
  prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, CAP_NET_BIND_SERVICE, 0, 0);
}

}  // namespace

int main(int argc, char** argv) {
  if (argc < 1) return EXIT_FAILURE;
  if (argc == 1) return MakeRootWritable() ? EXIT_SUCCESS : EXIT_FAILURE;
  GiveToCaller("/consul/data", W_OK | X_OK);
  GiveToCaller("/consul/config", R_OK | X_OK);
  const uid_t caller = getuid();
  prctl(PR_SET_KEEPCAPS, 1, 0, 0, 0);
  if (setresuid(caller, caller, caller) != 0) {
    std::perror("cannot drop privileges");
    return EXIT_FAILURE;
  }
  if (std::getenv("CONSUL_ALLOW_PRIVILEGED_PORTS") != nullptr) KeepPrivilegedPorts();
  static char program[] = "/usr/bin/pharos";
  argv[0] = program;
  execv(program, argv);
  std::perror(program);
  return EXIT_FAILURE;
}
