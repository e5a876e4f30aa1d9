// The kinds of rows in config/keys/schema_table.cc. Each makes a Key whose type follows from its
// member, and which checks a value before it stores it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_format.h"
#include "config/config.h"
#include "config/keys/settings.h"
#include "config/schema.h"

namespace pharos::agent {

template <typename T>
using MemberOf = T& (*)(Config&);

// `read` is null for a key that a rule reads.
inline Key Custom(std::string_view path, KeyType type, Change change,
                  decltype(Key::read) read = nullptr) {
  return {path, type, Effect::kYes, change, std::move(read)};
}

inline Key Unused(std::string_view path, KeyType type, Change change = Change::kRestart,
                  std::string_view consequence = {}) {
  return {path, type, Effect::kNone, change, nullptr, consequence};
}

// Sets defaults that depend on the rows before it.
inline Key Derive(void (*derive)(Config&)) {
  return Custom("", KeyType::kAnything, Change::kRestart,
                [derive](auto&, auto, Config& config) { derive(config); });
}

// Any value of the member's type.
template <typename T>
Key Row(std::string_view path, Change change, MemberOf<T> member) {
  using enum KeyType;
  constexpr KeyType kType = std::is_same_v<T, bool>                       ? kBool
                            : std::is_same_v<T, double>                   ? kFloat
                            : std::is_same_v<T, std::string>              ? kText
                            : std::is_same_v<T, absl::Duration>           ? kDuration
                            : std::is_same_v<T, std::vector<std::string>> ? kTextList
                            : std::is_same_v<T, TextPairs>                ? kTextMap
                                                                          : kDurationMap;
  return Custom(path, kType, change, [member](auto& settings, auto key, Config& config) {
    settings.Read(key, member(config));
  });
}

// An integer from `min` to `max`.
template <typename T>
Key Row(std::string_view path, Change change, MemberOf<T> member, int64_t min, int64_t max) {
  return Custom(path, KeyType::kInt, change, [=](auto& settings, auto key, Config& config) {
    if (const auto number = settings.ReadInt(key, min, max)) member(config) = *number;
  });
}

// The same where Consul accepts any integer. One outside the range is replaced by the nearest, or,
// below a positive `min`, by the default.
template <typename T>
Key Clamped(std::string_view path, Change change, MemberOf<T> member, int64_t min, int64_t max) {
  return Custom(path, KeyType::kInt, change, [=](auto& settings, auto key, Config& config) {
    const int64_t given = settings.Find(key)->integer;
    if (given >= min || min <= 0) member(config) = std::clamp(given, min, max);
    if (given < min || given > max)
      settings.Warn(key, absl::StrFormat("%s cannot be %d; using %d", key, given, member(config)));
  });
}

inline Key Row(std::string_view path, Change change, MemberOf<absl::Duration> member,
               absl::Duration min, absl::Duration max = absl::InfiniteDuration()) {
  return Custom(path, KeyType::kDuration, change, [=](auto& settings, auto key, Config& config) {
    settings.ReadBetween(key, min, max, member(config));
  });
}

// A duration, stored in whole seconds.
inline Key Ttl(std::string_view path, Change change, MemberOf<uint32_t> member) {
  return Custom(path, KeyType::kDuration, change,
                [member](auto& settings, auto key, Config& config) {
                  absl::Duration ttl;
                  settings.Read(key, ttl);
                  member(config) = std::clamp<int64_t>(absl::ToInt64Seconds(ttl), 0, INT32_MAX);
                });
}

// 0 and below are stored as -1.
inline Key Port(std::string_view path, Change change, MemberOf<int> member) {
  return Custom(path, KeyType::kPort, change, [member](auto& settings, auto key, Config& config) {
    if (const auto port = settings.ReadInt(key, INT64_MIN, INT64_MAX))
      member(config) = *port <= 0 ? -1 : *port;
  });
}

// One of some words.
template <typename T>
Key Choice(std::string_view path, Change change, MemberOf<T> member,
           std::type_identity_t<Settings::Choices<T>> choices) {
  return Custom(path, KeyType::kText, change, [=](auto& settings, auto key, Config& config) {
    settings.Choose(key, settings.Text(key), choices, member(config));
  });
}

// A list that replaces the default. An error of `parse` completes a sentence that begins with the
// key: `contains "x"; expected ...`.
template <typename T>
Key List(std::string_view path, Change change, MemberOf<std::vector<T>> member,
         absl::StatusOr<T> (*parse)(const std::string&)) {
  return Custom(path, KeyType::kTextList, change, [=](auto& settings, auto key, Config& config) {
    member(config).clear();
    for (const Value& element : settings.Find(key)->list) {
      absl::StatusOr<T> parsed = parse(element.text);
      if (parsed.ok()) {
        member(config).push_back(*std::move(parsed));
      } else {
        settings.Complain(key, std::string(parsed.status().message()));
      }
    }
  });
}

}  // namespace pharos::agent
