// Reads of one HTTP thread that take too long to be encoded on it.
#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "http/api/shared_results.h"
#include "http/server/exchange.h"
#include "http/server/pool_tasks.h"

namespace pharos::http {

// The cost of a read is estimated in bytes of JSON: for each record that it writes, and for each
// that it only examines.
inline constexpr size_t kWrittenRecordBytes = 1024;
inline constexpr size_t kExaminedRecordBytes = 128;
// A cheaper read takes well under a millisecond, and is encoded on the loop.
inline constexpr size_t kLargeReadBytes = size_t{128} << 10;
inline constexpr size_t kFewRecords = kLargeReadBytes / kWrittenRecordBytes;

// On the loop's thread.
class LargeReads {
 public:
  struct Read {
    std::shared_ptr<Exchange> exchange;
    // Reads with the same key and version have the same result. The key covers the permissions.
    std::string key;
    ResponseCache::Version version;
    size_t cost;
    // In the pool. Without a result, the read starts over. If the response has `needed_bytes`, it
    // is called once more when the exchange's share has them.
    std::function<std::optional<ReadResult>()> make;
    // One of these two is called later, on the loop. `retry` starts over with the current data.
    std::function<void(const ReadResult&)> done;
    std::function<void()> retry;
  };

  LargeReads(Loop& loop, std::shared_ptr<SharedResults> results);
  ~LargeReads() { mailbox_->Close(); }

  // One version is encoded for a key at a time. Reads of later versions wait for it to end, and
  // then share the latest one.
  void Run(Read read);
  // For a response that is not shared. Calls `make` at once if the cost is low, and a second time
  // as for Read::make. `retry` is as in Read, and is needed if `make` may return nothing.
  void Respond(const std::shared_ptr<Exchange>& exchange, size_t cost,
               std::function<std::optional<Response>()> make,
               std::function<void()> retry = nullptr);

 private:
  struct Job {
    ResponseCache::Version version;
    uint32_t access_changes = 0;  // Of the first reader, when the job was made.
    std::vector<Read> readers, later;
    std::atomic<bool> wants_gzip = false;
    std::optional<ReadResult> result;  // Unset if the permissions changed during the work.
  };
  // The job's first reader does the work for all.
  void Start(Job& job);
  void Encode(Job& job, std::function<void(size_t needed_bytes)> end);
  // Gives the refusal to the readers at the first one's address. Another client may have room.
  static void Refuse(Job& job, const absl::Status& refusal);
  void Finish(const std::string& key);

  const std::shared_ptr<LoopMailbox> mailbox_;
  const std::shared_ptr<SharedResults> results_;
  absl::flat_hash_map<std::string, std::unique_ptr<Job>> jobs_;
  const std::string* retried_key_ = nullptr;  // Set during the retries of Finish.
  PoolTasks tasks_;                           // Last, as its work uses the other members.
};

}  // namespace pharos::http
