#include "dns/dnssec/rrset_signer.h"

#include <algorithm>
#include <string>

#include "base/log/log.h"

namespace pharos::dns {

void RrsetSigner::SetKey(const std::optional<DnssecKey>& key) {
  if (key && key_ && key->dnskey() == key_->dnskey()) return;
  key_ = key;
  existing_.Clear();
  missing_.Clear();
  counters_.cache_bytes.Set(0);
}

const Signature* RrsetSigner::Get(const RrsetHash& hash, SignatureKind kind, const Name& zone,
                                  uint32_t now_unix_s,
                                  absl::FunctionRef<std::optional<Rrset>()> to_sign) {
  SignatureCache& cache = kind == SignatureKind::kMissingName ? missing_ : existing_;
  const Signature* const cached = cache.Find(hash);
  counters_.cache_bytes.Set(existing_.bytes() + missing_.bytes());
  // After the clock was set back, this wraps around to a great age.
  const uint32_t age_s =
      cached == nullptr ? UINT32_MAX : now_unix_s - (cached->inception() + kBackdatedSeconds);
  if (age_s < kRenewSeconds + hash.value() % 3600) return cached;
  const Signature* const still_valid = age_s < kUsableSeconds ? cached : nullptr;
  const std::optional<Rrset> rrset = to_sign();
  if (!rrset || !key_) return still_valid;
  const absl::StatusOr<std::string> rrsig =
      key_->Sign(*rrset, zone, absl::FromUnixSeconds(now_unix_s - kBackdatedSeconds),
                 absl::FromUnixSeconds(int64_t{now_unix_s} + kValidSeconds));
  if (!rrsig.ok()) {
    PHAROS_LOG(kError, "agent.dns", "%s", rrsig.status().message());
    return still_valid;
  }
  counters_.signatures.Add();
  Signature signature{};
  std::ranges::copy(AsOctets(*rrsig).first(signature.fields.size()), signature.fields.begin());
  std::ranges::copy(AsOctets(*rrsig).last(signature.value.size()), signature.value.begin());
  return &cache.Put(hash, signature);
}

}  // namespace pharos::dns
