#include "net/tls/rejections.h"

#include <utility>

#include "base/mutex.h"

namespace pharos {
namespace {

// gRPC creates, uses and frees a connection on different threads.
struct ShownCertificate {
  Mutex mutex;
  RejectionCount rejections;
  bool is_sent = false, is_accepted = false;
};

void OnTlsMessage(int is_written, int, int content_type, const void* message, size_t bytes, SSL*,
                  void* argument) {
  ShownCertificate& shown = *static_cast<ShownCertificate*>(argument);
  const MutexLock lock(shown.mutex);
  if (bytes == 0 || shown.is_accepted) return;
  const uint8_t type = *static_cast<const uint8_t*>(message);
  if (is_written != 0) {
    shown.is_sent =
        shown.is_sent || (content_type == SSL3_RT_HANDSHAKE && type == SSL3_MT_CERTIFICATE);
    return;
  }
  const bool accepts_by_tls12 = content_type == SSL3_RT_HANDSHAKE && type == SSL3_MT_FINISHED;
  const bool accepts_by_tls13 =
      content_type == SSL3_RT_INNER_CONTENT_TYPE && type == SSL3_RT_APPLICATION_DATA;
  shown.is_accepted = shown.is_sent && (accepts_by_tls12 || accepts_by_tls13);
}

// NOLINTNEXTLINE(google-runtime-int): OpenSSL's signature.
void OnConnectionFreed(void*, void* data, CRYPTO_EX_DATA*, int, long, void*) {
  const std::unique_ptr<ShownCertificate> shown(static_cast<ShownCertificate*>(data));
  if (shown == nullptr) return;
  const MutexLock lock(shown->mutex);
  if (shown->is_sent && !shown->is_accepted) ++*shown->rejections;
}

}  // namespace

void CountRejection(SSL* connection, RejectionCount count) {
  static const int kIndex =
      CRYPTO_get_ex_new_index(CRYPTO_EX_INDEX_SSL, 0, nullptr, nullptr, nullptr, OnConnectionFreed);
  auto* const shown = new ShownCertificate;
  const MutexLock lock(shown->mutex);
  shown->rejections = std::move(count);
  SSL_set_ex_data(connection, kIndex, shown);
  SSL_set_msg_callback(connection, OnTlsMessage);
  SSL_ctrl(connection, SSL_CTRL_SET_MSG_CALLBACK_ARG, 0, shown);
}

}  // namespace pharos
