#include "base/stand_in.h"

#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <fstream>
#include <thread>
#include <utility>

#include "base/published.h"

namespace pharos {
namespace {

#ifdef PHAROS_TSAN
constexpr bool kMayStartThreadsAfterFork = false;  // ThreadSanitizer ends such a process.
#else
constexpr bool kMayStartThreadsAfterFork = true;
#endif
constexpr absl::Duration kStandInReplyMax = absl::Seconds(1);

// Whether there is something to read, or the other side has finished.
bool HasNews(const Socket& channel, absl::Duration wait) {
  pollfd wanted = {.fd = channel.fd(), .events = POLLIN, .revents = 0};
  return poll(&wanted, 1, static_cast<int>(absl::ToInt64Milliseconds(wait))) > 0;
}

}  // namespace

bool StandIn::Start(HandedSockets& sockets, const std::function<void(const StandIn&)>& serve) {
  if (!kMayStartThreadsAfterFork) return false;
  std::array<int, 2> ends{};
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends.data()) != 0) return false;
  Socket successor(ends[0]), own(ends[1]);
  const pid_t parent = getpid(), child = fork();
  if (child == 0) {
    // Otherwise it would keep the ports from an agent that is started after a crash.
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent) _exit(0);
    successor = Socket();
    sockets = {};
    StopReclaimingAfterFork();
    serve(StandIn(std::move(own)));
    _exit(0);
  }
  if (child < 0) return false;
  own = Socket();
  // Leaves the core to the child until it serves.
  HasNews(successor, kStandInReplyMax);
  sockets.Add(successor.fd());
  return true;
}

void StandIn::WaitForSuccessor(absl::Duration limit) const {
  send(channel_.fd(), "S", 1, MSG_NOSIGNAL);
  HasNews(channel_, limit);
}

void StandIn::Retire() const { shutdown(channel_.fd(), SHUT_WR); }

std::optional<Predecessor> Predecessor::Find(HandedSockets& sockets) {
  std::optional<Socket> channel = sockets.TakeChannel();
  char serving = 0;
  if (!channel || recv(channel->fd(), &serving, 1, MSG_DONTWAIT) != 1) return std::nullopt;
  return Predecessor(*std::move(channel));
}

void ReapInheritedChildren() {
  std::ifstream children("/proc/thread-self/children");
  for (pid_t child = 0; children >> child;) {
    std::thread([child] {
      pthread_setname_np(pthread_self(), "reap-child");
      waitpid(child, nullptr, 0);
    }).detach();
  }
}

bool Predecessor::is_serving() const { return !HasNews(channel_, absl::ZeroDuration()); }

void Predecessor::Dismiss() const {
  shutdown(channel_.fd(), SHUT_WR);
  HasNews(channel_, kStandInReplyMax);
}

}  // namespace pharos
