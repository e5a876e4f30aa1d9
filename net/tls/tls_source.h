// TLS contexts that follow their files: a renewed certificate or CA counts for new connections
// within a second. Any thread.
#pragma once

#include <cstdint>
#include <future>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/mutex.h"
#include "net/tls/rejections.h"
#include "net/tls/tls_context.h"

namespace pharos {

class TlsSource {
 public:
  // `use` names it in the log: "HTTPS".
  TlsSource(std::string use, TlsSettings settings)
      : use_(std::move(use)), settings_(std::move(settings)) {}

  // While the files cannot be used, such as a new certificate beside the old key, the last context
  // stays. An error only if there never was one. It also stays while they hang, which
  // delays callers once, by half a second.
  absl::StatusOr<TlsContext> ContextFor(const TlsRole& role);

  TlsSettings settings() const;
  // Whether Set would give a context for each role that was asked for.
  absl::Status Check(const TlsSettings& settings) const;
  void Set(TlsSettings settings);
  // The next connection reads the files, whether or not they have changed.
  void ReadAgain();
  // Of the outgoing connections that were given to CountRejection.
  const RejectionCount& rejections() const { return rejections_; }

 private:
  struct Files {
    std::string stamp;
    std::optional<absl::StatusOr<TlsContext>> context;  // Unset if they have not changed.
  };
  struct Made {
    TlsRole role;
    absl::StatusOr<TlsContext> context{};
    std::string stamp{};
    uint64_t check_at_ms = 0;
    std::future<Files> reading{};  // On another thread.
  };
  static Files Read(const TlsSettings& settings, const TlsRole& role, const std::string& stamp);
  void Use(Files files, Made& made) const;

  const std::string use_;
  const RejectionCount rejections_ = std::make_shared<std::atomic<uint64_t>>(0);
  mutable Mutex mutex_;
  TlsSettings settings_ ABSL_GUARDED_BY(mutex_);
  std::vector<Made> made_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace pharos
