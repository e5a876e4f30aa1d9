// A TlsClient for an event loop: its files are read in the pool. All calls are on the loop's
// thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>

#include "absl/status/status.h"
#include "base/subscription.h"
#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "net/tls/tls_client.h"

namespace pharos::net {

class TlsLoader {
 public:
  using Done = std::function<void(const absl::Status&)>;

  TlsLoader(Loop& loop, const TlsSettings& files);
  ~TlsLoader() { mailbox_->Close(); }
  TlsLoader(const TlsLoader&) = delete;
  TlsLoader& operator=(const TlsLoader&) = delete;

  // The next Load reads these files, even if they have not changed.
  void SetFiles(const TlsSettings& files);
  // Reads the files if they have changed, and calls `done` later, unless the token has ended. While
  // they hang, it succeeds with what was read before, if anything. The token must not outlive this.
  Subscription Load(Done done);
  // For use after a Load has succeeded. It then reads none of the files.
  TlsClient& client() { return client_; }

 private:
  void Read();
  void Answer(const absl::Status& status);

  TlsClient client_;
  TlsClient next_;  // What the next read starts from.
  bool is_loaded_ = false;
  bool is_reading_ = false;
  bool is_overdue_ = false;  // The read is not waited for any more.
  uint64_t last_read_ = 0, last_waiter_ = 0;
  std::map<uint64_t, Done> waiters_;
  LoopTimer timer_;
  const std::shared_ptr<LoopMailbox> mailbox_;
};

}  // namespace pharos::net
