// A lock or a semaphore on keys, in the format of Consul's Go library, so that both can compete for
// the same one. Blocks; the caller keeps the session alive.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "cli/client/key_client.h"

namespace pharos::agent {

// Whether a session holds the key, or it belongs to a lock or a semaphore.
bool IsLockKey(const KeyEntry& entry);

class KeyLock {
 public:
  // `prefix` ends in a slash. With `holders_max` above 1 it is a semaphore.
  KeyLock(std::string prefix, int holders_max, std::string session)
      : prefix_(std::move(prefix)), holders_max_(holders_max), session_(std::move(session)) {}

  // The keys of the lock. With an index, waits for a change or a few seconds.
  absl::StatusOr<KeyList> Read(const ApiClient& client, uint64_t index) const;
  bool IsHeld(const KeyList& state) const;

  enum class Attempt : uint8_t {
    kAcquired,
    kTaken,    // Wait for a change.
    kRefused,  // By a lock-delay, whose end changes no key, or in a race.
  };
  // FailedPrecondition if the keys are used in another way.
  absl::StatusOr<Attempt> Try(const ApiClient& client, const KeyList& state) const;
  // Also deletes the keys if no other session uses them.
  absl::Status Release(const ApiClient& client) const;

 private:
  bool is_semaphore() const { return holders_max_ > 1; }
  std::string key() const { return prefix_ + ".lock"; }
  absl::StatusOr<Attempt> TrySemaphore(const ApiClient& client, const KeyList& state) const;
  absl::Status ReleaseSemaphore(const ApiClient& client) const;

  std::string prefix_;
  int holders_max_;
  std::string session_;
};

}  // namespace pharos::agent
