// The linker puts the functions `__wrap_…` in the place of libraft's own (meson.build). Source:
// libraft 0.22.1's uv_fs.h.
#include "cluster/raft/file_errors.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "base/mutex.h"
#include "cluster/raft/libraft.h"

namespace pharos::cluster {
namespace {

struct FileError {
  Mutex mutex;
  std::string text ABSL_GUARDED_BY(mutex);
};

FileError& LastFileError() {
  static FileError* const error = new FileError;  // Outlives libuv's threads.
  return *error;
}

int NoteFileError(int code, const char* directory, const char* message) {
  if (code == 0) return 0;
  FileError& last = LastFileError();
  const MutexLock lock(last.mutex);
  last.text = absl::StrCat(directory, ": ", message);
  return code;
}

}  // namespace

std::string TakeLibraftFileError() {
  FileError& last = LastFileError();
  const MutexLock lock(last.mutex);
  return std::exchange(last.text, {});
}

// NOLINTBEGIN(bugprone-reserved-identifier): the names are the linker's.
extern "C" {

int __real_UvFsAllocateFile(const char*, const char*, size_t, uv_file*, char*);
int __wrap_UvFsAllocateFile(const char* directory, const char* name, size_t size, uv_file* file,
                            char* error) {
  return NoteFileError(__real_UvFsAllocateFile(directory, name, size, file, error), directory,
                       error);
}

int __real_UvFsCreateTempFile(const char*, raft_buffer*, unsigned, uv_file*, char*);
int __wrap_UvFsCreateTempFile(const char* directory, raft_buffer* buffers, unsigned count,
                              uv_file* file, char* error) {
  return NoteFileError(__real_UvFsCreateTempFile(directory, buffers, count, file, error), directory,
                       error);
}

int __real_UvFsFinalizeTempFile(uv_file, const char*, const char*, char*);
int __wrap_UvFsFinalizeTempFile(uv_file file, const char* directory, const char* name,
                                char* error) {
  return NoteFileError(__real_UvFsFinalizeTempFile(file, directory, name, error), directory, error);
}

int __real_UvFsFileSize(const char*, const char*, off_t*, char*);
int __wrap_UvFsFileSize(const char* directory, const char* name, off_t* size, char* error) {
  return NoteFileError(__real_UvFsFileSize(directory, name, size, error), directory, error);
}

int __real_UvFsReadFile(const char*, const char*, raft_buffer*, char*);
int __wrap_UvFsReadFile(const char* directory, const char* name, raft_buffer* buffer, char* error) {
  return NoteFileError(__real_UvFsReadFile(directory, name, buffer, error), directory, error);
}
}
// NOLINTEND(bugprone-reserved-identifier)

}  // namespace pharos::cluster
