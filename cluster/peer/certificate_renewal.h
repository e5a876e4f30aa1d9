// A client agent's side of auto_encrypt: it gets its certificate from a server, stores it with its
// key in the `cert_file` of its TLS settings, and renews it. Runs in the pool.
#pragma once

#include <cstddef>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "base/storage/data_file.h"
#include "base/threads/work_queue.h"
#include "base/times.h"
#include "cluster/peer/peer_channel.h"
#include "cluster/peer/peer_tls.h"

namespace pharos::cluster {

// The certificate chain and its key, as PEM.
DataFile IssuedCertificateFile(const std::string& data_dir);

class CertificateRenewal {
 public:
  struct Options {
    PeerTls tls;
    DataFile file;  // The `cert_file` of `tls`.
    std::string node;
    std::vector<std::string> dns_names, ip_addresses;
    bool serves = false;            // HTTPS or gRPC shows the certificate, too.
    std::vector<std::string> join;  // Servers, HOST:PORT, for while gossip tells of none.
    // Both are called in the pool.
    std::function<std::string()> token;
    std::function<bool()> is_connected;  // To a server.
  };

  explicit CertificateRenewal(Options options);
  void Stop();
  ~CertificateRenewal() { Stop(); }

  // What gossip says of the server at IP:PORT. From any thread.
  void OnServer(const std::string& address, bool alive);

 private:
  void TickLater();
  void Tick();
  absl::Status RenewAt(const std::string& address);
  void Take(const std::string& chain);

  const Options options_;
  std::set<std::string> servers_;
  size_t attempts_ = 0;
  // At the last renewal: the stamp of the CA files, and the count of rejected connections. The
  // stamp is empty at first, as the names or the signer may have changed before the start.
  std::string authorities_;
  uint64_t rejections_ = 0;
  MonotonicTime renewed_at_ = MonotonicTime::InfinitePast();
  absl::Duration rejection_pause_;
  absl::Time renew_at_ = absl::InfinitePast(), received_at_ = absl::InfinitePast();
  MonotonicTime retry_at_ = MonotonicTime::InfinitePast();
  MonotonicTime accepted_at_;  // When a server last took the certificate, or gave it.
  absl::Duration backoff_, patience_ = kConnectNear;
  PeerCalls calls_;
  WorkQueue work_;
};

}  // namespace pharos::cluster
