#include "base/storage/disk_writer.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <iterator>

#include "absl/strings/str_format.h"
#include "base/files/file.h"
#include "base/log/fault.h"
#include "base/log/log.h"

namespace pharos {
namespace {

constexpr absl::Duration kDiskWatchInterval = absl::Milliseconds(250);
constexpr size_t kDiskEntryBytes = 512;
// While a disk fails, only this many writes are retried in each interval. Each success adds more.
constexpr size_t kDiskRetriesAtOnce = 16;

size_t QueuedBytesOf(const DiskWrite& write) { return write.bytes + kDiskEntryBytes; }

// An error ends the probe early, so it counts as fast: failures are reported by the real writes.
void ProbeDisk(const std::string& directory) {
  int file = open(directory.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
  if (file >= 0) {
    WriteAll(file, "probe", directory).IgnoreError();
  } else {
    file = open(directory.c_str(), O_RDONLY | O_CLOEXEC);
  }
  if (file < 0) return;
  fsync(file);
  close(file);
}

std::string DiskTimeText(absl::Duration time) {
  return absl::FormatDuration(absl::Trunc(time, absl::Milliseconds(100)));
}

absl::Status DiskTimeout(const std::string& path) {
  return absl::DeadlineExceededError(
      absl::StrFormat("timed out waiting for the disk to access %s", path));
}

}  // namespace

DiskWriter& DiskWriter::Shared() {
  static DiskWriter* const writer = new DiskWriter;  // Its thread may hang until the process ends.
  return *writer;
}

DiskWriter::~DiskWriter() {
  MutexLock lock(mutex_);
  stopping_ = true;
  lock.Unlock();
  writer_.Stop();
  watch_.Stop();
  lock.Lock();
  for (const auto& [fault, count] : faults_) {
    if (fault) ForgetFault(*fault);
  }
  if (figures_.is_slow) ForgetFault(FaultKind::kDiskSlow);
}

void DiskWriter::Write(DiskWrite write) {
  const Done done = std::exchange(write.done, nullptr);
  std::list<Entry> replaced;  // Destroyed without the lock.
  MutexLock lock(mutex_);
  const auto old = write.is_repeatable ? by_path_.find(write.path) : by_path_.end();
  const size_t others =
      figures_.queued_bytes - (old == by_path_.end() ? 0 : QueuedBytesOf(old->second->write));
  if (others > 0 && others + QueuedBytesOf(write) > options_.queued_bytes_max) {
    ++figures_.dropped;
    lock.Unlock();
    const absl::Status full = absl::AbortedError(absl::StrFormat(
        "cannot access %s: %d bytes are already waiting for the disk", write.path, others));
    PHAROS_LOG(kError, "agent", "Dropped a write: %s", full.message());
    if (done) done(full);
    return;
  }
  figures_.queued_bytes = others + QueuedBytesOf(write);
  Entry& entry = queue_.emplace_back(Entry{.write = std::move(write), .waiters = {}});
  if (old != by_path_.end()) {
    Entry& before = *old->second;
    entry.waiters = std::move(before.waiters);
    if (before.write.fault == entry.write.fault) std::swap(entry.is_reported, before.is_reported);
    SetFault(before, absl::OkStatus());
    replaced.splice(replaced.end(), before.is_in_failed ? failed_ : queue_, old->second);
  }
  if (entry.write.is_repeatable) by_path_[entry.write.path] = std::prev(queue_.end());
  if (done) entry.waiters.push_back({done, MonotonicTime::Now()});
  WakeWriter();
}

absl::Status DiskWriter::Flush(absl::Duration limit) {
  const MutexLock lock(mutex_);
  Retry(failed_.size());
  has_finished_.wait_for(mutex_, absl::ToChronoMilliseconds(limit),
                         [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
                           return (queue_.empty() && running_.empty()) || IsHanging();
                         });
  for (const std::list<Entry>* left : {&running_, &queue_, &failed_}) {
    if (left->empty()) continue;
    return absl::UnavailableError(absl::StrFormat(
        "%d writes are not on the disk, including that of %s",
        running_.size() + queue_.size() + failed_.size(), left->front().write.path));
  }
  return absl::OkStatus();
}

bool DiskWriter::IsWaiting(const std::string& path) const {
  const MutexLock lock(mutex_);
  return by_path_.contains(path);
}

DiskWriter::Figures DiskWriter::figures() const {
  const MutexLock lock(mutex_);
  Figures figures = figures_;
  figures.queued = queue_.size() + running_.size() + failed_.size();
  for (const auto& [fault, count] : faults_) figures.failing += count;
  if (!operations_.empty()) {
    figures.oldest = MonotonicTime::Now() - operations_.begin()->second.since;
  }
  return figures;
}

uint64_t DiskWriter::Begin(std::string directory) {
  const MutexLock lock(mutex_);
  return BeginLocked(std::move(directory));
}

uint64_t DiskWriter::BeginLocked(std::string directory) {
  operations_[++last_operation_] = {std::move(directory), MonotonicTime::Now()};
  ScheduleWatch();
  return last_operation_;
}

void DiskWriter::End(uint64_t id) {
  const MutexLock lock(mutex_);
  EndLocked(id);
}

absl::Duration DiskWriter::EndLocked(uint64_t id) {
  const auto operation = operations_.extract(id);
  const absl::Duration took = MonotonicTime::Now() - operation.mapped().since;
  ++figures_.operations;
  figures_.busy += took;
  if (took >= options_.slow && suspects_.try_emplace(operation.mapped().directory).second) {
    WakeWriter();
  }
  return took;
}

void DiskWriter::WakeWriter() {
  if (std::exchange(is_writer_posted_, true) || getpid() != process_) return;
  writer_.Post([this] {
    MutexLock lock(mutex_);
    is_writer_posted_ = false;
    lock.Unlock();
    while (true) {
      const bool has_written = WriteNext();
      if (!ProbeNext() && !has_written) return;
    }
  });
}

bool DiskWriter::WriteNext() {
  std::list<Entry> finished;  // Destroyed without the lock.
  MutexLock lock(mutex_);
  if (queue_.empty() || stopping_) return false;
  running_.splice(running_.end(), queue_, queue_.begin());
  Entry& entry = running_.front();
  if (entry.write.is_repeatable) by_path_.erase(entry.write.path);
  own_operation_ = BeginLocked(std::filesystem::path(entry.write.path).parent_path());
  lock.Unlock();
  const absl::Status status = entry.write.run();
  lock.Lock();
  EndLocked(own_operation_);
  const std::vector<Waiter> waiters = std::exchange(entry.waiters, {});
  Finish(status);
  finished.swap(running_);
  lock.Unlock();
  for (const Waiter& waiter : waiters) waiter.done(status);
  has_finished_.notify_all();
  return true;
}

// Leaves the entry in `running_` unless it is to be retried.
void DiskWriter::Finish(const absl::Status& status) {
  Entry& entry = running_.front();
  if (!status.ok()) ++figures_.failures;
  if (status.ok() && entry.is_reported) Retry(kDiskRetriesAtOnce);
  if (!status.ok() && entry.write.is_repeatable) {
    const auto [newest, is_newest] = by_path_.try_emplace(entry.write.path, running_.begin());
    SetFault(*newest->second, status);
    if (is_newest) {
      entry.is_in_failed = true;
      return failed_.splice(failed_.end(), running_);
    }
  }
  SetFault(entry, absl::OkStatus());
  figures_.queued_bytes -= QueuedBytesOf(entry.write);
}

void DiskWriter::SetFault(Entry& entry, const absl::Status& status) {
  const std::optional<Fault>& fault = entry.write.fault;
  const bool was_reported = std::exchange(entry.is_reported, !status.ok());
  if (status.ok()) {
    if (!was_reported || --faults_[fault] > 0) return;
    faults_.erase(fault);
  } else if (!was_reported) {
    ++faults_[fault];
  }
  if (fault) ReportFault(*fault, status);
}

void DiskWriter::Retry(size_t count) {
  for (; count > 0 && !failed_.empty(); --count) {
    failed_.front().is_in_failed = false;
    queue_.splice(queue_.end(), failed_, failed_.begin());
    WakeWriter();
  }
}

bool DiskWriter::ProbeNext() {
  MutexLock lock(mutex_);
  const auto due = std::ranges::min_element(suspects_, {},
                                            [](const auto& each) { return each.second.probe_at; });
  if (stopping_ || due == suspects_.end() || due->second.probe_at > MonotonicTime::Now()) {
    return false;
  }
  // Writes go first, unless they keep a slow disk from ever being reported.
  const bool is_known = std::ranges::any_of(suspects_, [this](const auto& each) {
    return each.second.slow_probes >= options_.slow_probes;
  });
  if (is_known && !queue_.empty()) return false;
  own_operation_ = BeginLocked(due->first);
  lock.Unlock();
  options_.probe ? options_.probe(due->first) : ProbeDisk(due->first);
  lock.Lock();
  Suspect& suspect = due->second;
  suspect.last = EndLocked(own_operation_);
  if (suspect.last < options_.slow) {
    suspects_.erase(due);
  } else if (++suspect.slow_probes >= options_.slow_probes) {
    suspect.probe_at = MonotonicTime::Now() + options_.retry_interval;
  }
  return true;
}

bool DiskWriter::IsIdle() const {
  return operations_.empty() && queue_.empty() && failed_.empty() && suspects_.empty() &&
         !figures_.is_slow;
}

bool DiskWriter::IsHanging() const {
  const auto own = operations_.find(own_operation_);
  return own != operations_.end() && MonotonicTime::Now() - own->second.since >= options_.hanging;
}

absl::Status DiskWriter::Judge() const {
  if (!operations_.empty()) {
    const Operation& oldest = operations_.begin()->second;
    if (const absl::Duration age = MonotonicTime::Now() - oldest.since; age >= options_.hanging) {
      return absl::UnavailableError(
          absl::StrFormat("a write in %s has not finished after %s. Check this machine's disk",
                          oldest.directory, DiskTimeText(age)));
    }
  }
  for (const auto& [directory, suspect] : suspects_) {
    if (suspect.slow_probes < options_.slow_probes) continue;
    return absl::UnavailableError(
        absl::StrFormat("an fsync in %s takes %s. Check this machine's disk", directory,
                        DiskTimeText(suspect.last)));
  }
  return absl::OkStatus();
}

std::vector<std::function<void()>> DiskWriter::TakeOverdue() {
  const MonotonicTime limit =
      IsHanging() ? MonotonicTime::InfiniteFuture() : MonotonicTime::Now() - options_.wait_max;
  std::vector<std::function<void()>> calls;
  for (std::list<Entry>* entries : {&running_, &queue_}) {
    for (Entry& entry : *entries) {
      std::erase_if(entry.waiters, [&](const Waiter& waiter) {
        if (waiter.since > limit) return false;
        calls.emplace_back(std::bind_front(waiter.done, DiskTimeout(entry.write.path)));
        return true;
      });
    }
  }
  return calls;
}

void DiskWriter::ScheduleWatch() {
  if (std::exchange(is_watch_posted_, true) || getpid() != process_) return;
  watch_.Post([this, now = MonotonicTime::Now()] { Watch(now); }, kDiskWatchInterval);
}

void DiskWriter::Watch(MonotonicTime scheduled_at) {
  MutexLock lock(mutex_);
  const MonotonicTime now = MonotonicTime::Now();
  // Time in which the whole process stood still is not the disk's.
  if (const absl::Duration stall = now - scheduled_at; stall > 4 * kDiskWatchInterval) {
    for (auto& [id, each] : operations_) each.since = std::min(now, each.since + stall);
  }
  if (now - retried_at_ >= options_.retry_interval) {
    retried_at_ = now;
    Retry(kDiskRetriesAtOnce);
  }
  if (!suspects_.empty()) WakeWriter();
  const absl::Status verdict = Judge();
  const bool was_slow = std::exchange(figures_.is_slow, !verdict.ok());
  if (was_slow || !verdict.ok()) ReportFault(FaultKind::kDiskSlow, verdict);
  const std::vector<std::function<void()>> overdue = TakeOverdue();
  is_watch_posted_ = false;
  if (!IsIdle()) ScheduleWatch();
  lock.Unlock();
  has_finished_.notify_all();
  for (const std::function<void()>& call : overdue) call();
}

}  // namespace pharos
