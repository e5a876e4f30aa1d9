#include "cli/client/key_lock.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/status_macros.h"

namespace pharos::agent {
namespace {

// The flags that mark the keys.
constexpr uint64_t kLockMark = 0x2ddccbc058a50c18, kSemaphoreMark = 0xe0f69a2baa414de0;

const KeyEntry* FindEntry(const KeyList& state, const std::string& key) {
  const auto found = std::ranges::find(state.entries, key, &KeyEntry::key);
  return found == state.entries.end() ? nullptr : &*found;
}

// The `Holders` of a semaphore's value whose session still holds its own key.
nlohmann::json LiveHolders(const KeyEntry* semaphore, const KeyList& state) {
  nlohmann::json live = nlohmann::json::object();
  if (semaphore == nullptr) return live;
  const nlohmann::json value = nlohmann::json::parse(semaphore->value, nullptr, false);
  if (!value.contains("Holders")) return live;
  for (const KeyEntry& entry : state.entries) {
    if (value["Holders"].contains(entry.session)) live[entry.session] = true;
  }
  return live;
}

absl::StatusOr<bool> WriteHolders(const ApiClient& client, const std::string& key,
                                  const KeyEntry* before, int limit,
                                  const nlohmann::json& holders) {
  return ChangeKey(client, "PUT", key,
                   {{"flags", absl::StrCat(kSemaphoreMark)},
                    {"cas", absl::StrCat(before == nullptr ? 0 : before->modify_index)}},
                   nlohmann::json{{"Limit", limit}, {"Holders", holders}}.dump());
}

}  // namespace

bool IsLockKey(const KeyEntry& entry) {
  if (!entry.session.empty() || entry.flags == kLockMark || entry.flags == kSemaphoreMark) {
    return true;
  }
  // Other libraries follow Consul's tutorial, which sets no flags.
  return entry.key.ends_with(".lock") &&
         absl::StrContains(absl::AsciiStrToLower(entry.value), "\"holders\"");
}

absl::StatusOr<KeyList> KeyLock::Read(const ApiClient& client, uint64_t index) const {
  QueryPairs query = {{"consistent", ""}};
  if (index > 0) query.insert(query.end(), {{"index", absl::StrCat(index)}, {"wait", "15s"}});
  if (is_semaphore()) query.emplace_back("recurse", "");
  return ReadKeys(client, is_semaphore() ? prefix_ : key(), query);
}

bool KeyLock::IsHeld(const KeyList& state) const {
  const KeyEntry* const entry = FindEntry(state, key());
  if (is_semaphore()) return LiveHolders(entry, state).contains(session_);
  return entry != nullptr && entry->session == session_;
}

absl::StatusOr<KeyLock::Attempt> KeyLock::Try(const ApiClient& client, const KeyList& state) const {
  const KeyEntry* const entry = FindEntry(state, key());
  if (entry != nullptr && entry->flags != (is_semaphore() ? kSemaphoreMark : kLockMark)) {
    return absl::FailedPreconditionError(absl::StrFormat("Existing key does not match %s use",
                                                         is_semaphore() ? "semaphore" : "lock"));
  }
  // The response to an earlier attempt may have been lost.
  if (IsHeld(state)) return Attempt::kAcquired;
  if (is_semaphore()) return TrySemaphore(client, state);
  if (entry != nullptr && !entry->session.empty()) return Attempt::kTaken;
  ASSIGN_OR_RETURN(
      const bool acquired,
      ChangeKey(client, "PUT", key(), {{"flags", absl::StrCat(kLockMark)}, {"acquire", session_}}));
  return acquired ? Attempt::kAcquired : Attempt::kRefused;
}

absl::StatusOr<KeyLock::Attempt> KeyLock::TrySemaphore(const ApiClient& client,
                                                       const KeyList& state) const {
  if (FindEntry(state, prefix_ + session_) == nullptr) {
    RETURN_IF_ERROR(ChangeKey(client, "PUT", prefix_ + session_,
                              {{"flags", absl::StrCat(kSemaphoreMark)}, {"acquire", session_}})
                        .status());
  }
  const KeyEntry* const entry = FindEntry(state, key());
  if (entry != nullptr) {
    const nlohmann::json value = nlohmann::json::parse(entry->value, nullptr, false);
    const nlohmann::json limit = value.contains("Limit") ? value["Limit"] : nlohmann::json();
    if (limit != holders_max_) {
      return absl::FailedPreconditionError(absl::StrFormat(
          "semaphore limit conflict (lock: %s, local: %d)", limit.dump(), holders_max_));
    }
  }
  nlohmann::json holders = LiveHolders(entry, state);
  if (std::cmp_greater_equal(holders.size(), holders_max_)) return Attempt::kTaken;
  holders[session_] = true;
  ASSIGN_OR_RETURN(const bool written, WriteHolders(client, key(), entry, holders_max_, holders));
  return written ? Attempt::kAcquired : Attempt::kTaken;
}

absl::Status KeyLock::Release(const ApiClient& client) const {
  if (is_semaphore()) {
    RETURN_IF_ERROR(ReleaseSemaphore(client));
  } else {
    RETURN_IF_ERROR(
        ChangeKey(client, "PUT", key(), {{"flags", absl::StrCat(kLockMark)}, {"release", session_}})
            .status());
  }
  ASSIGN_OR_RETURN(const KeyList state, Read(client, 0));
  const KeyEntry* const entry = FindEntry(state, key());
  if (entry == nullptr || entry->flags != (is_semaphore() ? kSemaphoreMark : kLockMark) ||
      !entry->session.empty() || !LiveHolders(entry, state).empty()) {
    return absl::OkStatus();
  }
  return ChangeKey(client, "DELETE", key(), {{"cas", absl::StrCat(entry->modify_index)}}).status();
}

absl::Status KeyLock::ReleaseSemaphore(const ApiClient& client) const {
  for (bool is_out = false; !is_out;) {
    ASSIGN_OR_RETURN(const KeyList state, Read(client, 0));
    const KeyEntry* const entry = FindEntry(state, key());
    nlohmann::json holders = LiveHolders(entry, state);
    if (holders.erase(session_) == 0) break;
    ASSIGN_OR_RETURN(is_out, WriteHolders(client, key(), entry, holders_max_, holders));
  }
  return ChangeKey(client, "DELETE", prefix_ + session_, {}).status();
}

}  // namespace pharos::agent
