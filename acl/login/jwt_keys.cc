#include "acl/login/jwt_keys.h"

#include <cjose/cjose.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/pem.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/json/json_body.h"
#include "base/octets.h"
#include "base/owned.h"
#include "base/text/utf8.h"

namespace pharos::acl {
namespace {

constexpr size_t kKeySetMax = 256;

using PublicKey = OwnedPtr<EVP_PKEY, EVP_PKEY_free>;

// Empty if it is absent or not a string.
std::string JoseField(const nlohmann::json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_string() ? found->get<std::string>() : "";
}

PublicKey ReadPublicKey(const std::string& pem) {
  const auto open = [&pem] {
    return OwnedPtr<BIO, BIO_free>(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())));
  };
  // Without this, OpenSSL would ask the terminal for the password of an encrypted key.
  pem_password_cb* const no_password = [](char*, int, int, void*) { return -1; };
  PublicKey key(PEM_read_bio_PUBKEY(open().get(), nullptr, no_password, nullptr));
  if (key == nullptr) {
    const OwnedPtr<X509, X509_free> certificate(
        PEM_read_bio_X509(open().get(), nullptr, no_password, nullptr));
    if (certificate != nullptr) key.reset(X509_get_pubkey(certificate.get()));
  }
  ERR_clear_error();
  return key;
}

std::string EncodedNumber(const EVP_PKEY* key, const char* name, int bytes_min = 0) {
  BIGNUM* raw = nullptr;
  if (EVP_PKEY_get_bn_param(key, name, &raw) != 1) return {};
  const OwnedPtr<BIGNUM, BN_free> number(raw);
  std::string bytes(static_cast<size_t>(std::max(BN_num_bytes(raw), bytes_min)), '\0');
  BN_bn2binpad(raw, reinterpret_cast<uint8_t*>(bytes.data()), static_cast<int>(bytes.size()));
  return absl::WebSafeBase64Escape(bytes);
}

nlohmann::json AsJwk(const EVP_PKEY* key) {
  if (EVP_PKEY_is_a(key, "RSA") == 1) {
    return {{"kty", "RSA"},
            {"n", EncodedNumber(key, OSSL_PKEY_PARAM_RSA_N)},
            {"e", EncodedNumber(key, OSSL_PKEY_PARAM_RSA_E)}};
  }
  if (EVP_PKEY_is_a(key, "EC") == 1) {
    const int bits = EVP_PKEY_get_bits(key), bytes = (bits + 7) / 8;
    return {{"kty", "EC"},
            {"crv", absl::StrFormat("P-%d", bits)},
            {"x", EncodedNumber(key, OSSL_PKEY_PARAM_EC_PUB_X, bytes)},
            {"y", EncodedNumber(key, OSSL_PKEY_PARAM_EC_PUB_Y, bytes)}};
  }
  std::array<uint8_t, 32> raw{};
  size_t size = raw.size();
  if (EVP_PKEY_is_a(key, "ED25519") != 1 ||
      EVP_PKEY_get_raw_public_key(key, raw.data(), &size) != 1) {
    return nlohmann::json::object();
  }
  return {{"kty", "OKP"},
          {"crv", "Ed25519"},
          {"x", absl::WebSafeBase64Escape(std::string(AsText(raw)))}};
}

}  // namespace

struct JwtKeys::Key {
  // Null for a key that cannot verify signatures. Shared secrets never can.
  static std::shared_ptr<const Key> From(const nlohmann::json& jwk) {
    auto key = std::make_shared<Key>();
    key->id = JoseField(jwk, "kid");
    key->type = JoseField(jwk, "kty");
    std::string raw;
    if (key->type == "RSA" || key->type == "EC") {
      nlohmann::json public_part;
      for (const char* name : {"kty", "n", "e", "crv", "x", "y"}) {
        if (const std::string value = JoseField(jwk, name); !value.empty())
          public_part[name] = value;
      }
      const bool is_whole = key->type == "RSA"
                                ? public_part.contains("n") && public_part.contains("e")
                                : public_part.contains("x") && public_part.contains("y");
      const std::string text = public_part.dump();
      if (is_whole) key->jose.reset(cjose_jwk_import(text.data(), text.size(), nullptr));
    } else if (key->type == "OKP" && JoseField(jwk, "crv") == "Ed25519" &&
               absl::WebSafeBase64Unescape(JoseField(jwk, "x"), &raw)) {
      key->edwards.reset(
          EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, nullptr, AsOctets(raw).data(), raw.size()));
    }
    ERR_clear_error();
    return key->jose != nullptr || key->edwards != nullptr ? key : nullptr;
  }

  bool Signed(const std::string& jwt, const std::string& algorithm) const {
    const char* const needed = algorithm == "EdDSA"          ? "OKP"
                               : algorithm.starts_with("ES") ? "EC"
                                                             : "RSA";
    if (type != needed) return false;
    const bool is_signed = jose != nullptr ? SignedWithJose(jwt) : SignedWithEdwards(jwt);
    ERR_clear_error();
    return is_signed;
  }
  bool SignedWithJose(const std::string& jwt) const {
    const OwnedPtr<cjose_jws_t, cjose_jws_release> jws(
        cjose_jws_import(jwt.data(), jwt.size(), nullptr));
    return jws != nullptr && cjose_jws_verify(jws.get(), jose.get(), nullptr);
  }
  // cjose lacks EdDSA.
  bool SignedWithEdwards(const std::string& jwt) const {
    const size_t dot = jwt.rfind('.');
    std::string signature;
    const OwnedPtr<EVP_MD_CTX, EVP_MD_CTX_free> context(EVP_MD_CTX_new());
    return absl::WebSafeBase64Unescape(jwt.substr(dot + 1), &signature) &&
           EVP_DigestVerifyInit(context.get(), nullptr, nullptr, nullptr, edwards.get()) == 1 &&
           EVP_DigestVerify(context.get(), AsOctets(signature).data(), signature.size(),
                            AsOctets(jwt).data(), dot) == 1;
  }

  std::string id, type;
  OwnedPtr<cjose_jwk_t, cjose_jwk_release> jose;
  PublicKey edwards;
};

absl::StatusOr<JwtKeys> JwtKeys::FromPem(const std::vector<std::string>& keys) {
  JwtKeys set;
  for (const std::string& pem : keys) {
    const PublicKey read = ReadPublicKey(pem);
    std::shared_ptr<const Key> key = read == nullptr ? nullptr : Key::From(AsJwk(read.get()));
    if (key == nullptr) {
      return absl::InvalidArgumentError(
          absl::StrFormat("JWTValidationPubKeys[%d] cannot be read; expected an RSA, ECDSA or "
                          "Ed25519 public key in PEM",
                          set.size()));
    }
    set.keys_.push_back(std::move(key));
  }
  return set;
}

absl::StatusOr<JwtKeys> JwtKeys::FromKeySet(std::string_view json) {
  const absl::StatusOr<nlohmann::json> value = ParseJsonBody(json);
  if (!value.ok() || !value->contains("keys") || !value->at("keys").is_array() ||
      value->at("keys").size() > kKeySetMax) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "the response is not a key set; expected a JSON object with up to %d \"keys\"",
        kKeySetMax));
  }
  JwtKeys set;
  for (const nlohmann::json& jwk : value->at("keys")) {
    if (JoseField(jwk, "use") == "enc") {
      set.has_encryption_keys_ = true;
    } else if (auto key = Key::From(jwk)) {
      set.keys_.push_back(std::move(key));
    }
  }
  return set;
}

absl::StatusOr<std::string> JwtKeys::Verify(const std::string& jwt,
                                            const std::vector<std::string>& algorithms) const {
  const std::vector<std::string> parts = absl::StrSplit(jwt, absl::MaxSplits('.', 3));
  std::string header_text, payload;
  const bool decoded = parts.size() == 3 && absl::WebSafeBase64Unescape(parts[0], &header_text) &&
                       absl::WebSafeBase64Unescape(parts[1], &payload);
  const absl::StatusOr<nlohmann::json> header = ParseJsonBody(header_text);
  if (!decoded || !header.ok()) {
    return absl::InvalidArgumentError(
        "it is not a JWT; expected three base64url parts separated by dots");
  }
  const std::string algorithm = JoseField(*header, "alg"), id = JoseField(*header, "kid");
  if (std::ranges::count(algorithms, algorithm) == 0) {
    return absl::InvalidArgumentError(
        absl::StrFormat("its algorithm is \"%s\"; expected %s (JWTSupportedAlgs, which Consul "
                        "enforces only with OIDCDiscoveryURL)",
                        ToUtf8(algorithm, 64), absl::StrJoin(algorithms, ", ")));
  }
  // RFC 7515 section 4.1.11: no extension is understood.
  if (header->contains("crit"))
    return absl::InvalidArgumentError(
        "it has critical header parameters; expected none (Consul may ignore them)");
  for (const std::shared_ptr<const Key>& key : keys_) {
    if (!id.empty() && !key->id.empty() && key->id != id) continue;
    if (key->Signed(jwt, algorithm)) return payload;
  }
  return absl::NotFoundError(absl::StrFormat(
      "its signature matches none of the auth method's keys%s",
      has_encryption_keys_ ? " (unlike in Consul, keys for encryption are not tried)" : ""));
}

}  // namespace pharos::acl
