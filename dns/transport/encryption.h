// What the TLS and HTTPS listeners of one DNS thread share. Above all a thread for their
// handshakes: each takes as long as hundreds of queries, which must not wait for it.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/time/time.h"
#include "base/counter.h"
#include "base/sockets/cidr.h"
#include "base/sockets/socket.h"
#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "dns/transport/framing.h"
#include "net/tls/tls_server.h"
#include "net/tls/tls_source.h"

namespace pharos::dns {

struct EncryptionOptions {
  uint16_t tls_port = 0, https_port = 0;              // 0: none.
  std::shared_ptr<TlsSource> certificates = nullptr;  // Shared by all threads.
  bool verify_clients = false;
  absl::Duration handshake_timeout = absl::Seconds(10);
  absl::Duration https_idle_timeout = absl::Minutes(2);
  std::vector<Cidr> trusted_proxies = {};
  // For the protocol that ALPN has selected. HTTP comes after DNS in the order of folders.
  std::function<std::unique_ptr<Framing>(std::string_view protocol, const HttpsPeer&)>
      make_https_framing = nullptr;

  bool enabled() const { return tls_port != 0 || https_port != 0; }
  // What the connections to a port carry.
  Transport StreamTransportAt(uint16_t port) const;
  TlsRole RoleFor(Transport transport) const;
};

// One round of a handshake. Only `abandoned` may be used while the other thread has it.
struct HandshakeStep {
  std::unique_ptr<TlsStream> tls;  // Created in the first round.
  std::string received;
  std::string plain;  // What the client has sent behind its handshake.
  bool open = false;  // As TlsStream::Receive returns.
  std::atomic<bool> abandoned = false;
};

// All calls are on the DNS thread.
class Encryption {
 public:
  static constexpr size_t kQueuedBytesMax = size_t{4} << 20;

  // Starts the thread `name`. `home` is the DNS thread's loop, and is borrowed.
  Encryption(const std::string& name, Loop& home, EncryptionOptions options);
  ~Encryption();
  Encryption(const Encryption&) = delete;
  Encryption& operator=(const Encryption&) = delete;

  Loop& loop() { return thread_; }
  const EncryptionOptions& options() const { return options_; }
  void SetTrustedProxies(const std::vector<Cidr>& proxies) { options_.trusted_proxies = proxies; }

  // Runs the step on the other thread, and then `done` on this one, unless it is abandoned by then.
  // False if too much is waiting already.
  bool Run(const std::shared_ptr<HandshakeStep>& step, Transport transport,
           std::function<void()> done);
  // From any thread.
  uint64_t queued_bytes() const { return queued_bytes_.value(); }

 private:
  EncryptionOptions options_;
  Counter queued_bytes_;
  const std::shared_ptr<LoopMailbox> home_;
  Loop thread_;
};

}  // namespace pharos::dns
