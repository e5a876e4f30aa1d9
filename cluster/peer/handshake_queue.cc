#include "cluster/peer/handshake_queue.h"

#include <poll.h>
#include <sys/ioctl.h>

#include <utility>

namespace pharos::cluster {
namespace {

bool HasUnreadInput(int fd) {
  int bytes = 0;
  return ioctl(fd, FIONREAD, &bytes) == 0 && bytes > 0;
}

bool HasHungUp(const Socket& client) {
  pollfd state{.fd = client.fd(), .events = POLLRDHUP, .revents = 0};
  return poll(&state, 1, 0) > 0;
}

}  // namespace

void HandshakeQueue::Add(Socket client, Start start) {
  waiting_.push_back({std::move(client), std::move(start)});
}

void HandshakeQueue::Advance(uint64_t now_ms) {
  std::erase_if(running_, [now_ms](const Running& each) {
    const uint64_t age_ms = now_ms - each.since_ms;
    return age_ms >= kRunMaxMs || (age_ms >= kRunMinMs && !HasUnreadInput(each.fd));
  });
  while (!waiting_.empty() && running_.size() < kRunningMax) {
    Waiting newest = std::move(waiting_.back());
    waiting_.pop_back();
    if (HasHungUp(newest.client)) continue;
    running_.push_back({newest.client.fd(), now_ms});
    newest.start(std::move(newest.client));
  }
  while (!waiting_.empty() && HasHungUp(waiting_.front().client)) waiting_.pop_front();
}

}  // namespace pharos::cluster
