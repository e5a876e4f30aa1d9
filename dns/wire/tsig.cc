#include "dns/wire/tsig.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>
#include <array>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "dns/wire/put_octets.h"
#include "dns/wire/types.h"

namespace pharos::dns {
namespace {

constexpr std::string_view kDefaultAlgorithm = "hmac-sha256";
constexpr size_t kTruncatedMacOctetsMin = 10;

struct Algorithm {
  std::string_view name;
  const EVP_MD* (*digest)();
  size_t octets;
};
constexpr Algorithm kAlgorithms[] = {{"hmac-sha1", EVP_sha1, 20},
                                     {"hmac-sha224", EVP_sha224, 28},
                                     {"hmac-sha256", EVP_sha256, 32},
                                     {"hmac-sha384", EVP_sha384, 48},
                                     {"hmac-sha512", EVP_sha512, 64}};

const Algorithm* FindAlgorithm(std::string_view name) {
  const auto* const found = std::ranges::find(kAlgorithms, name, &Algorithm::name);
  return found == std::end(kAlgorithms) ? nullptr : found;
}

void PutU32(std::string& out, uint64_t value) {
  PutU16(out, value >> 16);
  PutU16(out, value);
}
void PutTime(std::string& out, uint64_t seconds) {
  PutU16(out, seconds >> 32);
  PutU32(out, seconds);
}
void PutName(std::string& out, const Name& name) { out += AsText(name.Lower().wire()); }

std::string Mac(const TsigKey& key, std::string_view input) {
  const Algorithm& algorithm = *FindAlgorithm(key.algorithm);
  std::array<uint8_t, EVP_MAX_MD_SIZE> mac;
  unsigned octets = 0;
  const Octets data = AsOctets(input);
  HMAC(algorithm.digest(), key.secret.data(), static_cast<int>(key.secret.size()), data.data(),
       data.size(), mac.data(), &octets);
  return std::string(AsText(Octets(mac).first(octets)));
}

// What the fields of a TSIG record say beside its signature.
struct Fields {
  uint64_t time_s;
  uint16_t fudge_s;
  uint16_t error;
  std::string other;
};

// RFC 8945 section 4.3: the signature before, the message, and the fields.
std::string Input(const TsigKey& key, std::string_view last_mac, std::string_view message,
                  const Fields& fields, bool first) {
  std::string input;
  input.reserve(message.size() + 512);
  if (!last_mac.empty()) {
    PutU16(input, last_mac.size());
    input += last_mac;
  }
  input += message;
  if (first) {
    PutName(input, key.name);
    PutU16(input, static_cast<uint16_t>(RrClass::kAny));
    PutU32(input, 0);
    PutName(input, *Name::FromText(key.algorithm));
  }
  PutTime(input, fields.time_s);
  PutU16(input, fields.fudge_s);
  if (first) {
    PutU16(input, fields.error);
    PutU16(input, fields.other.size());
    input += fields.other;
  }
  return input;
}

void Append(const Name& key_name, const Name& algorithm, const Fields& fields, std::string_view mac,
            std::vector<uint8_t>& message) {
  std::string record;
  PutName(record, key_name);
  PutU16(record, static_cast<uint16_t>(kTypeTsig));
  PutU16(record, static_cast<uint16_t>(RrClass::kAny));
  PutU32(record, 0);
  PutU16(record, algorithm.size() + 16 + mac.size() + fields.other.size());
  PutName(record, algorithm);
  PutTime(record, fields.time_s);
  PutU16(record, fields.fudge_s);
  PutU16(record, mac.size());
  record += mac;
  PutU16(record, LoadU16(message.data()));
  PutU16(record, fields.error);
  PutU16(record, fields.other.size());
  record += fields.other;
  const Octets octets = AsOctets(record);
  message.insert(message.end(), octets.begin(), octets.end());
  StoreU16(&message[10], static_cast<uint16_t>(LoadU16(&message[10]) + 1));
}

uint64_t UnixSeconds(absl::Time now) {
  return static_cast<uint64_t>(std::max<int64_t>(absl::ToUnixSeconds(now), 0));
}

}  // namespace

absl::StatusOr<TsigKey> TsigKey::Parse(std::string_view text) {
  std::vector<std::string> parts = absl::StrSplit(std::string(text), ':');
  if (parts.size() == 2) parts.insert(parts.begin(), std::string(kDefaultAlgorithm));
  if (parts.size() != 3) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "has %d parts; expected [ALGORITHM:]NAME:SECRET, as for dig -y", parts.size()));
  }
  TsigKey key;
  key.algorithm = absl::AsciiStrToLower(parts[0]);
  if (FindAlgorithm(key.algorithm) == nullptr) {
    return absl::InvalidArgumentError(
        absl::StrFormat("has the algorithm \"%s\"; expected hmac-sha256, hmac-sha1, hmac-sha224, "
                        "hmac-sha384 or hmac-sha512",
                        absl::CEscape(parts[0])));
  }
  const std::optional<Name> name = Name::FromText(parts[1]);
  if (!name || name->is_root()) {
    return absl::InvalidArgumentError(
        absl::StrFormat("has the name \"%s\"; expected a domain name", absl::CEscape(parts[1])));
  }
  key.name = name->Lower();
  if (!absl::Base64Unescape(parts[2], &key.secret) || key.secret.empty()) {
    return absl::InvalidArgumentError(
        absl::StrFormat("\"%s\" has a secret that is not valid base64", absl::CEscape(parts[1])));
  }
  return key;
}

FoundTsig FindTsig(Octets message) {
  const FoundTsig malformed{.malformed = true, .record = {}};
  if (message.size() < kHeaderOctets) return malformed;
  const size_t questions = LoadU16(&message[4]);
  const size_t additional = LoadU16(&message[10]);
  const size_t records = size_t{LoadU16(&message[6])} + LoadU16(&message[8]) + additional;
  size_t offset = kHeaderOctets;
  Name owner;
  for (size_t i = 0; i < questions; ++i) {
    const std::optional<size_t> after = ReadName(message, offset, owner);
    if (!after || message.size() - *after < 4) return malformed;
    offset = *after + 4;
  }
  for (size_t i = 0; i < records; ++i) {
    const size_t begin = offset;
    const std::optional<size_t> after = ReadName(message, offset, owner);
    if (!after) return malformed;
    ByteReader reader(message, *after);
    const auto type = static_cast<RrType>(reader.U16());
    reader.Take(6);  // Class and TTL.
    const size_t octets = reader.U16();
    const size_t rdata_offset = reader.offset();
    reader.Take(octets);
    if (!reader.ok()) return malformed;
    offset = reader.offset();
    if (type != kTypeTsig) continue;
    if (i + 1 != records || additional == 0) return malformed;
    TsigRecord record;
    record.offset = begin;
    record.key_name = owner;
    const std::optional<size_t> fields = ReadName(message, rdata_offset, record.algorithm);
    if (!fields || *fields > offset) return malformed;
    ByteReader rdata(message.first(offset), *fields);
    record.time_signed_s = uint64_t{rdata.U16()} << 32;
    record.time_signed_s |= rdata.U32();
    record.fudge_s = rdata.U16();
    record.mac = rdata.Take(rdata.U16());
    record.original_id = rdata.U16();
    record.error = rdata.U16();
    record.other = rdata.Take(rdata.U16());
    if (!rdata.ok() || rdata.remaining() > 0) return malformed;
    return {.malformed = false, .record = record};
  }
  return {};
}

TsigError TsigContext::Check(Octets message, const TsigRecord& record, absl::Time now) {
  const std::optional<Name> algorithm = Name::FromText(key_->algorithm);
  if (!(record.key_name == key_->name) || !(record.algorithm == *algorithm)) {
    return TsigError::kBadKey;
  }
  std::string signed_part(AsText(message.first(record.offset)));
  auto* const header = reinterpret_cast<uint8_t*>(signed_part.data());
  StoreU16(header, record.original_id);
  StoreU16(header + 10, static_cast<uint16_t>(LoadU16(header + 10) - 1));
  const Fields fields{.time_s = record.time_signed_s,
                      .fudge_s = record.fudge_s,
                      .error = record.error,
                      .other = std::string(AsText(record.other))};
  const std::string mac = Mac(*key_, Input(*key_, last_mac_, signed_part, fields, true));
  const size_t least = std::max(kTruncatedMacOctetsMin, mac.size() / 2);
  if (record.mac.size() < least || record.mac.size() > mac.size()) return TsigError::kBadSignature;
  if (CRYPTO_memcmp(record.mac.data(), mac.data(), record.mac.size()) != 0) {
    return TsigError::kBadSignature;
  }
  last_mac_ = AsText(record.mac);
  if (record.mac.size() < mac.size()) return TsigError::kBadTruncation;
  const uint64_t now_s = UnixSeconds(now);
  const uint64_t apart =
      std::max(now_s, record.time_signed_s) - std::min(now_s, record.time_signed_s);
  return apart > record.fudge_s ? TsigError::kBadTime : TsigError::kNone;
}

void TsigContext::Sign(std::vector<uint8_t>& message, absl::Time now, bool first, TsigError error) {
  Fields fields{.time_s = UnixSeconds(now),
                .fudge_s = kTsigFudgeS,
                .error = static_cast<uint16_t>(error),
                .other = {}};
  if (error == TsigError::kBadTime) PutTime(fields.other, fields.time_s);
  const std::string mac = Mac(*key_, Input(*key_, last_mac_, AsText(message), fields, first));
  Append(key_->name, *Name::FromText(key_->algorithm), fields, mac, message);
  last_mac_ = mac;
}

size_t TsigOctets(const TsigKey& key) {
  constexpr size_t kFixed = 10 + 16 + 6;  // With the server's time, which only BADTIME has.
  return key.name.size() + key.algorithm.size() + 2 + kFixed + FindAlgorithm(key.algorithm)->octets;
}

void AppendUnsignedTsig(const TsigRecord& request, TsigError error, std::vector<uint8_t>& message) {
  Append(request.key_name, request.algorithm,
         {.time_s = request.time_signed_s,
          .fudge_s = request.fudge_s,
          .error = static_cast<uint16_t>(error),
          .other = {}},
         {}, message);
}

}  // namespace pharos::dns
