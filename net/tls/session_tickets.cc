#include "net/tls/session_tickets.h"

#include <openssl/core_names.h>
#include <openssl/evp.h>

#include <algorithm>
#include <string>
#include <string_view>

#include "base/check.h"
#include "base/random.h"

namespace pharos {
namespace {

constexpr size_t kTicketIvBytes = 16;

int TicketKeysIndex() {
  static const int kIndex =
      CRYPTO_get_ex_new_index(CRYPTO_EX_INDEX_SSL_CTX, 0, nullptr, nullptr, nullptr,
                              // NOLINTNEXTLINE(google-runtime-int): OpenSSL's signature.
                              [](void*, void* keys, CRYPTO_EX_DATA*, int, long, void*) {
                                delete static_cast<TicketKeys*>(keys);
                              });
  return kIndex;
}

// See SSL_CTX_set_tlsext_ticket_key_evp_cb(3).
int SelectTicketKey(SSL* ssl, unsigned char* name, unsigned char* iv, EVP_CIPHER_CTX* cipher,
                    EVP_MAC_CTX* mac, int encrypts) {
  constexpr int kError = -1, kUnknown = 0, kUse = 1, kUseAndRenew = 2;
  auto& keys =
      *static_cast<TicketKeys*>(SSL_CTX_get_ex_data(SSL_get_SSL_CTX(ssl), TicketKeysIndex()));
  const MonotonicTime now = MonotonicTime::Now();
  std::optional<TicketKey> key =
      encrypts != 0 ? keys.Current(now) : keys.Find({name, sizeof(TicketKey::name)}, now);
  if (!key) return kUnknown;
  if (encrypts != 0) {
    std::ranges::copy(key->name, name);
    SecureRandom({iv, kTicketIvBytes});
  }
  std::string digest = "SHA256";
  const std::array parameters = {
      OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, digest.data(), 0),
      OSSL_PARAM_construct_octet_string(OSSL_MAC_PARAM_KEY, key->mac_key.data(),
                                        key->mac_key.size()),
      OSSL_PARAM_construct_end()};
  if (EVP_MAC_CTX_set_params(mac, parameters.data()) != 1 ||
      EVP_CipherInit_ex(cipher, EVP_aes_256_cbc(), nullptr, key->cipher_key.data(), iv, encrypts) !=
          1) {
    return kError;
  }
  // Clients of TLS 1.3 use each ticket once, so they need a new one every time.
  return encrypts != 0 ? kUse : kUseAndRenew;
}

// A resumed handshake verifies no certificate, and renewed tickets could go on without end.
SSL_TICKET_RETURN JudgeTicket(SSL*, SSL_SESSION* session, const unsigned char*, size_t,
                              SSL_TICKET_STATUS status, void*) {
  if (status != SSL_TICKET_SUCCESS && status != SSL_TICKET_SUCCESS_RENEW) {
    return SSL_TICKET_RETURN_IGNORE_RENEW;
  }
  const X509* const peer = SSL_SESSION_get0_peer(session);
  const bool expired = peer != nullptr && X509_cmp_current_time(X509_get0_notAfter(peer)) <= 0;
  return expired ? SSL_TICKET_RETURN_IGNORE_RENEW : SSL_TICKET_RETURN_USE_RENEW;
}

}  // namespace

TicketKey TicketKeys::Current(MonotonicTime now) {
  const MutexLock lock(mutex_);
  if (now - current_.created >= kTicketKeyRotation) {
    previous_ = current_;
    SecureRandom(current_.name);
    SecureRandom(current_.cipher_key);
    SecureRandom(current_.mac_key);
    current_.created = now;
  }
  return current_;
}

std::optional<TicketKey> TicketKeys::Find(Octets name, MonotonicTime now) const {
  const MutexLock lock(mutex_);
  for (const TicketKey* key : {&current_, &previous_}) {
    if (now - key->created < 2 * kTicketKeyRotation && std::ranges::equal(key->name, name)) {
      return *key;
    }
  }
  return std::nullopt;
}

void UseSessionTickets(SSL_CTX* context) {
  CHECK(SSL_CTX_set_ex_data(context, TicketKeysIndex(), new TicketKeys) == 1);
  SSL_CTX_clear_options(context, SSL_OP_NO_TICKET);
  SSL_CTX_set_num_tickets(context, 1);
  SSL_CTX_set_max_early_data(context, 0);
  SSL_CTX_set_timeout(context, absl::ToInt64Seconds(kTicketKeyRotation));
  SSL_CTX_set_tlsext_ticket_key_evp_cb(context, SelectTicketKey);
  SSL_CTX_set_session_ticket_cb(context, nullptr, JudgeTicket, nullptr);
  // Without one, OpenSSL ends every resumed handshake of a server that verifies clients.
  const Octets id = AsOctets("pharos");
  SSL_CTX_set_session_id_context(context, id.data(), static_cast<unsigned>(id.size()));
}

}  // namespace pharos
