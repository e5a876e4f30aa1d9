#include "http/api/large_reads.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "http/server/response_writer.h"

namespace pharos::http {
namespace {

// Compression is slower than encoding. As a separate task, it would let bodies pile up.
void CompressIfLarge(const Response& response) {
  if (NeedsLongCompression(response)) response.body->gzipped();
}

}  // namespace

LargeReads::LargeReads(Loop& loop, std::shared_ptr<SharedResults> results)
    : results_(std::move(results)), tasks_(loop, "http-encode") {}

void LargeReads::Run(Read read) {
  std::unique_ptr<Job>& job = jobs_[read.key];
  const bool is_new = job == nullptr;
  if (is_new) job = std::make_unique<Job>();
  // A job that a retry has started is newer than the arrival of all reads that are retried with it.
  const bool is_current = is_new || job->version == read.version ||
                          (retried_key_ != nullptr && *retried_key_ == read.key);
  if (is_current && read.exchange->accepts_gzip()) job->wants_gzip = true;
  if (is_new) Start(*job, read);
  read.make = nullptr;
  (is_current ? job->readers : job->later).push_back(std::move(read));
}

void LargeReads::Start(Job& job, const Read& read) {
  job.version = read.version;
  const std::shared_ptr<Access>& access = read.exchange->access();
  const auto work =
      [this, &job, make = read.make, access, changes = access->changes(),
       key = absl::StrCat(read.version.first, " ", read.version.second, " ", read.key)] {
        job.result = results_->Get(key, [&]() -> std::optional<ReadResult> {
          ReadResult result = make();
          if (access->changes() != changes) return std::nullopt;
          return result;
        });
        if (job.result && job.wants_gzip) CompressIfLarge(job.result->response);
      };
  tasks_.Run(PoolTasks::LengthOf(read.cost), work, [this, key = read.key] { Finish(key); });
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
                         std::function<Response()> make) {
  if (cost < kLargeReadBytes) return exchange->Respond(make());
  const auto response = std::make_shared<Response>();
  tasks_.Run(
      PoolTasks::LengthOf(cost),
      [response, make = std::move(make), wants_gzip = exchange->accepts_gzip()] {
        *response = make();
        if (wants_gzip) CompressIfLarge(*response);
      },
      [response, exchange] { exchange->Respond(std::move(*response)); });
}

}  // namespace pharos::http
