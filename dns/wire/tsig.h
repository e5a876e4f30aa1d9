// Signatures of DNS messages with a secret that both sides have (TSIG, RFC 8945). Pure: the time is
// given.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/octets.h"
#include "dns/wire/name.h"
#include "dns/wire/types.h"

namespace pharos::dns {

// How far the clocks of both sides may be apart (RFC 8945 section 10).
inline constexpr uint16_t kTsigFudgeS = 300;

// Numbers of the protocol beside those of dns/wire/types.h.
inline constexpr RrType kTypeTsig = RrType{250};
inline constexpr Rcode kRcodeNotAuth = Rcode{9};  // The signature is not accepted.

struct TsigKey {
  // Reads `[ALGORITHM:]NAME:SECRET` as dig -y does: hmac-sha1, -sha224, -sha256 (the default),
  // -sha384 or -sha512; the secret in base64. InvalidArgument never repeats the secret.
  static absl::StatusOr<TsigKey> Parse(std::string_view text);

  Name name;              // Lower case.
  std::string algorithm;  // hmac-sha256 ...
  std::string secret;     // Its octets.
  friend bool operator==(const TsigKey&, const TsigKey&) = default;
};

// Values of the field Error (RFC 8945 section 3).
enum class TsigError : uint16_t {
  kNone = 0,
  kBadSignature = 16,
  kBadKey = 17,
  kBadTime = 18,
  kBadTruncation = 22,
};

// The TSIG record of a message, which is its last one. Borrows from the message.
struct TsigRecord {
  size_t offset = 0;  // Where it begins in the message.
  Name key_name;
  Name algorithm;
  uint64_t time_signed_s = 0;  // Unix time.
  uint16_t fudge_s = 0;
  Octets mac;
  uint16_t original_id = 0;
  uint16_t error = 0;
  Octets other;
};

struct FoundTsig {
  bool malformed = false;  // There is a TSIG record where none may be, or half a one.
  std::optional<TsigRecord> record;
};
// Reads through all records of a message of which nothing is known.
FoundTsig FindTsig(Octets message);

// One side of a conversation under one key: signs what it sends, or checks what it gets, each
// message with the signature before it.
class TsigContext {
 public:
  explicit TsigContext(const TsigKey& key) : key_(&key) {}

  // Checks a message that ends in `record`, and remembers its signature. The key is borrowed.
  TsigError Check(Octets message, const TsigRecord& record, absl::Time now);
  // Appends a TSIG record. `first`: the message is a request, or the first of a reply; the others
  // of a reply are signed in short (RFC 8945 section 5.3.1).
  void Sign(std::vector<uint8_t>& message, absl::Time now, bool first = true,
            TsigError error = TsigError::kNone);

 private:
  const TsigKey* key_;
  std::string last_mac_;
};

// The server's time, which only a signature with the error BADTIME has.
inline constexpr size_t kTsigServerTimeOctets = 6;
// What a signature adds to a message, including the server's time.
size_t TsigOctets(const TsigKey& key);
// Appends the TSIG record of a reply that cannot be signed: the key is not known, or the signature
// was wrong.
void AppendUnsignedTsig(const TsigRecord& request, TsigError error, std::vector<uint8_t>& message);

}  // namespace pharos::dns
