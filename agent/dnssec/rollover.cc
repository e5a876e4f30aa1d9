#include "agent/dnssec/rollover.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "agent/dnssec/grant.h"
#include "agent/dnssec/lineage.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "dns/dnssec/key.h"

namespace pharos::agent {
namespace {

// No resolver caches an answer beyond the end of its signature (RFC 4035 section 5.3.3).
constexpr absl::Duration kAnswerSignatureLifetime = absl::Hours(24);
constexpr absl::Duration kDnskeyTtl = absl::Seconds(dns::kDnskeyTtlSeconds);

// Some validators give up on a DNSKEY set in which two keys have the same tag.
absl::StatusOr<std::string> GenerateBeside(const dnssec::v1::Keys& keys, dns::KeyRole role) {
  ASSIGN_OR_RETURN(const std::vector<PublishedKey> others, PublishedKeys(keys));
  while (true) {
    ASSIGN_OR_RETURN(const dns::DnssecKey key, dns::DnssecKey::Generate(role));
    const auto collides = [&key](const PublishedKey& other) {
      return other.key.tag() == key.tag();
    };
    if (std::ranges::none_of(others, collides)) return key.Serialize();
  }
}

absl::Status RotateZoneKey(bool at_once, dnssec::v1::Keys& keys) {
  if (!at_once && (!keys.next_zone_key().empty() || !keys.previous_zone_key().empty())) {
    return absl::AbortedError(
        "a rollover of the zone key is in progress; see `pharos dnssec status`");
  }
  ASSIGN_OR_RETURN(std::string fresh, GenerateBeside(keys, dns::KeyRole::kZone));
  // Whoever has stolen the zone key may have seen the other two, so none of them stays.
  keys.clear_next_zone_key();
  keys.clear_previous_zone_key();
  *(at_once ? keys.mutable_zone_key() : keys.mutable_next_zone_key()) = std::move(fresh);
  return absl::OkStatus();
}

absl::Status AddKeySigningKey(dnssec::v1::Keys& keys) {
  if (keys.key_signing_keys_size() > 1) {
    return absl::AbortedError(
        "a rollover of the key-signing key is in progress; end it with `pharos dnssec rotate -ksk "
        "-finish`");
  }
  ASSIGN_OR_RETURN(std::string fresh, GenerateBeside(keys, dns::KeyRole::kKeySigning));
  keys.add_key_signing_keys(std::move(fresh));
  return absl::OkStatus();
}

absl::Status WithdrawKeySigningKey(bool at_once, absl::Time now, dnssec::v1::Keys& keys) {
  if (keys.key_signing_keys_size() < 2) {
    return absl::AbortedError(
        "there is only one key-signing key; add one with `pharos dnssec rotate -ksk`");
  }
  if (!at_once && keys.distributed_unix_s() == 0) {
    return absl::AbortedError(
        "not all signing agents have the current keys yet; see `pharos dnssec status`");
  }
  const absl::Duration left = absl::FromUnixSeconds(keys.distributed_unix_s()) + kDnskeyTtl - now;
  if (!at_once && left > absl::ZeroDuration()) {
    return absl::AbortedError(
        absl::StrCat("resolvers may not have seen the new key yet; try again in ",
                     absl::FormatDuration(absl::Ceil(left, absl::Seconds(1)))));
  }
  keys.mutable_key_signing_keys()->DeleteSubrange(0, 1);
  return absl::OkStatus();
}

}  // namespace

void BeginGeneration(dnssec::v1::Keys& keys) {
  keys.set_generation(SecureRandomU64() | 1);
  keys.set_origin(LineageOf(keys).origin());
  keys.set_version(keys.version() + 1);
  keys.clear_distributed_unix_s();
}

absl::StatusOr<dnssec::v1::Keys> NewDnssecKeys() {
  dnssec::v1::Keys keys;
  RETURN_IF_ERROR(AddKeySigningKey(keys));
  RETURN_IF_ERROR(RotateZoneKey(/*at_once=*/true, keys));
  BeginGeneration(keys);
  return keys;
}

absl::Status RotateKeys(const Rotation& rotation, absl::Time now, dnssec::v1::Keys& keys) {
  const uint64_t origin = LineageOf(keys).origin();
  RETURN_IF_ERROR(!rotation.key_signing_key ? RotateZoneKey(rotation.at_once, keys)
                  : rotation.finish         ? WithdrawKeySigningKey(rotation.at_once, now, keys)
                                            : AddKeySigningKey(keys));
  keys.set_origin(origin);
  BeginGeneration(keys);
  return absl::OkStatus();
}

bool IsRollingOver(const dnssec::v1::Keys& keys) {
  return !keys.next_zone_key().empty() || !keys.previous_zone_key().empty() ||
         keys.key_signing_keys_size() > 1;
}

absl::Time NextZoneKeyStep(const dnssec::v1::Keys& keys, uint32_t longest_ttl_s) {
  if (keys.distributed_unix_s() == 0) return absl::InfiniteFuture();
  const absl::Time since = absl::FromUnixSeconds(keys.distributed_unix_s());
  if (!keys.next_zone_key().empty()) return since + kDnskeyTtl;
  if (keys.previous_zone_key().empty()) return absl::InfiniteFuture();
  return since + std::clamp(absl::Seconds(longest_ttl_s), kDnskeyTtl, kAnswerSignatureLifetime);
}

bool AdvanceRollover(const Distribution& distribution, absl::Time now, dnssec::v1::Keys& keys) {
  if (!IsRollingOver(keys)) return false;
  // The wait starts again if a signer returns with older keys, or the clock is set back.
  const int64_t since = !distribution.is_complete ? 0
                        : keys.distributed_unix_s() == 0
                            ? absl::ToUnixSeconds(now) + 1
                            : std::min(keys.distributed_unix_s(), absl::ToUnixSeconds(now) + 1);
  if (since != keys.distributed_unix_s()) {
    keys.set_distributed_unix_s(since);
    return true;
  }
  if (now < NextZoneKeyStep(keys, distribution.longest_ttl_s)) return false;
  keys.clear_previous_zone_key();
  if (!keys.next_zone_key().empty()) {
    keys.set_previous_zone_key(keys.zone_key());
    keys.set_zone_key(keys.next_zone_key());
    keys.clear_next_zone_key();
  }
  BeginGeneration(keys);
  return true;
}

}  // namespace pharos::agent
