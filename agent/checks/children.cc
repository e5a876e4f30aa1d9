#include "agent/checks/children.h"

#include <fcntl.h>
#include <sys/epoll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "base/check.h"
#include "base/log/log.h"
#include "base/sockets/socket.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kKillInterval = absl::Milliseconds(100);
// A killed child that takes longer to end is stuck in the kernel.
constexpr absl::Duration kKillTakes = absl::Seconds(1);
constexpr int kStuckRunsMax = 4;  // Of one command. Each occupies a thread.
constexpr size_t kLeftOutputsMax = 64;

absl::Status ErrnoStatus(std::string_view what, int error) {
  return absl::UnavailableError(absl::StrFormat("%s: %s", what, std::strerror(error)));
}

}  // namespace

Children::Children(uv_loop_t* loop) : loop_(loop), timer_(loop), starter_(loop) {}

Children::~Children() {
  CHECK(running_ == 0);
  while (!left_.empty()) Drop(left_.front());
  while (!ending_.empty() && MonotonicTime::Now() - ending_.back().at < kKillTakes) {
    absl::SleepFor(absl::Milliseconds(1));
    KillRemaining();
  }
  KillRemaining();
  if (ending_.empty()) return;
  PHAROS_LOG(kWarn, "agent.checks",
             "a child process did not exit after being killed; abandoning it");
}

absl::StatusOr<Child> Children::Start(const std::vector<std::string>& args, ChildInput input) {
  const auto stuck = std::ranges::count_if(ending_, [&args](const Killed& each) {
    return each.run->args() == args && !each.run->has_started() &&
           MonotonicTime::Now() - each.at > kKillTakes;
  });
  if (stuck >= kStuckRunsMax) {
    return absl::UnavailableError(absl::StrFormat(
        "cannot run \"%s\": %d earlier runs could be neither started nor killed; its "
        "file system may be hanging",
        args[0], stuck));
  }
  Socket ended(epoll_create1(EPOLL_CLOEXEC));
  if (ended.fd() < 0) return ErrnoStatus("cannot monitor a child process", errno);
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return ErrnoStatus("cannot create a pipe", errno);
  fcntl(ends[0], F_SETFL, O_NONBLOCK);
  const auto run =
      std::make_shared<ChildRun>(args, std::move(input), Socket(ends[1]), std::move(ended));
  starter_.Start(run);
  ++running_;
  return Child{.run = run, .output_fd = ends[0]};
}

void Children::Kill(const Child& child) {
  --running_;
  close(child.output_fd);
  child.run->Kill();
  if (ending_.empty()) timer_.Once(kKillInterval, [this] { KillRemaining(); });
  ending_.push_back({child.run, MonotonicTime::Now()});
}

void Children::Leave(const Child& child) {
  --running_;
  if (left_.size() == kLeftOutputsMax) Drop(left_.front());
  LeftOutput& output = left_.emplace_back();
  output.owner = this;
  output.fd = child.output_fd;
  const int error = output.poll.Open(
      &output, [&](uv_poll_t* poll) { return uv_poll_init(loop_, poll, output.fd); });
  if (error != 0) return Drop(output);
  uv_poll_start(output.poll.get(), UV_READABLE, [](uv_poll_t* poll, int, int) {
    auto* ready = static_cast<LeftOutput*>(poll->data);
    std::array<char, 16384> dropped;
    const ssize_t count = read(ready->fd, dropped.data(), dropped.size());
    if (count == 0 || (count < 0 && errno != EAGAIN)) ready->owner->Drop(*ready);
  });
}

void Children::Drop(LeftOutput& output) {
  output.poll.Close();
  close(output.fd);
  left_.remove_if([&output](const LeftOutput& other) { return &other == &output; });
}

void Children::KillRemaining() {
  std::erase_if(ending_, [](const Killed& each) { return each.run->Reap().has_value(); });
  for (const Killed& each : ending_) each.run->Kill();
  if (!ending_.empty()) timer_.Once(kKillInterval, [this] { KillRemaining(); });
}

}  // namespace pharos::agent
