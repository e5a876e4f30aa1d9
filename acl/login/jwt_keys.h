// Public keys, and the signatures of JSON Web Tokens (RFC 7515, RFC 7517, RFC 8037).
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace pharos::acl {

// Immutable once read; any number of threads may verify.
class JwtKeys {
 public:
  // InvalidArgument for text that is neither a public key nor a certificate.
  static absl::StatusOr<JwtKeys> FromPem(const std::vector<std::string>& keys);
  // Keys of other types or for other uses are skipped. InvalidArgument if it is not a key set.
  static absl::StatusOr<JwtKeys> FromKeySet(std::string_view json);

  // The payload of a token that one of the keys has signed with one of the algorithms. NotFound if
  // none has signed it, whatever its key ID: an issuer may reuse an ID. Otherwise InvalidArgument.
  absl::StatusOr<std::string> Verify(const std::string& jwt,
                                     const std::vector<std::string>& algorithms) const;

  size_t size() const { return keys_.size(); }

 private:
  struct Key;
  std::vector<std::shared_ptr<const Key>> keys_;  // Shared by copies of the set.
  bool has_encryption_keys_ = false;
};

}  // namespace pharos::acl
