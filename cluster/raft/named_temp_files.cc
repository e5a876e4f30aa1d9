// libraft writes a snapshot to a file without a name (O_TMPFILE), and links it to its place once it
// is whole. Some file systems have no such files (NFS, some overlays, FUSE); there, libraft would
// try again for ever. For these, this file gives it one with a name that is moved to its place.
//
// The linker puts the functions `__wrap_…` in the place of libraft's own (meson.build). All are
// called on libuv's pool of threads. Source: libraft 0.22.1's uv_os.c and uv_fs.c.
#include <fcntl.h>
#include <unistd.h>
#include <uv.h>

#include <atomic>
#include <cerrno>
#include <cstdio>
#include <map>
#include <string>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "base/log.h"
#include "base/mutex.h"

// NOLINTBEGIN(bugprone-reserved-identifier): the names are the linker's.
extern "C" {
// As libraft declares them: 0, or a negative error of libuv.
int __real_UvOsOpen(const char* path, int flags, int mode, uv_file* file);
int __wrap_UvOsOpen(const char* path, int flags, int mode, uv_file* file);
int __real_UvOsClose(uv_file file);
int __wrap_UvOsClose(uv_file file);
int __real_UvOsLinkat(int from_directory, const char* from, int to_directory, const char* to,
                      int flags);
int __wrap_UvOsLinkat(int from_directory, const char* from, int to_directory, const char* to,
                      int flags);
}

namespace {

// libraft removes what begins with this when it starts.
constexpr char kPrefix[] = "tmp-";
constexpr char kDescriptors[] = "/proc/self/fd/";

struct NamedFiles {
  pharos::Mutex mutex;
  std::map<int, std::string> paths ABSL_GUARDED_BY(mutex);  // By descriptor.
};

NamedFiles& Named() {
  static NamedFiles* const files = new NamedFiles;  // Outlives libuv's threads.
  return *files;
}

// What kernels answer that know the flag, but not on this file system, or do not know it.
bool IsUnsupported(int code) {
  return code == UV_ENOTSUP || code == UV_EISDIR || code == UV_EINVAL || code == UV_ENOENT;
}

}  // namespace

int __wrap_UvOsOpen(const char* path, int flags, int mode, uv_file* file) {
  const bool unnamed = (flags & O_TMPFILE) == O_TMPFILE;
  // Such a file gets its name by way of /proc, which a chroot may lack.
  if (!unnamed || access(kDescriptors, X_OK) == 0) {
    const int code = __real_UvOsOpen(path, flags, mode, file);
    if (!unnamed || !IsUnsupported(code)) return code;
  }
  static std::atomic<uint64_t> count{0};
  const uint64_t number = count.fetch_add(1);
  if (number == 0) {
    PHAROS_LOG(kInfo, "agent.raft", "Writing snapshots through named temporary files: path=%s",
               path);
  }
  const std::string named = absl::StrCat(path, "/", kPrefix, "snapshot-", getpid(), "-", number);
  const int write_flags = (flags & ~O_TMPFILE) | O_CREAT | O_TRUNC;
  const int opened = __real_UvOsOpen(named.c_str(), write_flags, mode, file);
  if (opened != 0) return opened;
  NamedFiles& files = Named();
  const pharos::MutexLock lock(files.mutex);
  files.paths[*file] = named;
  return 0;
}

int __wrap_UvOsLinkat(int from_directory, const char* from, int to_directory, const char* to,
                      int flags) {
  const std::string given = from;
  int descriptor = -1;
  if (given.starts_with(kDescriptors) &&
      absl::SimpleAtoi(given.substr(sizeof kDescriptors - 1), &descriptor)) {
    NamedFiles& files = Named();
    const pharos::MutexLock lock(files.mutex);
    const auto found = files.paths.find(descriptor);
    if (found != files.paths.end()) {
      if (std::rename(found->second.c_str(), to) != 0) return -errno;
      files.paths.erase(found);
      return 0;
    }
  }
  return __real_UvOsLinkat(from_directory, from, to_directory, to, flags);
}

// One that did not get to its place goes with its descriptor, as a file without a name would.
int __wrap_UvOsClose(uv_file file) {
  {
    NamedFiles& files = Named();
    const pharos::MutexLock lock(files.mutex);
    const auto found = files.paths.find(file);
    if (found != files.paths.end()) {
      unlink(found->second.c_str());
      files.paths.erase(found);
    }
  }
  return __real_UvOsClose(file);
}
// NOLINTEND(bugprone-reserved-identifier)
