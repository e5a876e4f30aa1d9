#include "base/log/queued_output.h"

#include <poll.h>
#include <pthread.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <utility>

#include "absl/strings/str_format.h"

namespace pharos {
namespace {

constexpr int kDrainPollMs = 200;

// Also true after an error, which the write then reports.
bool WaitUntilWritable(int descriptor, int timeout_ms) {
  pollfd wanted = {.fd = descriptor, .events = POLLOUT, .revents = 0};
  return poll(&wanted, 1, timeout_ms) > 0;
}

}  // namespace

QueuedOutput::QueuedOutput(int descriptor, size_t bytes_max)
    : descriptor_(descriptor), bytes_max_(bytes_max) {}

QueuedOutput::~QueuedOutput() {
  {
    const MutexLock lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_all();
  if (drainer_.joinable()) drainer_.join();
}

size_t QueuedOutput::WriteWhatFits(std::string_view text) const {
  size_t done = 0;
  while (done < text.size() && WaitUntilWritable(descriptor_, 0)) {
    // A pipe that is writable takes this much without waiting.
    const ssize_t written =
        write(descriptor_, text.data() + done, std::min<size_t>(text.size() - done, PIPE_BUF));
    // There is nowhere to report a failure.
    if (written < 0) return errno == EAGAIN || errno == EINTR ? done : text.size();
    done += static_cast<size_t>(written);
  }
  return done;
}

void QueuedOutput::Write(std::string_view lines) {
  const MutexLock lock(mutex_);
  if (queue_.empty()) {
    lines.remove_prefix(WriteWhatFits(lines));
  } else if (queue_.size() + lines.size() > bytes_max_) {
    dropped_ += static_cast<uint64_t>(std::ranges::count(lines, '\n'));
    return;
  }
  if (lines.empty()) return;
  queue_ += lines;
  if (!drainer_.joinable()) drainer_ = std::thread([this] { Drain(); });
  changed_.notify_all();
}

void QueuedOutput::Drain() {
  pthread_setname_np(pthread_self(), "log-output");
  MutexLock lock(mutex_);
  while (true) {
    changed_.wait(mutex_, [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
      return stopping_ || !queue_.empty();
    });
    if (stopping_) return;
    lock.Unlock();
    WaitUntilWritable(descriptor_, kDrainPollMs);
    lock.Lock();
    queue_.erase(0, WriteWhatFits(queue_));
    if (!queue_.empty()) continue;
    queue_.shrink_to_fit();
    if (const uint64_t count = dropped_ - std::exchange(reported_, dropped_); count > 0) {
      queue_ = absl::StrFormat(
          "==> %d log lines were dropped: standard output was not being read\n", count);
    }
    changed_.notify_all();
  }
}

bool QueuedOutput::Flush(absl::Duration limit) {
  const MutexLock lock(mutex_);
  return changed_.wait_for(mutex_, absl::ToChronoMilliseconds(limit),
                           [this]()
                               ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return queue_.empty(); });
}

uint64_t QueuedOutput::dropped_lines() {
  const MutexLock lock(mutex_);
  return dropped_;
}

}  // namespace pharos
