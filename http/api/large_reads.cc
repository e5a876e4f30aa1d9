#include "http/api/large_reads.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "http/server/errors.h"
#include "http/server/response_writer.h"
#include "http/server/room.h"

namespace pharos::http {
namespace {

// Compression is slower than encoding. As a separate task, it would let bodies pile up.
void CompressIfLarge(const Response& response) {
  if (NeedsLongCompression(response)) response.body->gzipped();
}

}  // namespace

LargeReads::LargeReads(Loop& loop, std::shared_ptr<SharedResults> results)
    : mailbox_(std::make_shared<LoopMailbox>(loop)),
      results_(std::move(results)),
      tasks_(loop, "http-encode") {}

void LargeReads::Run(Read read) {
  std::unique_ptr<Job>& job = jobs_[read.key];
  const bool is_new = job == nullptr;
  if (is_new) {
    job = std::make_unique<Job>();
    job->version = read.version;
    job->access_changes = read.exchange->access()->changes();
  }
  // A job that a retry has started is newer than the arrival of all reads that are retried with it.
  const bool is_current = is_new || job->version == read.version ||
                          (retried_key_ != nullptr && *retried_key_ == read.key);
  if (is_current && read.exchange->accepts_gzip()) job->wants_gzip = true;
  if (!is_new) read.make = nullptr;
  (is_current ? job->readers : job->later).push_back(std::move(read));
  if (is_new) Start(*job);
}

void LargeReads::Start(Job& job) {
  AttemptWithRoom(
      mailbox_, job.readers.front().exchange,
      [this, &job](size_t, std::function<void(size_t)> end) { Encode(job, std::move(end)); },
      [this, &job, key = job.readers.front().key](const absl::Status& room) {
        if (!room.ok()) Refuse(job, room);
        Finish(key);
      });
}

void LargeReads::Encode(Job& job, std::function<void(size_t needed_bytes)> end) {
  const Read& read = job.readers.front();
  const std::shared_ptr<Access>& access = read.exchange->access();
  const auto work =
      [this, &job, make = read.make, access, changes = job.access_changes,
       key = absl::StrCat(read.version.first, " ", read.version.second, " ", read.key)] {
        job.result = results_->Get(key, [&]() -> std::optional<ReadResult> {
          std::optional<ReadResult> result = make();
          if (access->changes() != changes) return std::nullopt;
          return result;
        });
        if (job.result && job.wants_gzip) CompressIfLarge(job.result->response);
      };
  tasks_.Run(PoolTasks::LengthOf(read.cost), work, [&job, end = std::move(end)] {
    end(job.result ? job.result->response.needed_bytes : 0);
  });
}

void LargeReads::Refuse(Job& job, const absl::Status& refusal) {
  job.result->response = ErrorResponse(refusal);
  const std::string client = job.readers.front().exchange->request().client();
  const auto others = std::stable_partition(
      job.readers.begin(), job.readers.end(),
      [&](const Read& read) { return read.exchange->request().client() == client; });
  std::move(others, job.readers.end(), std::back_inserter(job.later));
  job.readers.erase(others, job.readers.end());
}

void LargeReads::Finish(const std::string& key) {
  const std::unique_ptr<Job> job = std::move(jobs_.extract(key).mapped());
  const auto retry = [](const std::vector<Read>& reads) {
    for (const Read& read : reads) {
      if (!read.exchange->gone()) read.retry();
    }
  };
  retried_key_ = &key;
  if (!job->result) retry(job->readers);
  retry(job->later);
  retried_key_ = nullptr;
  if (!job->result) return;
  for (const Read& read : job->readers) read.done(*job->result);
}

void LargeReads::Respond(const std::shared_ptr<Exchange>& exchange, size_t cost,
                         std::function<std::optional<Response>()> make,
                         std::function<void()> retry) {
  RespondWithRoom(
      mailbox_, exchange,
      [this, cost, make = std::move(make), retry = std::move(retry),
       wants_gzip = exchange->accepts_gzip()](size_t granted_bytes, const Responder& respond) {
        const auto response = std::make_shared<std::optional<Response>>();
        const auto end = [response, respond, retry] {
          *response ? respond(std::move(**response)) : retry();
        };
        const size_t bytes = std::max(cost, granted_bytes);
        if (bytes < kLargeReadBytes) {
          *response = make();
          return end();
        }
        tasks_.Run(
            PoolTasks::LengthOf(bytes),
            [response, make, wants_gzip] {
              *response = make();
              if (*response && wants_gzip) CompressIfLarge(**response);
            },
            end);
      });
}

}  // namespace pharos::http
