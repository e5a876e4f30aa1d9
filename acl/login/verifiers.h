// Verifies the bearer tokens of logins, and keeps each auth method's keys. Whatever needs the
// network runs in the pool.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "acl/login/auth_config.h"
#include "acl/login/fetch_pool.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "registry/acl/acl_state.h"

namespace pharos::acl {

struct LoginCounters {
  std::atomic<uint64_t> succeeded = 0, refused = 0, failed = 0;
  std::atomic<uint64_t> key_fetches = 0, queued_bytes = 0;
};

// Any thread. Callbacks run at once or on another thread, and not after Stop.
class Verifiers {
 public:
  static constexpr size_t kBearerTokenBytesMax = size_t{64} << 10;

  explicit Verifiers(const Clock& clock) : clock_(clock) {}
  void Stop() { pool_.Stop(); }

  // Whether a new definition is valid and its keys can be fetched.
  void Check(const v1::AuthMethod& method, const std::function<void(absl::Status)>& done);

  // InvalidArgument for a token that is refused, ResourceExhausted if too many logins wait, and
  // other errors if the provider cannot be asked. `method` is in `state`.
  using Done = std::function<void(absl::StatusOr<LoginIdentity>)>;
  void Verify(const State& state, const v1::AuthMethod& method, const std::string& bearer_token,
              const Done& done);

  LoginCounters& counters() { return counters_; }

 private:
  struct Method;
  absl::StatusOr<std::shared_ptr<Method>> Find(const State& state,
                                               const v1::AuthMethod& definition);
  static absl::StatusOr<std::shared_ptr<Method>> Make(const v1::AuthMethod& definition);
  absl::Status FetchKeys(Method& method);
  absl::StatusOr<LoginIdentity> VerifyWithKnownKeys(Method& method, const std::string& jwt) const;
  absl::StatusOr<LoginIdentity> VerifyWithProvider(Method& method, const std::string& jwt,
                                                   MonotonicTime asked);

  const Clock& clock_;
  LoginCounters counters_;
  Mutex mutex_;
  // By name; shared with running jobs.
  std::map<std::string, std::shared_ptr<Method>> methods_ ABSL_GUARDED_BY(mutex_);
  FetchPool pool_{counters_.queued_bytes};
};

}  // namespace pharos::acl
