#include "agent/checks/children.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <optional>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "base/check.h"
#include "base/child_process.h"
#include "base/detached_thread.h"
#include "base/log.h"
#include "base/mutex.h"
#include "base/socket.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kKillInterval = absl::Milliseconds(100);
// A killed child that takes longer to end is stuck in the kernel.
constexpr absl::Duration kKillTakes = absl::Seconds(1);
constexpr int kStuckRunsMax = 4;  // Of one command.
constexpr size_t kChildThreadStackBytes = size_t{256} << 10;
constexpr size_t kLeftOutputsMax = 64;

absl::Status ErrnoStatus(std::string_view what, int error) {
  return absl::UnavailableError(absl::StrFormat("%s: %s", what, std::strerror(error)));
}

absl::Status CannotRun(const std::vector<std::string>& args, int error) {
  return ErrnoStatus(absl::StrFormat("cannot run \"%s\"", args[0]), error);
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

// Shared by the loop and the thread that starts the child and reaps it. That thread lives as long
// as the child, as its end would kill a program that uses PR_SET_PDEATHSIG.
class ChildRun {
 public:
  ChildRun(std::vector<std::string> args, Socket ended)
      : args_(std::move(args)), ended_(std::move(ended)) {}

  const std::vector<std::string>& args() const { return args_; }
  int ended_fd() const { return ended_.fd(); }
  bool has_started() const {
    const MutexLock lock(mutex_);
    return pid_ > 0;
  }
  // Set once it has ended.
  std::optional<absl::StatusOr<int>> result() const {
    const MutexLock lock(mutex_);
    return result_;
  }

  // The thread's work.
  void Run(ChildInput input, Socket output) {
    pid_t pid = 0;
    const int error = Start(std::move(input), std::move(output), pid);
    siginfo_t info{};
    // WNOWAIT: the ID must stay the child's for as long as Kill may use it.
    while (error == 0 && waitid(P_PID, static_cast<id_t>(pid), &info, WEXITED | WNOWAIT) != 0 &&
           errno == EINTR) {
    }
    const MutexLock lock(mutex_);
    if (error == 0) {
      waitpid(pid, nullptr, WNOHANG);
      result_ = info.si_code == CLD_EXITED ? info.si_status : -1;
    } else {
      result_ = CannotRun(args_, error);
    }
    eventfd_write(ended_.fd(), 1);
  }

  void Kill() {
    const MutexLock lock(mutex_);
    is_killed_ = true;
    if (result_) return;
    if (pid_ > 0) {
      kill(-pid_, SIGKILL);
    } else if (thread_ > 0) {
      KillChildOfThread(thread_);
    }
  }

 private:
  // Returns 0 or an errno.
  int Start(ChildInput input, Socket output, pid_t& pid) {
    const Socket input_file(input.text.empty() ? -1 : MakeInputFile(input.text));
    if (!input.text.empty() && input_file.fd() < 0) return errno;
    {
      const MutexLock lock(mutex_);
      if (is_killed_) return ECANCELED;
      thread_ = gettid();
    }
    const int error = Spawn(args_,
                            {.variables = std::move(input.environment),
                             .input = input_file.fd(),
                             .output = output.fd(),
                             .errors = output.fd(),
                             .new_session = true},
                            pid);
    if (error != 0) return error;
    const MutexLock lock(mutex_);
    pid_ = pid;
    if (is_killed_) kill(-pid, SIGKILL);
    return 0;
  }

  const std::vector<std::string> args_;
  const Socket ended_;  // An eventfd.
  mutable Mutex mutex_;
  pid_t thread_ ABSL_GUARDED_BY(mutex_) = 0;
  pid_t pid_ ABSL_GUARDED_BY(mutex_) = 0;
  bool is_killed_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<absl::StatusOr<int>> result_ ABSL_GUARDED_BY(mutex_);
};

bool Child::HasStarted() const { return run->has_started(); }

absl::StatusOr<int> Child::Result() const { return run->result().value_or(-1); }

Children::Children(uv_loop_t* loop) : loop_(loop), timer_(loop) {}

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
    return each.run->args() == args && MonotonicTime::Now() - each.at > kKillTakes;
  });
  if (stuck >= kStuckRunsMax) {
    return absl::UnavailableError(
        absl::StrFormat("cannot run \"%s\": %d earlier runs did not exit after being killed; a "
                        "file system may be hanging",
                        args[0], stuck));
  }
  Socket ended(eventfd(0, EFD_CLOEXEC));
  if (ended.fd() < 0) return ErrnoStatus("cannot monitor a child process", errno);
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return ErrnoStatus("cannot create a pipe", errno);
  fcntl(ends[0], F_SETFL, O_NONBLOCK);
  const auto run = std::make_shared<ChildRun>(args, std::move(ended));
  // Unlike a thread of the pool, it has this loop's priority and capabilities to pass on.
  auto work = [run, input = std::move(input), output = ends[1]]() mutable {
    run->Run(std::move(input), Socket(output));
  };
  if (!RunDetached("child", kChildThreadStackBytes, std::move(work))) {
    for (const int end : ends) close(end);
    return CannotRun(args, EAGAIN);
  }
  ++running_;
  return Child{.run = run, .ended_fd = run->ended_fd(), .output_fd = ends[0]};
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
  std::erase_if(ending_, [](const Killed& each) { return each.run->result().has_value(); });
  for (const Killed& each : ending_) each.run->Kill();
  if (!ending_.empty()) timer_.Once(kKillInterval, [this] { KillRemaining(); });
}

}  // namespace pharos::agent
