// Whether ACLs are on, and what they do without a rule.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

namespace pharos::acl {

// Each is stricter than the one before.
enum class Policy : uint8_t { kOff, kAllow, kDeny };

// These travel between agents and are stored on disk.
inline constexpr std::array<std::string_view, 3> kPolicyWords = {"off", "allow", "deny"};

inline std::string_view PolicyWord(Policy policy) {
  return kPolicyWords[static_cast<size_t>(policy)];
}

inline std::optional<Policy> ParsePolicy(std::string_view word) {
  for (const Policy policy : {Policy::kOff, Policy::kAllow, Policy::kDeny}) {
    if (PolicyWord(policy) == word) return policy;
  }
  return std::nullopt;
}

}  // namespace pharos::acl
