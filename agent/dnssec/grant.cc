#include "agent/dnssec/grant.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_format.h"
#include "agent/dnssec/lineage.h"
#include "base/octets.h"
#include "base/status_macros.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kGrantRenewalMax = absl::Hours(24);
constexpr absl::Duration kGrantBackdating = absl::Seconds(dns::kSignatureBackdatingSeconds);
constexpr absl::Duration kGrantClockTolerance = absl::Minutes(30);
constexpr size_t kRrsigInceptionAt = 12;  // RFC 4034 section 3.1
constexpr int kSignerZonesMax = 2;        // `domain` and `alt_domain`
constexpr size_t kSignerNameBytesMax = 512;

absl::StatusOr<dns::Name> ParseSignedZone(const std::string& text) {
  const std::optional<dns::Name> zone = dns::Name::FromText(text);
  if (zone && zone->Lower().ToText() == text) return *zone;
  return absl::InvalidArgumentError(absl::StrFormat(
      "a zone is \"%.255s\"; expected a domain in lower case with the final dot", text));
}

}  // namespace

absl::StatusOr<std::vector<PublishedKey>> PublishedKeys(const dnssec::v1::Keys& keys) {
  std::vector<PublishedKey> all;
  const auto add = [&all](dns::KeyRole role, std::string_view state,
                          const std::string& serialized) -> absl::Status {
    if (serialized.empty()) return absl::OkStatus();
    ASSIGN_OR_RETURN(dns::DnssecKey key, dns::DnssecKey::Parse(serialized, role));
    all.push_back({role, state, std::move(key)});
    return absl::OkStatus();
  };
  for (int i = 0; i < keys.key_signing_keys_size(); ++i) {
    const bool is_newest = i + 1 == keys.key_signing_keys_size();
    RETURN_IF_ERROR(add(dns::KeyRole::kKeySigning, is_newest ? "active" : "previous",
                        keys.key_signing_keys(i)));
  }
  RETURN_IF_ERROR(add(dns::KeyRole::kZone, "previous", keys.previous_zone_key()));
  RETURN_IF_ERROR(add(dns::KeyRole::kZone, "active", keys.zone_key()));
  RETURN_IF_ERROR(add(dns::KeyRole::kZone, "next", keys.next_zone_key()));
  return all;
}

absl::Status ValidateSigner(const dnssec::v1::Signer& signer) {
  if (signer.node().empty() || signer.node().size() > kSignerNameBytesMax) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "the node name has %d bytes; expected 1 to %d", signer.node().size(), kSignerNameBytesMax));
  }
  if (signer.zones_size() > kSignerZonesMax) {
    return absl::InvalidArgumentError(
        absl::StrFormat("got %d zones; expected at most %d", signer.zones_size(), kSignerZonesMax));
  }
  for (const std::string& zone : signer.zones()) RETURN_IF_ERROR(ParseSignedZone(zone).status());
  return absl::OkStatus();
}

bool NeedsGrant(const dnssec::v1::GrantRequest& request, const dnssec::v1::Keys& keys,
                absl::Duration validity, absl::Time now) {
  const absl::Duration age = now - absl::FromUnixSeconds(request.issued_unix_s());
  return request.signer().generation() != keys.generation() ||
         age >= std::min(kGrantRenewalMax, validity / 4) || age < -kGrantClockTolerance ||
         request.signer().expires_unix_s() !=
             request.issued_unix_s() + absl::ToInt64Seconds(validity);
}

absl::StatusOr<dnssec::v1::Grant> MakeGrant(const dnssec::v1::Keys& keys,
                                            const dnssec::v1::Signer& signer,
                                            absl::Duration validity, absl::Time now) {
  ASSIGN_OR_RETURN(const std::vector<PublishedKey> published, PublishedKeys(keys));
  dnssec::v1::Grant grant;
  grant.set_generation(keys.generation());
  grant.set_origin(LineageOf(keys).origin());
  grant.set_version(keys.version());
  *grant.mutable_replaces() = keys.replaces();
  grant.set_zone_key(keys.zone_key());
  grant.set_issued_unix_s(absl::ToUnixSeconds(now));
  grant.set_expires_unix_s(grant.issued_unix_s() + absl::ToInt64Seconds(validity));
  dns::Rrset rrset = {{}, dns::kTypeDnskey, dns::kDnskeyTtlSeconds, {}};
  for (const PublishedKey& each : published) {
    grant.add_dnskeys(each.key.dnskey());
    rrset.rdatas.emplace_back(each.key.dnskey());
  }
  for (const std::string& name : signer.zones()) {
    ASSIGN_OR_RETURN(rrset.owner, ParseSignedZone(name));
    dnssec::v1::Grant::Zone& zone = *grant.add_zones();
    zone.set_name(name);
    for (const PublishedKey& each : published) {
      if (each.role != dns::KeyRole::kKeySigning) continue;
      ASSIGN_OR_RETURN(*zone.add_rrsigs(),
                       each.key.Sign(rrset, rrset.owner, now - kGrantBackdating,
                                     absl::FromUnixSeconds(grant.expires_unix_s())));
    }
  }
  return grant;
}

absl::StatusOr<dns::SigningKeys> ReadGrant(const dnssec::v1::Grant& grant) {
  dns::SigningKeys keys;
  ASSIGN_OR_RETURN(keys.zone_key, dns::DnssecKey::Parse(grant.zone_key(), dns::KeyRole::kZone));
  keys.dnskeys.assign(grant.dnskeys().begin(), grant.dnskeys().end());
  if (std::ranges::count(keys.dnskeys, keys.zone_key->dnskey()) == 0) {
    return absl::InvalidArgumentError("the DNSKEY set lacks the zone key");
  }
  keys.issued = absl::FromUnixSeconds(grant.issued_unix_s());
  for (const dnssec::v1::Grant::Zone& zone : grant.zones()) {
    ASSIGN_OR_RETURN(const dns::Name name, ParseSignedZone(zone.name()));
    if (zone.rrsigs().empty() || zone.rrsigs(0).size() < kRrsigInceptionAt + sizeof(uint32_t)) {
      return absl::InvalidArgumentError("the DNSKEY set is not signed");
    }
    // Stored grants differ in how far they are backdated. The field counts modulo 2^32.
    const uint32_t backdating_s = static_cast<uint32_t>(grant.issued_unix_s()) -
                                  LoadU32(AsOctets(zone.rrsigs(0)).data() + kRrsigInceptionAt);
    keys.inception = keys.issued - absl::Seconds(backdating_s);
    keys.signatures.push_back({name, {zone.rrsigs().begin(), zone.rrsigs().end()}});
  }
  keys.expires = absl::FromUnixSeconds(grant.expires_unix_s());
  return keys;
}

absl::StatusOr<dnssec::v1::Grant> AcceptGrant(const dnssec::v1::Grant& held,
                                              dnssec::v1::Grant offered, absl::Time now) {
  ASSIGN_OR_RETURN(const dns::SigningKeys next, ReadGrant(offered));
  const absl::StatusOr<dns::SigningKeys> present = ReadGrant(held);
  if (!present.ok()) return offered;
  const bool has_same_keys = offered.generation() == held.generation();
  if (has_same_keys) {
    offered.set_version(std::max(offered.version(), held.version()));
  } else {
    RETURN_IF_ERROR(KeyRefusal(JudgeKeys(LineageOf(held), LineageOf(offered), offered.replaces())));
  }
  const auto is_valid = [now](const dns::SigningKeys& keys) {
    return keys.inception <= now && now < keys.expires;
  };
  const bool is_shortened =
      has_same_keys && next.issued < now - kGrantClockTolerance && next.expires < present->expires;
  const auto zone_of = &dns::SigningKeys::ZoneSignatures::zone;
  if ((is_valid(next) && !is_shortened) || !is_valid(*present) ||
      !std::ranges::equal(next.signatures, present->signatures, {}, zone_of, zone_of)) {
    return offered;
  }
  return absl::OutOfRangeError(absl::StrFormat(
      "the server dates them %s, so this agent keeps its valid ones. Check both clocks",
      absl::FormatTime("%Y-%m-%d %H:%M UTC", next.issued, absl::UTCTimeZone())));
}

}  // namespace pharos::agent
