#include "dns/dnssec/key.h"

#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <openssl/x509.h>
#include <algorithm>
#include <array>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "base/check.h"
#include "base/owned.h"

namespace pharos::dns {
namespace {

constexpr size_t kP256Bytes = 32;
constexpr char kDnskeyProtocol = 3;

absl::Status CryptoError(const char* action) {
  const char* const reason = ERR_reason_error_string(ERR_peek_last_error());
  ERR_clear_error();
  return absl::InternalError(
      absl::StrCat("cannot ", action, ": ", reason != nullptr ? reason : "OpenSSL failed"));
}

std::array<uint8_t, SHA256_DIGEST_LENGTH> Sha256Of(std::string_view data) {
  std::array<uint8_t, SHA256_DIGEST_LENGTH> digest{};
  SHA256(AsOctets(data).data(), data.size(), digest.data());
  return digest;
}

void AppendU16(uint16_t value, std::string& out) {
  out += {static_cast<char>(value >> 8), static_cast<char>(value)};
}

void AppendU32(uint32_t value, std::string& out) {
  AppendU16(static_cast<uint16_t>(value >> 16), out);
  AppendU16(static_cast<uint16_t>(value), out);
}

// The records as they are signed (RFC 4034 section 6.3).
std::string CanonicalForm(const Rrset& rrset) {
  std::vector<std::string_view> sorted = rrset.rdatas;
  std::ranges::sort(sorted);
  sorted.erase(std::unique(sorted.begin(), sorted.end()), sorted.end());
  const Name owner = rrset.owner.Lower();
  std::string records;
  for (const std::string_view rdata : sorted) {
    records += AsText(owner.wire());
    AppendU16(static_cast<uint16_t>(rrset.type), records);
    AppendU16(static_cast<uint16_t>(RrClass::kIn), records);
    AppendU32(rrset.ttl_s, records);
    AppendU16(static_cast<uint16_t>(rdata.size()), records);
    records += rdata;
  }
  return records;
}

}  // namespace

absl::StatusOr<DnssecKey> DnssecKey::Generate(KeyRole role) {
  EVP_PKEY* const pair = EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256");
  if (pair == nullptr) return CryptoError("generate a DNSSEC key");
  return Adopt(pair, role);
}

absl::StatusOr<DnssecKey> DnssecKey::Parse(std::string_view serialized, KeyRole role) {
  const uint8_t* at = AsOctets(serialized).data();
  return Adopt(d2i_PrivateKey(EVP_PKEY_EC, nullptr, &at, std::ssize(serialized)), role);
}

absl::StatusOr<DnssecKey> DnssecKey::Adopt(EVP_PKEY* owned, KeyRole role) {
  DnssecKey key;
  key.pair_.reset(owned, EVP_PKEY_free);
  // A byte that says "uncompressed", and both coordinates.
  std::array<uint8_t, 1 + 2 * kP256Bytes> point{};
  std::array<char, 32> curve{};
  size_t size = 0;
  if (owned == nullptr ||
      EVP_PKEY_get_group_name(owned, curve.data(), curve.size(), nullptr) != 1 ||
      std::string_view(curve.data()) != SN_X9_62_prime256v1 ||
      EVP_PKEY_get_octet_string_param(owned, OSSL_PKEY_PARAM_ENCODED_PUBLIC_KEY, point.data(),
                                      point.size(), &size) != 1 ||
      size != point.size()) {
    ERR_clear_error();
    return absl::InvalidArgumentError("invalid DNSSEC key; expected an ECDSA P-256 private key");
  }
  AppendU16(static_cast<uint16_t>(role), key.dnskey_);
  key.dnskey_ += {kDnskeyProtocol, kDnssecAlgorithm};
  key.dnskey_ += AsText(Octets(point).subspan(1));
  key.tag_ = KeyTag(key.dnskey_);
  return key;
}

std::string DnssecKey::Serialize() const {
  const int size = i2d_PrivateKey(pair_.get(), nullptr);
  CHECK(size > 0);
  std::string serialized(static_cast<size_t>(size), '\0');
  auto* at = reinterpret_cast<uint8_t*>(serialized.data());
  i2d_PrivateKey(pair_.get(), &at);
  return serialized;
}

absl::StatusOr<std::string> DnssecKey::Sign(const Rrset& rrset, const Name& zone,
                                            absl::Time inception, absl::Time expiration) const {
  // A leading `*` label does not count (RFC 4034 section 3.1.3).
  const bool is_wildcard = AsText(rrset.owner.wire()).starts_with("\1*");
  std::string rrsig;
  AppendU16(static_cast<uint16_t>(rrset.type), rrsig);
  rrsig += {kDnssecAlgorithm, static_cast<char>(rrset.owner.CountLabels() - (is_wildcard ? 1 : 0))};
  AppendU32(rrset.ttl_s, rrsig);
  AppendU32(static_cast<uint32_t>(absl::ToUnixSeconds(expiration)), rrsig);
  AppendU32(static_cast<uint32_t>(absl::ToUnixSeconds(inception)), rrsig);
  AppendU16(tag_, rrsig);
  rrsig += AsText(zone.Lower().wire());

  const auto digest = Sha256Of(rrsig + CanonicalForm(rrset));
  const OwnedPtr<EVP_PKEY_CTX, EVP_PKEY_CTX_free> context(EVP_PKEY_CTX_new(pair_.get(), nullptr));
  std::array<uint8_t, 2 * kP256Bytes + 16> der{};
  size_t der_size = der.size();
  if (context == nullptr || EVP_PKEY_sign_init(context.get()) != 1 ||
      EVP_PKEY_sign(context.get(), der.data(), &der_size, digest.data(), digest.size()) != 1) {
    return CryptoError("sign DNS records");
  }
  // DNSSEC has the two numbers side by side (RFC 6605 section 4).
  const uint8_t* at = der.data();
  const OwnedPtr<ECDSA_SIG, ECDSA_SIG_free> numbers(
      d2i_ECDSA_SIG(nullptr, &at, static_cast<int64_t>(der_size)));
  if (numbers == nullptr) return CryptoError("sign DNS records");
  std::array<uint8_t, 2 * kP256Bytes> signature{};
  BN_bn2binpad(ECDSA_SIG_get0_r(numbers.get()), signature.data(), kP256Bytes);
  BN_bn2binpad(ECDSA_SIG_get0_s(numbers.get()), signature.data() + kP256Bytes, kP256Bytes);
  rrsig += AsText(signature);
  return rrsig;
}

uint16_t KeyTag(std::string_view dnskey) {
  uint32_t sum = 0;
  for (size_t i = 0; i < dnskey.size(); ++i) {
    sum += uint32_t{AsOctets(dnskey)[i]} << (i % 2 == 0 ? 8 : 0);
  }
  return static_cast<uint16_t>(sum + (sum >> 16));
}

std::string DsText(const Name& zone, std::string_view dnskey) {
  const auto digest = Sha256Of(std::string(AsText(zone.Lower().wire())).append(dnskey));
  return absl::StrCat(KeyTag(dnskey), " ", int{kDnssecAlgorithm}, " 2 ",
                      absl::AsciiStrToUpper(absl::BytesToHexString(std::string(AsText(digest)))));
}

}  // namespace pharos::dns
