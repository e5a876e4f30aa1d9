#include "net/grpc/handshake_queue.h"

#include <poll.h>
#include <sys/epoll.h>

#include <utility>

namespace pharos::net {
namespace {

// Without a free descriptor the result is invalid, and the handshake gets only its minimum time.
Socket WatchInput(const Socket& client) {
  Socket epoll(epoll_create1(EPOLL_CLOEXEC));
  epoll_event input{.events = EPOLLIN, .data = {}};
  epoll_ctl(epoll.fd(), EPOLL_CTL_ADD, client.fd(), &input);
  return epoll;
}

bool HasUnreadInput(const Socket& epoll) {
  epoll_event input{};
  return epoll_wait(epoll.fd(), &input, 1, 0) > 0;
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
    return age_ms >= kRunMaxMs || (age_ms >= kRunMinMs && !HasUnreadInput(each.epoll));
  });
  while (!waiting_.empty() && running_.size() < kRunningMax) {
    Waiting newest = std::move(waiting_.back());
    waiting_.pop_back();
    if (HasHungUp(newest.client)) continue;
    running_.push_back({WatchInput(newest.client), now_ms});
    newest.start(std::move(newest.client));
  }
  while (!waiting_.empty() && HasHungUp(waiting_.front().client)) waiting_.pop_front();
}

}  // namespace pharos::net
