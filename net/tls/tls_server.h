// TLS of the server's side (RFC 8446, RFC 5246) by OpenSSL, over octets instead of sockets.
#pragma once

#include <openssl/ssl.h>

#include <string>
#include <string_view>

#include "base/owned.h"
#include "net/tls/tls_context.h"

namespace pharos {

// One connection. One thread.
class TlsStream {
 public:
  explicit TlsStream(const TlsContext& context);

  // Takes octets from the client and appends what they say to `plain`. What has to be sent for it
  // is in TakeOutput. False when the connection has failed or the client has ended it; send what
  // there is, and close.
  bool Receive(std::string_view octets, std::string& plain);
  // Encrypts; only after the handshake.
  void Send(std::string_view plain);
  // Says that nothing more will be sent (close_notify).
  void Shutdown();
  // What to send, which is then taken out.
  std::string TakeOutput();
  // The same into a buffer that is used again.
  void TakeOutput(std::string& output);
  // After the handshake, for a connection that may now be idle for long.
  void ReleaseBuffers();

  // After the handshake: why the client's certificate is not good; empty if it is, or if none was
  // asked for. The handshake itself succeeds without one, so that the client can be told in words
  // that it understands; whoever uses the stream refuses its requests.
  std::string ClientProblem() const;

  bool handshake_done() const { return SSL_is_init_finished(ssl_.get()) == 1; }
  bool is_resumed() const { return SSL_session_reused(ssl_.get()) == 1; }
  // What ALPN has selected; empty: nothing.
  std::string_view protocol() const;

 private:
  TlsContext context_;
  OwnedPtr<SSL, SSL_free> ssl_;
};

}  // namespace pharos
