#include "net/tls/tls_source.h"

#include <algorithm>

#include "base/lifecycle/timeout_factor.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "base/threads/detached_thread.h"
#include "base/times.h"

namespace pharos {
namespace {

constexpr uint64_t kCheckFilesMs = 1000;
constexpr std::chrono::milliseconds kFilesWaitMax{500};
constexpr size_t kReaderStackBytes = size_t{1} << 20;

}  // namespace

absl::StatusOr<TlsContext> TlsSource::ContextFor(const TlsRole& role) {
  const MutexLock lock(mutex_);
  auto made = std::ranges::find(made_, role, &Made::role);
  if (made == made_.end()) made = made_.insert(made, {.role = role});
  const auto wait = [&](std::chrono::milliseconds limit) {
    if (made->reading.wait_for(limit) == std::future_status::ready) Use(made->reading.get(), *made);
  };
  if (made->reading.valid()) wait({});
  if (made->reading.valid() || NowMs() < made->check_at_ms) return made->context;
  made->check_at_ms = NowMs() + kCheckFilesMs;
  const auto files = std::make_shared<std::promise<Files>>();
  made->reading = files->get_future();
  const auto read = [files, settings = settings_, role, stamp = made->stamp] {
    files->set_value(Read(settings, role, stamp));
  };
  // Not in the pool, since the caller may occupy its only thread.
  if (!made->context.ok() || !RunDetached("tls-files", kReaderStackBytes, read)) read();
  wait(kFilesWaitMax * TimeoutFactor());
  if (made->reading.valid()) {
    PHAROS_LOG(kWarn, "agent.tls",
               "Reading the TLS files for %s is slow; using the previous ones meanwhile", use_);
  }
  return made->context;
}

TlsSource::Files TlsSource::Read(const TlsSettings& settings, const TlsRole& role,
                                 const std::string& stamp) {
  Files files{StampOfTlsFiles(settings), std::nullopt};
  if (files.stamp != stamp) files.context = MakeTlsContext(settings, role);
  return files;
}

void TlsSource::Use(Files files, Made& made) const {
  if (!files.context) return;
  absl::StatusOr<TlsContext>& context = *files.context;
  if (made.role.shows_certificate)
    ReportFault({FaultKind::kTlsFilesUnread, use_}, context.status());
  // After a failure they are read again, as a file that was unreadable has the same stamp.
  made.stamp = context.ok() ? std::move(files.stamp) : "";
  if (context.ok() || !made.context.ok()) made.context = std::move(context);
}

TlsSettings TlsSource::settings() const {
  const MutexLock lock(mutex_);
  return settings_;
}

absl::Status TlsSource::Check(const TlsSettings& settings) const {
  MutexLock lock(mutex_);
  std::vector<TlsRole> roles(made_.size());
  std::ranges::transform(made_, roles.begin(), &Made::role);
  lock.Unlock();
  for (const TlsRole& role : roles) RETURN_IF_ERROR(MakeTlsContext(settings, role).status());
  return absl::OkStatus();
}

void TlsSource::Set(TlsSettings settings) {
  {
    const MutexLock lock(mutex_);
    settings_ = std::move(settings);
  }
  ReadAgain();
}

void TlsSource::ReadAgain() {
  const MutexLock lock(mutex_);
  for (Made& made : made_) {
    made.stamp.clear();
    made.reading = {};
    made.check_at_ms = 0;
  }
}

}  // namespace pharos
