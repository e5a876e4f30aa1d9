#include "agent/checks/child_run.h"

#include <signal.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/machine/child_process.h"

namespace pharos::agent {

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

ChildRun::ChildRun(std::vector<std::string> args, ChildInput input, Socket output, Socket ended)
    : args_(std::move(args)),
      ended_(std::move(ended)),
      input_(std::move(input)),
      output_(std::move(output)) {}

bool ChildRun::has_started() const {
  const MutexLock lock(mutex_);
  return pid_ > 0;
}

std::optional<absl::StatusOr<int>> ChildRun::Reap() {
  const MutexLock lock(mutex_);
  if (result_ || pid_ == 0) return result_;
  int status = 0;
  const pid_t reaped = waitpid(pid_, &status, WNOHANG);
  if (reaped != 0) result_ = reaped == pid_ && WIFEXITED(status) ? WEXITSTATUS(status) : -1;
  return result_;
}

absl::Duration ChildRun::QueuedFor() const {
  const MutexLock lock(mutex_);
  return taken_.value_or(MonotonicTime::Now()) - created_;
}

void ChildRun::Kill() {
  const MutexLock lock(mutex_);
  is_killed_ = true;
  if (result_) return;  // Its ID may be another process's by now.
  if (pid_ > 0) {
    kill(-pid_, SIGKILL);
  } else if (thread_ > 0) {
    KillChildOfThread(thread_, siblings_);
  }
}

pid_t ChildRun::Start(std::vector<pid_t> siblings, const std::function<bool()>& may_retry) {
  pid_t pid = 0;
  int error = SpawnUnlessKilled(std::move(siblings), pid);
  if (error == EAGAIN && may_retry()) {
    const MutexLock lock(mutex_);
    thread_ = 0;
    taken_.reset();
    return -1;
  }
  std::exchange(input_, {});  // A handler's input can be large.
  if (error == 0) {
    MutexLock lock(mutex_);
    // By its number: glibc 2.36 declares pidfd_open for C alone.
    const int pid_fd = static_cast<int>(syscall(SYS_pidfd_open, pid, 0));
    error = pid_fd < 0 ? errno : EndWhenReady(pid_fd);
    pid_fd_ = Socket(pid_fd);
    if (error != 0 || is_killed_) kill(-pid, SIGKILL);
    if (error == 0) {
      output_ = Socket();
      return pid_ = pid;
    }
    lock.Unlock();
    waitpid(pid, nullptr, 0);
  }
  Fail(error);
  return 0;
}

void ChildRun::Fail(int error) {
  const MutexLock lock(mutex_);
  result_ = absl::UnavailableError(
      absl::StrFormat("cannot run \"%s\": %s", args_[0], std::strerror(error)));
  EndWhenReady(output_.fd());  // It is writable. There may be no room for another descriptor.
}

int ChildRun::SpawnUnlessKilled(std::vector<pid_t> siblings, pid_t& pid) {
  const Socket input_file(input_.text.empty() ? -1 : MakeInputFile(input_.text));
  if (!input_.text.empty() && input_file.fd() < 0) return errno;
  {
    const MutexLock lock(mutex_);
    if (is_killed_) return ECANCELED;
    thread_ = gettid();
    taken_ = MonotonicTime::Now();
    siblings_ = std::move(siblings);
  }
  return Spawn(args_,
               {.variables = input_.environment,
                .input = input_file.fd(),
                .output = output_.fd(),
                .errors = output_.fd(),
                .new_session = true},
               pid);
}

int ChildRun::EndWhenReady(int fd) const {
  epoll_event event{.events = EPOLLIN | EPOLLOUT, .data = {}};
  return epoll_ctl(ended_.fd(), EPOLL_CTL_ADD, fd, &event) == 0 ? 0 : errno;
}

}  // namespace pharos::agent
