#include "net/tls/tls_server.h"

#include <openssl/buffer.h>
#include <openssl/err.h>

#include <array>

#include "absl/strings/str_format.h"
#include "base/check.h"

namespace pharos {
namespace {

constexpr size_t kRecordOctetsMax = size_t{16} * 1024;  // RFC 8446 section 5.1.

}  // namespace

TlsStream::TlsStream(const TlsContext& context) : context_(context), ssl_(SSL_new(context.get())) {
  CHECK(ssl_ != nullptr);
  SSL_set_bio(ssl_.get(), BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
  SSL_set_accept_state(ssl_.get());
}

bool TlsStream::Receive(std::string_view octets, std::string& plain) {
  ERR_clear_error();
  BIO_write(SSL_get_rbio(ssl_.get()), octets.data(), static_cast<int>(octets.size()));
  std::array<char, kRecordOctetsMax> record;
  while (true) {
    const int got = SSL_read(ssl_.get(), record.data(), record.size());
    if (got > 0) {
      plain.append(record.data(), static_cast<size_t>(got));
      // A read that finds nothing costs about as much as a short record.
      if (SSL_has_pending(ssl_.get()) == 0 && BIO_ctrl_pending(SSL_get_rbio(ssl_.get())) == 0) {
        return true;
      }
      continue;
    }
    const int error = SSL_get_error(ssl_.get(), got);
    ERR_clear_error();
    return error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE;
  }
}

void TlsStream::Send(std::string_view plain) {
  if (plain.empty()) return;
  if (SSL_write(ssl_.get(), plain.data(), static_cast<int>(plain.size())) <= 0) ERR_clear_error();
}

void TlsStream::Shutdown() {
  if (handshake_done()) SSL_shutdown(ssl_.get());
  ERR_clear_error();
}

std::string TlsStream::ClientProblem() const {
  if (SSL_get_verify_mode(ssl_.get()) == SSL_VERIFY_NONE) return {};
  if (SSL_get0_peer_certificate(ssl_.get()) == nullptr) {
    return "bad certificate: the client sent none";
  }
  const long result = SSL_get_verify_result(ssl_.get());
  if (result == X509_V_OK) return {};
  return absl::StrFormat("bad certificate: %s", X509_verify_cert_error_string(result));
}

std::string TlsStream::TakeOutput() {
  std::string output;
  TakeOutput(output);
  return output;
}

void TlsStream::TakeOutput(std::string& output) {
  BIO* out = SSL_get_wbio(ssl_.get());
  output.resize(BIO_ctrl_pending(out));
  if (!output.empty()) BIO_read(out, output.data(), static_cast<int>(output.size()));
}

// A memory BIO keeps the largest size that it has had.
void TlsStream::ReleaseBuffers() {
  const auto is_oversized = [](BIO* bio) {
    BUF_MEM* buffer = nullptr;
    BIO_get_mem_ptr(bio, &buffer);
    return buffer->length == 0 && buffer->max > kRecordOctetsMax / 2;
  };
  if (is_oversized(SSL_get_rbio(ssl_.get()))) SSL_set0_rbio(ssl_.get(), BIO_new(BIO_s_mem()));
  if (is_oversized(SSL_get_wbio(ssl_.get()))) SSL_set0_wbio(ssl_.get(), BIO_new(BIO_s_mem()));
}

std::string_view TlsStream::protocol() const {
  const unsigned char* name = nullptr;
  unsigned bytes = 0;
  SSL_get0_alpn_selected(ssl_.get(), &name, &bytes);
  return {reinterpret_cast<const char*>(name), bytes};
}

}  // namespace pharos
