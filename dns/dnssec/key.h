// DNSSEC keys and signatures (RFC 4034), with ECDSA P-256 and SHA-256 (algorithm 13, RFC 6605).
#pragma once

#include <openssl/types.h>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "dns/wire/name.h"
#include "dns/wire/rdata.h"
#include "dns/wire/types.h"

namespace pharos::dns {

inline constexpr uint8_t kDnssecAlgorithm = 13;
inline constexpr uint32_t kDnskeyTtlSeconds = 300;
// Signatures begin this long before they are made, so that they validate although the signer's
// clock is ahead or the validator's is behind. Unlike a later end, this helps no replay.
inline constexpr uint32_t kSignatureBackdatingSeconds = 7 * 24 * 3600;

// The values are the flags of the DNSKEY record.
enum class KeyRole : uint16_t { kZone = 256, kKeySigning = 257 };

// The records of class IN with one owner and type. Borrows the RDATA, in which names are
// uncompressed and in lower case (RFC 4034 section 6.2). Order and duplicates do not matter.
struct Rrset {
  Name owner;
  RrType type = RrType::kA;
  uint32_t ttl_s = 0;
  std::vector<std::string_view> rdatas;
};

// A key pair. Immutable; copies share it, and any thread may use it.
class DnssecKey {
 public:
  static absl::StatusOr<DnssecKey> Generate(KeyRole role);
  // Reads what Serialize wrote. InvalidArgument for anything else.
  static absl::StatusOr<DnssecKey> Parse(std::string_view serialized, KeyRole role);

  // The private key in DER form.
  std::string Serialize() const;
  // The RDATA of the DNSKEY record.
  const std::string& dnskey() const { return dnskey_; }
  uint16_t tag() const { return tag_; }

  // Returns the RDATA of the RRSIG record.
  absl::StatusOr<std::string> Sign(const Rrset& rrset, const Name& zone, absl::Time inception,
                                   absl::Time expiration) const;

 private:
  static absl::StatusOr<DnssecKey> Adopt(EVP_PKEY* owned, KeyRole role);
  DnssecKey() = default;

  std::shared_ptr<EVP_PKEY> pair_;
  std::string dnskey_;
  uint16_t tag_ = 0;
};

// The key tag of a DNSKEY record (RFC 4034 appendix B).
uint16_t KeyTag(std::string_view dnskey);
// The RDATA of the DS record with a SHA-256 digest, as text: `TAG 13 2 DIGEST` (RFC 4509).
std::string DsText(const Name& zone, std::string_view dnskey);

}  // namespace pharos::dns
