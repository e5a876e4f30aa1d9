#include "net/tls/tls_source.h"

#include <algorithm>

#include "base/fault.h"
#include "base/status_macros.h"
#include "base/times.h"

namespace pharos {
namespace {

constexpr uint64_t kCheckFilesMs = 1000;

}  // namespace

absl::StatusOr<TlsContext> TlsSource::ContextFor(const TlsRole& role) {
  const MutexLock lock(mutex_);
  auto made = std::ranges::find(made_, role, &Made::role);
  if (made == made_.end()) made = made_.insert(made, {.role = role});
  if (NowMs() < made->check_at_ms) return made->context;
  made->check_at_ms = NowMs() + kCheckFilesMs;
  std::string stamp = StampOfTlsFiles(settings_);
  if (stamp == made->stamp) return made->context;
  absl::StatusOr<TlsContext> context = MakeTlsContext(settings_, role);
  if (role.shows_certificate) {
    ReportFault({FaultKind::kTlsFilesUnread, use_}, context.status());
  }
  // After a failure they are read again, as a file that was unreadable has the same stamp.
  made->stamp = context.ok() ? std::move(stamp) : "";
  if (context.ok() || !made->context.ok()) made->context = std::move(context);
  return made->context;
}

TlsSettings TlsSource::settings() const {
  const MutexLock lock(mutex_);
  return settings_;
}

absl::Status TlsSource::Check(const TlsSettings& settings) const {
  const MutexLock lock(mutex_);
  for (const Made& made : made_) RETURN_IF_ERROR(MakeTlsContext(settings, made.role).status());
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
    made.check_at_ms = 0;
  }
}

}  // namespace pharos
