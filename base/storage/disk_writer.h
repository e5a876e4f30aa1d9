// The one queue that touches files on behalf of event loops, and the measurement of whether the
// disk keeps up (docs/decisions/0049-one-disk-writer.md). Everything here is thread-safe.
//
//   DiskWriter::Shared().Write({.path = path, .run = [path, text] { return ReplaceFile(path, text);
//   },
//                               .bytes = text.size()});
#pragma once

#include <unistd.h>

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "base/lifecycle/timeout_factor.h"
#include "base/log/fault.h"
#include "base/mutex.h"
#include "base/threads/work_queue.h"
#include "base/times.h"

namespace pharos {

// `run` and `done` may outlive their caller, so they must own everything that they use.
struct DiskWrite {
  // A newer write replaces a waiting one with the same path, and inherits its `done`.
  std::string path;
  std::function<absl::Status()> run;
  size_t bytes = 0;  // The memory that `run` holds.
  // Called once, on any thread, possibly before Write returns. It must not block. It gets the
  // result of the first attempt, DeadlineExceeded if the disk hangs (the write stays queued), or
  // Aborted if the queue is full (the write is dropped).
  std::function<void(const absl::Status&)> done = nullptr;
  // Reported for as long as the write fails.
  std::optional<Fault> fault = FaultKind::kChangesNotStored;
  // False: it runs exactly once, and is neither retried nor replaced. For reads and appends.
  bool is_repeatable = true;
};

struct DiskWriterOptions {
  size_t queued_bytes_max = size_t{256} << 20;
  absl::Duration retry_interval = absl::Seconds(1);
  // After an operation that took this long, the directory is probed with small synced writes until
  // one is faster. `slow_probes` slow ones in a row are a fault.
  absl::Duration slow = absl::Milliseconds(400);
  int slow_probes = 4;
  // An operation that has run this long is a fault. If it is the writer's, no `done` waits longer.
  absl::Duration hanging = absl::Seconds(5) * TimeoutFactor();
  // The limit for `done` behind a long queue that does advance.
  absl::Duration wait_max = absl::Seconds(30) * TimeoutFactor();
  std::function<void(const std::string& directory)> probe = nullptr;  // Null: the real one.
};

class DiskWriter {
 public:
  struct Figures {
    size_t queued = 0, queued_bytes = 0;  // Including failed writes and the running one.
    size_t failing = 0;
    uint64_t operations = 0, failures = 0, dropped = 0;
    absl::Duration busy;    // The sum over all finished operations.
    absl::Duration oldest;  // How long the oldest unfinished operation has run.
    bool is_slow = false;   // Whether FaultKind::kDiskSlow is reported.
  };

  // The writer of this process. It is never destroyed.
  static DiskWriter& Shared();

  explicit DiskWriter(DiskWriterOptions options = {}) : options_(std::move(options)) {}
  // Waits for the running write, and drops the others.
  ~DiskWriter();
  DiskWriter(const DiskWriter&) = delete;
  DiskWriter& operator=(const DiskWriter&) = delete;

  // Writes run in the order of these calls. One that fails is retried until it succeeds or is
  // replaced, and does not hold up later ones.
  void Write(DiskWrite write);
  // Tries everything that is queued or has failed, and waits for that, at most for `limit` and not
  // at all for a disk that hangs. OK if nothing is left. Not from `run` or `done`.
  absl::Status Flush(absl::Duration limit);
  // Whether a write of `path` is waiting for its turn or for a retry.
  bool IsWaiting(const std::string& path) const;

  // How long the oldest unfinished operation of any thread has run; zero if there is none.
  absl::Duration OldestOperation() const { return figures().oldest; }
  Figures figures() const;

 private:
  friend class DiskOperation;
  using Done = std::function<void(const absl::Status&)>;

  struct Waiter {
    Done done;
    MonotonicTime since;
  };
  struct Entry {
    DiskWrite write;
    std::vector<Waiter> waiters;
    bool is_in_failed = false;
    bool is_reported = false;  // Whether it counts in `faults_`.
  };
  struct Operation {
    std::string directory;
    MonotonicTime since;
  };
  struct Suspect {
    int slow_probes = 0;
    absl::Duration last;
    MonotonicTime probe_at;
  };

  uint64_t Begin(std::string directory);
  uint64_t BeginLocked(std::string directory) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void End(uint64_t id);
  absl::Duration EndLocked(uint64_t id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  void WakeWriter() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Both return false if there was nothing to do.
  bool WriteNext();
  bool ProbeNext();
  void Finish(const absl::Status& status) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void SetFault(Entry& entry, const absl::Status& status) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Retry(size_t count) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  void ScheduleWatch() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Watch(MonotonicTime scheduled_at);
  bool IsIdle() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool IsHanging() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status Judge() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::vector<std::function<void()>> TakeOverdue() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const DiskWriterOptions options_;
  mutable Mutex mutex_;
  std::condition_variable_any has_finished_;
  // An entry moves between these three. `running_` has at most one.
  std::list<Entry> queue_ ABSL_GUARDED_BY(mutex_);
  std::list<Entry> running_ ABSL_GUARDED_BY(mutex_);
  std::list<Entry> failed_ ABSL_GUARDED_BY(mutex_);
  // The repeatable entries of `queue_` and `failed_`.
  std::map<std::string, std::list<Entry>::iterator> by_path_ ABSL_GUARDED_BY(mutex_);
  std::map<std::optional<Fault>, size_t> faults_
      ABSL_GUARDED_BY(mutex_);  // How many writes have each.
  std::map<uint64_t, Operation> operations_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, Suspect> suspects_ ABSL_GUARDED_BY(mutex_);  // By directory.
  uint64_t last_operation_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t own_operation_ ABSL_GUARDED_BY(mutex_) = 0;  // The writer's latest.
  Figures figures_ ABSL_GUARDED_BY(mutex_);
  MonotonicTime retried_at_ ABSL_GUARDED_BY(mutex_) = MonotonicTime::Now();
  bool is_writer_posted_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_watch_posted_ ABSL_GUARDED_BY(mutex_) = false;
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  const pid_t process_ = getpid();  // A forked child must not repeat the writes that it inherits.
  WorkQueue writer_{"disk-writer"}, watch_;
};

// Includes the disk access of another thread in the measurement, for as long as it exists. It
// should cover one step that is quick on a good disk, such as a commit, and not a whole snapshot.
class DiskOperation {
 public:
  explicit DiskOperation(std::string directory, DiskWriter& writer = DiskWriter::Shared())
      : writer_(writer), id_(writer.Begin(std::move(directory))) {}
  ~DiskOperation() { writer_.End(id_); }
  DiskOperation(const DiskOperation&) = delete;
  DiskOperation& operator=(const DiskOperation&) = delete;

 private:
  DiskWriter& writer_;
  const uint64_t id_;
};

}  // namespace pharos
