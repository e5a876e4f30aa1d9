#include "agent/checks/children.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>

#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/child_process.h"
#include "base/log.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kChildReapInterval = absl::Milliseconds(20);
constexpr int kLastWaitMs = 1000;
constexpr size_t kLeftOutputsMax = 64;

absl::Status ErrnoStatus(std::string_view what, int error) {
  return absl::UnavailableError(absl::StrFormat("%s: %s", what, std::strerror(error)));
}

// Whether the child had ended; its descriptor is closed then.
bool HasEnded(int pid_fd) {
  siginfo_t info{};
  const bool waits =
      waitid(P_PIDFD, static_cast<id_t>(pid_fd), &info, WEXITED | WNOHANG) == 0 && info.si_pid == 0;
  if (!waits) close(pid_fd);
  return !waits;
}

}  // namespace

int MakeInputFile(const std::string& text) {
  const int fd = memfd_create("input", MFD_CLOEXEC);
  if (fd < 0) return -1;
  for (size_t at = 0; at < text.size();) {
    const ssize_t written = write(fd, text.data() + at, text.size() - at);
    if (written < 0) {
      close(fd);
      return -1;
    }
    at += static_cast<size_t>(written);
  }
  lseek(fd, 0, SEEK_SET);
  return fd;
}

Children::Children(uv_loop_t* loop) : loop_(loop), timer_(loop) {}

Children::~Children() {
  CHECK(running_ == 0);
  while (!left_.empty()) Drop(left_.front());
  for (const int pid_fd : ending_) {
    pollfd ended = {.fd = pid_fd, .events = POLLIN, .revents = 0};
    poll(&ended, 1, kLastWaitMs);
    if (!HasEnded(pid_fd)) {
      PHAROS_LOG(kWarn, "agent.checks",
                 "a child process did not exit after being killed; abandoning it");
      close(pid_fd);
    }
  }
}

absl::StatusOr<Child> Children::Start(const std::vector<std::string>& args,
                                      const ChildInput& input) {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return ErrnoStatus("cannot create a pipe", errno);
  const int input_fd = input.text.empty() ? -1 : MakeInputFile(input.text);
  Child child;
  const int error = Spawn(args,
                          {.variables = input.environment,
                           .input = input_fd,
                           .output = ends[1],
                           .errors = ends[1],
                           .new_session = true},
                          child.pid);
  close(ends[1]);
  if (input_fd >= 0) close(input_fd);
  if (error != 0) {
    close(ends[0]);
    return ErrnoStatus(absl::StrFormat("cannot run \"%s\"", args[0]), error);
  }
  child.output_fd = ends[0];
  fcntl(child.output_fd, F_SETFL, O_NONBLOCK);
  // By its number: glibc 2.36 declares pidfd_open for C alone.
  child.pid_fd = static_cast<int>(syscall(SYS_pidfd_open, child.pid, 0));
  if (child.pid_fd < 0) {
    const int why = errno;
    kill(-child.pid, SIGKILL);
    waitpid(child.pid, nullptr, 0);
    close(child.output_fd);
    return ErrnoStatus("cannot monitor a child process", why);
  }
  ++running_;
  return child;
}

void Children::Kill(Child child) {
  close(child.output_fd);
  // Its number stays its own until it is reaped, so this cannot meet anyone else.
  kill(-child.pid, SIGKILL);
  Reap(child);
}

void Children::Leave(Child child) {
  Reap(child);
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

void Children::Reap(Child child) {
  --running_;
  ending_.push_back(child.pid_fd);
  ReapEnded();
}

void Children::ReapEnded() {
  ending_.erase(std::remove_if(ending_.begin(), ending_.end(), HasEnded), ending_.end());
  if (!ending_.empty()) timer_.Once(kChildReapInterval, [this] { ReapEnded(); });
}

}  // namespace pharos::agent
