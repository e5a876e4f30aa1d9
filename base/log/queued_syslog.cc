#include "base/log/queued_syslog.h"

#include <pthread.h>
#include <spdlog/async_logger.h>
#include <spdlog/details/null_mutex.h>
#include <spdlog/details/thread_pool.h>
#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/base_sink.h>
#include <spdlog/sinks/syslog_sink.h>

#include <algorithm>
#include <atomic>
#include <utility>

#include "base/times.h"

namespace pharos {
namespace {

constexpr size_t kSyslogLinesMax = 1024;
constexpr size_t kSyslogLineBytesMax = 8192;

struct SyslogWriter {
  std::shared_ptr<spdlog::details::thread_pool> thread;
  std::shared_ptr<spdlog::async_logger> logger;
};

// Never freed, as that would wait for the thread. Null without syslog.
std::atomic<SyslogWriter*> syslog_writer{nullptr};

class QueuedSyslogSink : public spdlog::sinks::base_sink<spdlog::details::null_mutex> {
 protected:
  void sink_it_(const spdlog::details::log_msg& message) override {
    const size_t bytes = std::min(message.payload.size(), kSyslogLineBytesMax);
    syslog_writer.load()->logger->log(message.level,
                                      spdlog::string_view_t(message.payload.data(), bytes));
  }
  void flush_() override {}
};

SyslogWriter* StartSyslogWriter(int facility, const std::string& pattern) {
  auto sink = std::make_shared<spdlog::sinks::syslog_sink_mt>("pharos", LOG_PID, facility,
                                                              /*enable_formatting=*/true);
  sink->set_formatter(
      std::make_unique<spdlog::pattern_formatter>(pattern, spdlog::pattern_time_type::utc, ""));
  auto thread = std::make_shared<spdlog::details::thread_pool>(
      kSyslogLinesMax, 1, [] { pthread_setname_np(pthread_self(), "log-syslog"); });
  auto logger = std::make_shared<spdlog::async_logger>(
      "pharos", std::move(sink), thread, spdlog::async_overflow_policy::overrun_oldest);
  logger->set_level(spdlog::level::trace);
  return new SyslogWriter{.thread = std::move(thread), .logger = std::move(logger)};
}

}  // namespace

std::shared_ptr<spdlog::sinks::sink> MakeSyslogSink(int facility, const std::string& pattern) {
  // A change of either needs a restart.
  if (syslog_writer == nullptr) syslog_writer = StartSyslogWriter(facility, pattern);
  return std::make_shared<QueuedSyslogSink>();
}

void FlushSyslog() {
  const SyslogWriter* const writer = syslog_writer;
  if (writer == nullptr) return;
  // The request to flush leaves the queue once the lines before it are written.
  writer->logger->flush();
  const MonotonicTime deadline = MonotonicTime::Now() + absl::Seconds(1);
  while (writer->thread->queue_size() > 0 && MonotonicTime::Now() < deadline) {
    absl::SleepFor(absl::Milliseconds(1));
  }
}

uint64_t DroppedSyslogLines() {
  const SyslogWriter* const writer = syslog_writer;
  return writer == nullptr ? 0 : writer->thread->overrun_counter();
}

}  // namespace pharos
