// libraft writes its log by direct I/O and kernel AIO, and does not start without them. Some file
// systems lack the first; sandboxes, or a database that has used up fs.aio-max-nr, take away the
// second. There, this file gives it AIO contexts that write with pwritev and fdatasync.
//
// The linker puts the functions `__wrap_…` in the place of libraft's own (meson.build). Source:
// libraft 0.22.1's uv_fs.c, uv_os.c and uv_writer.c.
#include <linux/aio_abi.h>
#include <sys/uio.h>
#include <unistd.h>
#include <uv.h>

#include <atomic>
#include <cerrno>
#include <cstdint>
#include <string_view>

#include "base/log.h"

namespace pharos::cluster {
namespace {

// libraft has one write at a time in a context, and fetches its result on the same thread.
struct PlainContext {
  io_event result{};
};

// The kernel's contexts are addresses of pages, so an odd number is ours.
constexpr aio_context_t kPlainMark = 1;

std::atomic<bool> aio_probe_failed{false};

PlainContext* PlainContextOf(aio_context_t context) {
  // NOLINTNEXTLINE(performance-no-int-to-ptr)
  return (context & kPlainMark) == 0 ? nullptr : reinterpret_cast<PlainContext*>(context - 1);
}

void LogPlainWrites(std::string_view why) {
  static std::atomic<bool> logged{false};
  if (logged.exchange(true)) return;
  PHAROS_LOG(kInfo, "agent.raft",
             "Writing the Raft log with write and fdatasync instead of AIO: %s", why);
}

// Bytes written, or a negative errno.
int64_t WriteAndSync(const iocb& request) {
  const int file = static_cast<int>(request.aio_fildes);
  // NOLINTNEXTLINE(performance-no-int-to-ptr)
  const auto* const buffers = reinterpret_cast<const iovec*>(request.aio_buf);
  const ssize_t written = TEMP_FAILURE_RETRY(
      pwritev(file, buffers, static_cast<int>(request.aio_nbytes), request.aio_offset));
  return written < 0 || TEMP_FAILURE_RETRY(fdatasync(file)) != 0 ? -errno : written;
}

}  // namespace

// NOLINTBEGIN(bugprone-reserved-identifier): the names are the linker's.
extern "C" {

int __real_UvFsProbeCapabilities(const char*, size_t*, bool*, char*);
int __wrap_UvFsProbeCapabilities(const char* directory, size_t* direct, bool* async, char* error) {
  const int code = __real_UvFsProbeCapabilities(directory, direct, async, error);
  // Any other failure is one to create a file at all.
  if (code == 0 || !std::string_view(error).starts_with("probe ")) return code;
  LogPlainWrites(error);
  aio_probe_failed = true;
  *error = '\0';
  *direct = 0;
  *async = false;
  return 0;
}

// Also called for each new segment, so the kernel may run out of contexts at any time.
int __real_UvOsIoSetup(unsigned, aio_context_t*);
int __wrap_UvOsIoSetup(unsigned events, aio_context_t* context) {
  if (!aio_probe_failed) {
    const int code = __real_UvOsIoSetup(events, context);
    if (code == 0) return 0;
    LogPlainWrites(absl::StrFormat("io_setup: %s", uv_strerror(code)));
  }
  *context = reinterpret_cast<aio_context_t>(new PlainContext) | kPlainMark;
  return 0;
}

int __real_UvOsIoDestroy(aio_context_t);
int __wrap_UvOsIoDestroy(aio_context_t context) {
  const PlainContext* const plain = PlainContextOf(context);
  if (plain == nullptr) return __real_UvOsIoDestroy(context);
  delete plain;
  return 0;
}

int __real_UvOsIoSubmit(aio_context_t, long, iocb**);
int __wrap_UvOsIoSubmit(aio_context_t context, long count, iocb** requests) {
  PlainContext* const plain = PlainContextOf(context);
  if (plain == nullptr) return __real_UvOsIoSubmit(context, count, requests);
  const iocb& request = **requests;
  // libraft then repeats it on a thread that may wait.
  if ((request.aio_rw_flags & RWF_NOWAIT) != 0) return UV_EAGAIN;
  if (count != 1 || request.aio_lio_opcode != IOCB_CMD_PWRITEV) return UV_EINVAL;
  plain->result = {.data = request.aio_data, .obj = 0, .res = WriteAndSync(request), .res2 = 0};
  return 0;
}

int __real_UvOsIoGetevents(aio_context_t, long, long, io_event*, timespec*);
int __wrap_UvOsIoGetevents(aio_context_t context, long least, long most, io_event* events,
                           timespec* timeout) {
  const PlainContext* const plain = PlainContextOf(context);
  if (plain == nullptr) return __real_UvOsIoGetevents(context, least, most, events, timeout);
  *events = plain->result;
  return 1;
}
}
// NOLINTEND(bugprone-reserved-identifier)

}  // namespace pharos::cluster
