#include "dns/testing/validator.h"

#define HAVE_STDBOOL_H 1  // Or ldns defines bool as a macro.
#include <ldns/ldns.h>

#include <map>
#include <utility>

#include "base/owned.h"
#include "dns/answer/names/name_question.h"

namespace pharos::dns {
namespace {

using RecordList = OwnedPtr<ldns_rr_list, ldns_rr_list_free>;
using OwnedName = OwnedPtr<ldns_rdf, ldns_rdf_deep_free>;

Name NameOf(const ldns_rdf* name) {
  return Name::FromWire({ldns_rdf_data(name), ldns_rdf_size(name)}).value_or(Name()).Lower();
}

std::vector<ldns_rr*> OfType(const ldns_rr_list* section, ldns_rr_type type = LDNS_RR_TYPE_ANY) {
  std::vector<ldns_rr*> records;
  for (size_t i = 0; i < ldns_rr_list_rr_count(section); ++i) {
    ldns_rr* const record = ldns_rr_list_rr(section, i);
    if (type == LDNS_RR_TYPE_ANY || ldns_rr_get_type(record) == type) records.push_back(record);
  }
  return records;
}

bool Verifies(ldns_rr_list* rrset, ldns_rr* rrsig, const Name& zone, const SigningKeys& keys,
              absl::Time now) {
  if (NameOf(ldns_rr_rrsig_signame(rrsig)) != zone) return false;
  const OwnedPtr<ldns_rr_list, ldns_rr_list_deep_free> dnskeys(ldns_rr_list_new());
  for (const std::string& rdata : keys.dnskeys) {
    std::string wire(AsText(zone.wire()));
    wire += {0, 48, 0, 1, 0, 0, 0, 0, 0, static_cast<char>(rdata.size())};
    wire += rdata;
    ldns_rr* dnskey = nullptr;
    size_t at = 0;
    ldns_wire2rr(&dnskey, AsOctets(wire).data(), wire.size(), &at, LDNS_SECTION_ANSWER);
    ldns_rr_list_push_rr(dnskeys.get(), dnskey);
  }
  return ldns_verify_rrsig_keylist_time(rrset, rrsig, dnskeys.get(), absl::ToTimeT(now), nullptr) ==
         LDNS_STATUS_OK;
}

std::string CheckSignatures(const ldns_rr_list* section, bool are_required,
                            const AnswerConfig& config, absl::Time now) {
  std::map<std::pair<std::string, ldns_rr_type>, RecordList> rrsets;
  for (ldns_rr* const record : OfType(section)) {
    RecordList& rrset = rrsets[{NameOf(ldns_rr_owner(record)).ToText(), ldns_rr_get_type(record)}];
    if (rrset == nullptr) rrset.reset(ldns_rr_list_new());
    if (!ldns_rr_list_contains_rr(rrset.get(), record)) ldns_rr_list_push_rr(rrset.get(), record);
  }
  for (const auto& [key, rrset] : rrsets) {
    const Name owner = NameOf(ldns_rr_list_owner(rrset.get()));
    const Zone* const zone = FindZone(owner, config);
    if (zone == nullptr || key.second == LDNS_RR_TYPE_RRSIG) continue;
    const std::string what = key.first + " type " + std::to_string(key.second);
    if (key.second == LDNS_RR_TYPE_SOA && owner != zone->name) return "not at the apex: " + what;
    bool is_signed = false;
    for (ldns_rr* const rrsig : OfType(section, LDNS_RR_TYPE_RRSIG)) {
      if (NameOf(ldns_rr_owner(rrsig)) != owner ||
          ldns_rdf2rr_type(ldns_rr_rrsig_typecovered(rrsig)) != key.second)
        continue;
      if (!Verifies(rrset.get(), rrsig, zone->name, *config.dnssec, now))
        return "bad signature: " + what;
      is_signed = true;
    }
    if (are_required && !is_signed) return "no signature: " + what;
  }
  return {};
}

// The NSEC record whose range contains the name; null if there is none.
const ldns_rr* FindCovering(const ldns_rr_list* authority, const Name& name) {
  const OwnedName asked(
      ldns_dname_new_frm_data(static_cast<uint16_t>(name.size()), name.wire().data()));
  for (const ldns_rr* const nsec : OfType(authority, LDNS_RR_TYPE_NSEC)) {
    const ldns_rdf* const next = ldns_rr_rdf(nsec, 0);
    const bool is_last = ldns_dname_compare(next, ldns_rr_owner(nsec)) <= 0;
    if (ldns_dname_compare(ldns_rr_owner(nsec), asked.get()) < 0 &&
        (is_last || ldns_dname_compare(asked.get(), next) < 0) && !NameOf(next).IsAtOrBelow(name)) {
      return nsec;
    }
  }
  return nullptr;
}

std::string CheckDenial(const ldns_pkt* packet, const Name& name, ldns_rr_type type) {
  const ldns_rr_list* const authority = ldns_pkt_authority(packet);
  if (OfType(authority, LDNS_RR_TYPE_SOA).size() != 1) return "no SOA record";
  if (ldns_pkt_get_rcode(packet) == LDNS_RCODE_NOERROR) {
    for (const ldns_rr* const nsec : OfType(authority, LDNS_RR_TYPE_NSEC)) {
      const ldns_rdf* const types = ldns_nsec_get_bitmap(nsec);
      if (NameOf(ldns_rr_owner(nsec)) == name &&
          !ldns_nsec_bitmap_covers_type(types, LDNS_RR_TYPE_CNAME) &&
          !ldns_nsec_bitmap_covers_type(types, type)) {
        return {};
      }
    }
    return "the type is not denied";
  }
  const ldns_rr* const nsec = FindCovering(authority, name);
  if (nsec == nullptr) return "the name is not denied";
  Name encloser = name;
  while (!NameOf(ldns_rr_owner(nsec)).IsAtOrBelow(encloser) &&
         !NameOf(ldns_rr_rdf(nsec, 0)).IsAtOrBelow(encloser)) {
    encloser = encloser.Parent();
  }
  const Name wildcard = Name::FromText("*." + encloser.ToText()).value_or(Name());
  return FindCovering(authority, wildcard) == nullptr ? "the wildcard is not denied" : "";
}

}  // namespace

std::shared_ptr<const SigningKeys> MakeSigningKeys(const std::vector<Zone>& zones, absl::Time now) {
  auto keys = std::make_shared<SigningKeys>();
  const DnssecKey key_signing = *DnssecKey::Generate(KeyRole::kKeySigning);
  const DnssecKey zone_key = *DnssecKey::Generate(KeyRole::kZone);
  keys->zone_key = zone_key;
  keys->dnskeys = {key_signing.dnskey(), zone_key.dnskey()};
  keys->expires = now + absl::Hours(30 * 24);
  for (const Zone& zone : zones) {
    const Rrset rrset{
        zone.name, kTypeDnskey, kDnskeyTtlSeconds, {keys->dnskeys.begin(), keys->dnskeys.end()}};
    keys->signatures.push_back(
        {zone.name, {*key_signing.Sign(rrset, zone.name, now, keys->expires)}});
  }
  return keys;
}

std::string FindValidationError(Octets reply, const AnswerConfig& config, absl::Time now) {
  ldns_pkt* raw = nullptr;
  if (ldns_wire2pkt(&raw, reply.data(), reply.size()) != LDNS_STATUS_OK) return "malformed";
  const OwnedPtr<ldns_pkt, ldns_pkt_free> packet(raw);
  const ldns_rr_list* const answer = ldns_pkt_answer(raw);
  if (!ldns_pkt_edns_do(raw)) return "no DO flag";
  if (ldns_pkt_tc(raw)) return OfType(answer).empty() ? "" : "truncated, but with records";
  for (const ldns_rr_list* const section :
       {ldns_pkt_answer(raw), ldns_pkt_authority(raw), ldns_pkt_additional(raw)}) {
    std::string error = CheckSignatures(section, section != ldns_pkt_additional(raw), config, now);
    if (!error.empty()) return error;
  }
  const ldns_rr* const question = ldns_rr_list_rr(ldns_pkt_question(raw), 0);
  const ldns_rr_type type = ldns_rr_get_type(question);
  Name end = NameOf(ldns_rr_owner(question));
  for (const ldns_rr* const record : OfType(answer)) {
    if (ldns_rr_get_type(record) == LDNS_RR_TYPE_CNAME && type != LDNS_RR_TYPE_CNAME)
      end = NameOf(ldns_rr_rdf(record, 0));
  }
  for (const ldns_rr* const record : OfType(answer)) {
    // Data, or a loop of CNAMEs.
    if (NameOf(ldns_rr_owner(record)) == end) return {};
  }
  return FindZone(end, config) == nullptr ? "" : CheckDenial(raw, end, type);
}

}  // namespace pharos::dns
