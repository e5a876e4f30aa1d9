// Calls a function when a socket is readable, or in every turn of the loop while it is busy.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <utility>

#include "base/threads/poll_readable.h"
#include "base/threads/uv_handle.h"

namespace pharos::dns {

// While a socket is in the epoll set, each packet that is sent or received takes its wait queue's
// lock, from different cores. A busy socket is therefore taken out of the set.
class ReadPoll {
 public:
  ReadPoll(uv_loop_t* loop, int fd, std::function<void()> read)
      : loop_(loop), read_(std::move(read)) {
    poll_.Init(this, uv_poll_init, loop, fd);
    idle_.Init(this, uv_idle_init, loop);
    SetBusy(false);
  }

  bool is_busy() const { return is_busy_; }
  uint64_t now_ms() const { return uv_now(loop_); }

  // The owner must end this once the socket is empty, as the loop does not sleep meanwhile.
  void SetBusy(bool busy) {
    if (!poll_ || std::exchange(is_busy_, busy) == busy) return;
    if (busy) {
      uv_poll_stop(poll_.get());
      uv_idle_start(idle_.get(),
                    [](uv_idle_t* idle) { static_cast<ReadPoll*>(idle->data)->read_(); });
      return;
    }
    uv_idle_stop(idle_.get());
    PollReadable<ReadPoll, &ReadPoll::Read>(poll_.get());
  }

  // There are no more calls afterwards. It must come before the socket is closed.
  void Close() {
    poll_.Close();
    idle_.Close();
  }

 private:
  void Read() { read_(); }

  uv_loop_t* const loop_;
  const std::function<void()> read_;
  UvHandle<uv_poll_t> poll_;
  UvHandle<uv_idle_t> idle_;
  bool is_busy_ = true;
};

}  // namespace pharos::dns
