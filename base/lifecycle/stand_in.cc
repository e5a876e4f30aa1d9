#include "base/lifecycle/stand_in.h"

#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <fstream>
#include <latch>
#include <system_error>
#include <utility>

#include "base/lifecycle/timeout_factor.h"
#include "base/log/log.h"
#include "base/threads/published.h"
#include "base/threads/work_queue.h"

namespace pharos {
namespace {

#ifdef PHAROS_TSAN
constexpr bool kMayStartThreadsAfterFork = false;  // ThreadSanitizer ends such a process.
#else
constexpr bool kMayStartThreadsAfterFork = true;
#endif
constexpr absl::Duration kStandInReplyMax = absl::Seconds(1);

// With POLLRDHUP, whether the other side has finished. With POLLIN, or has sent something.
bool HasNews(const Socket& channel, absl::Duration wait, int16_t events = POLLRDHUP) {
  pollfd wanted = {.fd = channel.fd(), .events = events, .revents = 0};
  const timespec timeout = absl::ToTimespec(wait);
  return ppoll(&wanted, 1, &timeout, nullptr) > 0;
}

}  // namespace

bool StandIn::HasRoomFor(size_t threads) {
  std::latch counted(1);
  const auto wait = [](void* latch) -> void* {
    static_cast<std::latch*>(latch)->wait();
    return nullptr;
  };
  std::vector<pthread_t> started;
  pthread_t thread{};
  while (started.size() < threads && pthread_create(&thread, nullptr, wait, &counted) == 0) {
    started.push_back(thread);
  }
  counted.count_down();
  for (const pthread_t each : started) pthread_join(each, nullptr);
  return started.size() == threads;
}

bool StandIn::Start(HandedSockets& sockets, const std::vector<Loop*>& loops,
                    const std::function<void(const StandIn&)>& serve) {
  if (!kMayStartThreadsAfterFork) return false;
  std::array<int, 2> ends{};
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends.data()) != 0) return false;
  Socket successor(ends[0]), own(ends[1]);
  const pid_t parent = getpid();
  const pid_t child = ForkWithRcu([&loops] {
    for (Loop* const loop : loops) loop->Suspend();
  });
  if (child == 0) {
    // Otherwise it would keep the ports from an agent that is started after a crash.
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent) _exit(0);
    successor = Socket();
    sockets = {};
    for (Loop* const loop : loops) loop->AfterFork();
    serve(StandIn(std::move(own)));
    _exit(0);
  }
  if (child < 0) {
    const std::string reason = std::generic_category().message(errno);
    PHAROS_LOG(kWarn, "agent", "Cannot fork, so DNS queries wait for the restart: %s", reason);
    for (Loop* const loop : loops) loop->Resume();
    return false;
  }
  own = Socket();
  // Leaves the core to the child until it serves.
  HasNews(successor, kStandInReplyMax * TimeoutFactor(), POLLIN);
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
  // The message stays for the next program, in case this one fails.
  if (!channel || recv(channel->fd(), &serving, 1, MSG_DONTWAIT | MSG_PEEK) != 1)
    return std::nullopt;
  return Predecessor(*std::move(channel));
}

void ReapInheritedChildren() {
  std::ifstream children("/proc/thread-self/children");
  for (pid_t child = 0; children >> child;) {
    RunInPool([child] { waitpid(child, nullptr, 0); });
  }
}

bool Predecessor::is_serving() const { return !HasNews(channel_, absl::ZeroDuration()); }

void Predecessor::Dismiss() const {
  shutdown(channel_.fd(), SHUT_WR);
  HasNews(channel_, kStandInReplyMax * TimeoutFactor());
}

}  // namespace pharos
