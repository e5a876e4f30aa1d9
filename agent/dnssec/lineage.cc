#include "agent/dnssec/lineage.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "base/octets.h"
#include "dns/dnssec/key.h"

namespace pharos::agent {
namespace {

constexpr int kReplacedLineagesMax = 16;
constexpr absl::Duration kProvisionalKeysAge = absl::Hours(24);

// The start of a public key is as good as a digest of it.
void AddIfKeySigning(std::string_view dnskey, dnssec::v1::Lineage& lineage) {
  constexpr size_t kPublicKeyAt = 4;
  if (dnskey.size() < kPublicKeyAt + sizeof(uint64_t) ||
      dns::KeyRole{LoadU16(AsOctets(dnskey).data())} != dns::KeyRole::kKeySigning) {
    return;
  }
  uint64_t id = 0;
  for (const uint8_t byte : AsOctets(dnskey.substr(kPublicKeyAt, sizeof(id)))) id = id << 8 | byte;
  lineage.add_key_signing_keys(id);
  if (lineage.origin() == 0) lineage.set_origin(id);
}

// Stored keys and grants may lack an origin. Theirs then changes with the key-signing key.
bool AreRelated(const dnssec::v1::Lineage& a, const dnssec::v1::Lineage& b) {
  const auto &ours = a.key_signing_keys(), &theirs = b.key_signing_keys();
  return a.origin() == b.origin() ||
         std::find_first_of(ours.begin(), ours.end(), theirs.begin(), theirs.end()) != ours.end();
}

}  // namespace

dnssec::v1::Lineage LineageOf(const dnssec::v1::Keys& keys) {
  dnssec::v1::Lineage lineage;
  lineage.set_origin(keys.origin());
  lineage.set_version(keys.version());
  for (const std::string& serialized : keys.key_signing_keys()) {
    const auto key = dns::DnssecKey::Parse(serialized, dns::KeyRole::kKeySigning);
    if (key.ok()) AddIfKeySigning(key->dnskey(), lineage);
  }
  return lineage;
}

dnssec::v1::Lineage LineageOf(const dnssec::v1::Grant& grant) {
  dnssec::v1::Lineage lineage;
  lineage.set_origin(grant.origin());
  lineage.set_version(grant.version());
  for (const std::string& dnskey : grant.dnskeys()) AddIfKeySigning(dnskey, lineage);
  return lineage;
}

Replacement JudgeKeys(const dnssec::v1::Lineage& held, const dnssec::v1::Lineage& offered,
                      const Lineages& replaces) {
  if (held.key_signing_keys().empty()) return Replacement::kAccepted;
  const bool is_confirmed = std::any_of(replaces.begin(), replaces.end(), [&](const auto& each) {
    return AreRelated(held, each) && held.version() <= each.version();
  });
  if (is_confirmed) return Replacement::kAccepted;
  if (!AreRelated(held, offered)) return Replacement::kForeign;
  return offered.version() < held.version() ? Replacement::kOlder : Replacement::kAccepted;
}

absl::Status KeyRefusal(Replacement verdict) {
  if (verdict == Replacement::kAccepted) return absl::OkStatus();
  return absl::AlreadyExistsError(absl::StrCat(
      verdict == Replacement::kOlder ? "the servers have older keys"
                                     : "the servers have other keys or none",
      ", so the keys in use are kept. Restore a snapshot that has them, or replace them with "
      "`pharos dnssec confirm` and give resolvers the output of `pharos dnssec ds`"));
}

void Supersede(const dnssec::v1::Lineage& held, dnssec::v1::Keys& keys) {
  if (AreRelated(held, LineageOf(keys))) {
    // An agent reports its version, so it may be any number.
    keys.set_version(std::max(keys.version(), std::min<uint64_t>(held.version(), INT64_MAX) + 1));
    return;
  }
  if (keys.replaces_size() >= kReplacedLineagesMax) keys.mutable_replaces()->DeleteSubrange(0, 1);
  *keys.add_replaces() = held;
}

std::optional<dnssec::v1::Keys> KeysAfterRestore(const dnssec::v1::Keys& current,
                                                 dnssec::v1::Keys saved, absl::Time saved_at,
                                                 bool is_confirmed, absl::Time now) {
  if (saved.generation() == 0 || saved.generation() == current.generation()) return std::nullopt;
  const dnssec::v1::Lineage ours = LineageOf(current), theirs = LineageOf(saved);
  const Replacement verdict = JudgeKeys(ours, theirs, saved.replaces());
  const bool is_newer = verdict == Replacement::kAccepted &&
                        JudgeKeys(theirs, ours, current.replaces()) != Replacement::kAccepted;
  // The servers that replace lost ones make keys as soon as they sign, before the restore.
  const absl::Time made = absl::FromUnixMillis(current.made_unix_ms());
  const bool is_provisional = verdict == Replacement::kForeign && current.version() == 1 &&
                              current.replaces().empty() && saved_at < made &&
                              now - made < kProvisionalKeysAge;
  if (!is_newer && !is_provisional && !is_confirmed) return std::nullopt;
  if (!is_newer) Supersede(ours, saved);
  return saved;
}

}  // namespace pharos::agent
