#include "base/storage/store_later.h"

#include <utility>

#include "base/lifecycle/stop_deadline.h"
#include "base/lifecycle/timeout_factor.h"
#include "base/log/log.h"
#include "base/storage/disk_writer.h"
#include "base/times.h"

namespace pharos {

void StoreLater(const DataFile& file, std::string content, Fault fault, StoredDone done) {
  if (!file.is_stored()) {
    if (done) done(absl::OkStatus());
    return;
  }
  const size_t bytes = content.size();
  DiskWriter::Shared().Write(
      {.path = file.path(),
       .run = [file, content = std::move(content)] { return file.Write(content); },
       .bytes = bytes,
       .done = std::move(done),
       .fault = std::move(fault)});
}

void ReadLater(const std::string& path, std::function<void()> read, StoredDone done) {
  if (DiskWriter::Shared().OldestOperation() >= DiskWriterOptions().hanging) {
    if (done) done(absl::DeadlineExceededError("the disk of " + path + " is not responding"));
    return;
  }
  auto run = [read = std::move(read)] {
    read();
    return absl::OkStatus();
  };
  DiskWriter::Shared().Write(
      {.path = path, .run = std::move(run), .done = std::move(done), .is_repeatable = false});
}

void FlushWritesAtStop() {
  const absl::Duration limit = kStopMax * TimeoutFactor() / 2;
  static AtomicTime timed_out_at;
  const MonotonicTime start = MonotonicTime::Now();
  if (start - timed_out_at.load() < 2 * limit) return;
  const absl::Status flushed = DiskWriter::Shared().Flush(limit);
  if (flushed.ok()) return;
  if (MonotonicTime::Now() - start >= limit) timed_out_at.store(MonotonicTime::Now());
  PHAROS_LOG(kWarn, "agent", "Stopping without waiting for the disk: %s", flushed.message());
}

}  // namespace pharos
