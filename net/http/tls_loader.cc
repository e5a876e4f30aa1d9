#include "net/http/tls_loader.h"

#include <utility>

#include "base/lifecycle/timeout_factor.h"
#include "base/threads/work_queue.h"

namespace pharos::net {
namespace {

constexpr absl::Duration kRereadWaitMax = absl::Milliseconds(500);

}  // namespace

TlsLoader::TlsLoader(Loop& loop, const TlsSettings& files)
    : client_(files),
      next_(files),
      timer_(loop.uv()),
      mailbox_(std::make_shared<LoopMailbox>(loop)) {}

void TlsLoader::SetFiles(const TlsSettings& files) {
  next_ = TlsClient(files);
  if (is_reading_) Read();  // The former files may hang forever.
}

Subscription TlsLoader::Load(Done done) {
  waiters_[++last_waiter_] = std::move(done);
  if (!is_reading_) Read();
  if (is_overdue_) {
    LoopMailbox::Post(mailbox_, [this] {
      if (is_overdue_) Answer(absl::OkStatus());
    });
  }
  return Subscription([this, number = last_waiter_] { waiters_.erase(number); });
}

void TlsLoader::Read() {
  is_reading_ = true;
  is_overdue_ = false;
  if (is_loaded_) {
    timer_.Once(kRereadWaitMax * TimeoutFactor(), [this] {
      is_overdue_ = true;
      Answer(absl::OkStatus());
    });
  }
  RunInPool([this, mailbox = mailbox_, client = next_, number = ++last_read_]() mutable {
    client.ForgetChangedFiles();
    const absl::Status status = client.Prepare();
    LoopMailbox::Post(mailbox, [this, client = std::move(client), status, number] {
      if (number != last_read_) return;
      timer_.Cancel();
      is_reading_ = is_overdue_ = false;
      if (status.ok()) {
        client_ = next_ = client;
        is_loaded_ = true;
      }
      Answer(status);
    });
  });
}

void TlsLoader::Answer(const absl::Status& status) {
  // A waiter may end others, and add new ones.
  const uint64_t last = last_waiter_;
  while (!waiters_.empty() && waiters_.begin()->first <= last) {
    waiters_.extract(waiters_.begin()).mapped()(status);
  }
}

}  // namespace pharos::net
