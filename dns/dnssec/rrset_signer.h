// Supplies the signature of an RRset: from the cache while that is recent, else a new one.
#pragma once

#include <cstdint>
#include <optional>

#include "absl/functional/function_ref.h"
#include "absl/time/time.h"
#include "dns/dnssec/key.h"
#include "dns/dnssec/signature_cache.h"
#include "dns/dnssec/signing_counters.h"

namespace pharos::dns {

// Anybody can make up missing names without end, so their signatures have their own cache and
// their own rate limit.
enum class SignatureKind : uint8_t { kExistingName, kMissingName };

// One thread.
class RrsetSigner {
 public:
  static constexpr uint32_t kBackdatedSeconds = kSignatureBackdatingSeconds;
  static constexpr uint32_t kValidSeconds = 24 * 3600;
  static constexpr uint32_t kUsableSeconds = kValidSeconds - 3600;
  // A signature is replaced at this age plus up to an hour, so that not all are at once.
  static constexpr uint32_t kRenewSeconds = 6 * 3600;
  static constexpr size_t kExistingCacheBytes = 28 << 20;
  static constexpr size_t kMissingCacheBytes = 7 << 20;

  explicit RrsetSigner(SigningCounters& counters) : counters_(counters) {}

  // Drops the cache if it is another key than before. nullopt frees all memory.
  void SetKey(const std::optional<DnssecKey>& key);

  // `to_sign` is called only if a new signature is due. It returns the RRset, or nullopt to
  // decline. Null if there is no valid signature then. The result is valid until the next call.
  const Signature* Get(const RrsetHash& hash, SignatureKind kind, const Name& zone,
                       uint32_t now_unix_s, absl::FunctionRef<std::optional<Rrset>()> to_sign);

 private:
  SigningCounters& counters_;
  std::optional<DnssecKey> key_;
  SignatureCache existing_{kExistingCacheBytes}, missing_{kMissingCacheBytes};
};

}  // namespace pharos::dns
