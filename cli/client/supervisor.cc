#include "cli/client/supervisor.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#include <array>
#include <cerrno>
#include <cstdint>
#include <cstring>
#include <map>
#include <set>
#include <string_view>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/boot_time.h"
#include "base/machine/proc_file.h"
#include "base/text/text.h"
#include "cli/client/child_command.h"
#include "cli/client/processes.h"

namespace pharos::agent {
namespace {

// Between the two processes, which are the same program.
struct Message {
  enum Kind : uint8_t { kClosed, kStart, kDeadline, kSignal, kLeave, kEnded, kFailed };
  Kind kind = kClosed;
  int64_t number = 0;
  std::array<char, 512> text{};
};

void SendMessage(int socket, Message::Kind kind, int64_t number = 0, std::string_view text = "") {
  Message message{.kind = kind, .number = number};
  text.copy(message.text.data(), message.text.size() - 1);
  send(socket, &message, sizeof message, MSG_NOSIGNAL | MSG_DONTWAIT);
}

std::optional<Message> ReceiveMessage(int socket, absl::Duration timeout) {
  pollfd waiting{.fd = socket, .events = POLLIN, .revents = 0};
  if (poll(&waiting, 1, static_cast<int>(absl::ToInt64Milliseconds(timeout))) != 1) {
    return std::nullopt;
  }
  Message message;
  ssize_t received = recv(socket, &message, sizeof message, 0);
  // Reported first if the other side has closed with unread messages.
  if (received < 0 && errno == ECONNRESET) received = recv(socket, &message, sizeof message, 0);
  return received == sizeof message ? message : Message();
}

// The descendants of this process, except for orphans that have a session of their own.
class Descendants {
 public:
  // Includes the session of `child`, unless that is 0.
  explicit Descendants(pid_t child) : child_(child) {
    if (child > 0) sessions_.insert(getsid(child));
  }

  // Returns how many there are.
  int Signal(int signal) {
    std::multimap<pid_t, Process> children = ListByParent();
    int count = 0;
    for (std::vector<pid_t> parents = {getpid()}; !parents.empty();) {
      const auto next = children.extract(parents.back());
      if (next.empty()) {
        parents.pop_back();
      } else if (const auto [process, session] = next.mapped();
                 parents.size() > 1 || sessions_.contains(session)) {
        // As that of `su -c`. Its processes still count when our signal has made them orphans.
        sessions_.insert(session);
        parents.push_back(process);
        if (kill(process, signal) == 0 || errno == EPERM) ++count;
      }
    }
    return count;
  }

  // Waits also for those that cannot be signaled, like a program that has changed its user. The
  // child is stopped even if /proc does not show it.
  void Stop() {
    const auto signal_all = [this](int signal) {
      const int count = Signal(signal);
      if (count == 0 && child_ > 0 && kill(-child_, signal) != 0) kill(child_, signal);
      return count > 0 || child_ > 0;
    };
    const absl::Duration deadline = SinceBoot() + kStopGrace;
    signal_all(SIGTERM);
    signal_all(SIGCONT);
    GrowingPauses pauses;
    do {
      absl::SleepFor(pauses.Next());
      for (pid_t ended = 0; (ended = waitpid(-1, nullptr, WNOHANG)) > 0;) {
        if (ended == child_) child_ = 0;
      }
    } while (signal_all(SinceBoot() < deadline ? 0 : SIGKILL));
  }

 private:
  struct Process {
    pid_t id = 0, session = 0;
  };

  static std::multimap<pid_t, Process> ListByParent() {
    std::multimap<pid_t, Process> all;
    for (const std::string& name : ListProcesses()) {
      const std::optional<ProcessStat> stat = ReadProcessStat(name);
      if (pid_t id = 0; stat && !stat->is_zombie && ParseInteger(name, id))
        all.emplace(stat->parent, Process{id, stat->session});
    }
    return all;
  }

  pid_t child_;  // 0 once it has ended.
  std::set<pid_t> sessions_ = {getsid(0)};
};

// Makes the kernel send SIGKILL to `target` (a process, or a negated group) when this process
// dies: closing either end of a pipe signals the owner of the other end.
class KillOnDeath {
 public:
  explicit KillOnDeath(pid_t target) {
    if (pipe2(ends_.data(), O_CLOEXEC) != 0) return;
    for (const int end : ends_) {
      fcntl(end, F_SETOWN, target);
      fcntl(end, F_SETSIG, SIGKILL);
      fcntl(end, F_SETFL, O_ASYNC);
    }
  }
  ~KillOnDeath() {
    for (const int end : ends_) fcntl(end, F_SETFL, 0);
  }
  KillOnDeath(const KillOnDeath&) = delete;
  KillOnDeath& operator=(const KillOnDeath&) = delete;

 private:
  std::array<int, 2> ends_ = {-1, -1};
};

class SupervisorProcess {
 public:
  explicit SupervisorProcess(int socket) : socket_(socket) {}

  void Run(const std::vector<std::string>& command, bool passes_stdin) {
    sigset_t all, before;
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, &before);
    // Neither a signal to the caller's job nor `killall pharos` should reach this process.
    const pid_t group = HasControllingTerminal() ? getpgrp() : 0;
    setpgid(0, 0);
    prctl(PR_SET_NAME, "lock-supervisor");
    prctl(PR_SET_CHILD_SUBREAPER, 1);

    const std::optional<Message> start = ReceiveMessage(socket_, absl::Milliseconds(-1));
    if (!start || start->kind != Message::kStart) return;
    deadline_ = absl::Nanoseconds(start->number);
    const std::vector<std::string> variables = absl::StrSplit(start->text.data(), '\n');
    for (const std::string& variable : variables) {
      const size_t equals = variable.find('=');
      setenv(variable.substr(0, equals).c_str(), variable.substr(equals + 1).c_str(), 1);
    }
    const absl::StatusOr<pid_t> child =
        StartChildCommand(command, passes_stdin ? STDIN_FILENO : -1, before, group);
    if (!child.ok()) {
      return SendMessage(socket_, Message::kFailed, 0, std::string(child.status().message()));
    }
    child_ = *child;
    // In case both of our processes are killed at once. A group that our parent does not lead is
    // that of a script, which must be spared.
    const KillOnDeath last_resort(group == 0 ? -child_ : group == getppid() ? -group : child_);
    if (Watch()) Descendants(child_).Stop();
  }

 private:
  // Returns whether the command must be stopped.
  bool Watch() {
    for (GrowingPauses pauses;;) {
      int status = 0;
      for (pid_t ended = 0; (ended = waitpid(-1, &status, WNOHANG)) > 0;) {
        if (ended != child_) continue;
        child_ = 0;
        SendMessage(socket_, Message::kEnded, status);
      }
      const std::optional<Message> message = ReceiveMessage(socket_, pauses.Next());
      if (!message) {
        if (child_ == 0 || SinceBoot() < deadline_) continue;
        SendMessage(socket_, Message::kDeadline);
        return true;
      }
      if (message->kind == Message::kDeadline) {
        deadline_ = absl::Nanoseconds(message->number);
      } else if (message->kind == Message::kSignal) {
        Descendants(child_).Signal(static_cast<int>(message->number));
      } else {
        return message->kind != Message::kLeave;
      }
    }
  }

  const int socket_;
  pid_t child_ = 0;  // 0 once it has ended.
  absl::Duration deadline_;
};

}  // namespace

bool HasControllingTerminal() {
  return Socket(open("/dev/tty", O_RDONLY | O_CLOEXEC | O_NONBLOCK)).fd() >= 0;
}

absl::StatusOr<std::unique_ptr<Supervisor>> Supervisor::Make(
    const std::vector<std::string>& command, bool passes_stdin) {
  const auto failed = [] {
    return absl::UnavailableError(
        absl::StrFormat("cannot start a process: %s", std::strerror(errno)));
  };
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) return failed();
  Socket ours(ends[0]);
  const Socket theirs(ends[1]);
  const pid_t process = fork();
  if (process < 0) return failed();
  if (process > 0) return std::make_unique<Supervisor>(process, std::move(ours));
  ours = Socket();
  SupervisorProcess(theirs.fd()).Run(command, passes_stdin);
  _exit(0);
}

Supervisor::~Supervisor() {
  socket_ = Socket();
  int status = 0;
  waitpid(process_, &status, 0);
  // If the supervisor was killed, its orphans are ours.
  if (WIFSIGNALED(status)) Descendants(0).Stop();
}

void Supervisor::Start(const std::vector<std::string>& variables, absl::Duration deadline) const {
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  SendMessage(socket_.fd(), Message::kStart, absl::ToInt64Nanoseconds(deadline),
              absl::StrJoin(variables, "\n"));
}

void Supervisor::SetDeadline(absl::Duration deadline) const {
  SendMessage(socket_.fd(), Message::kDeadline, absl::ToInt64Nanoseconds(deadline));
}

void Supervisor::Signal(int signal) const { SendMessage(socket_.fd(), Message::kSignal, signal); }

void Supervisor::Leave() const { SendMessage(socket_.fd(), Message::kLeave); }

std::optional<absl::StatusOr<int>> Supervisor::TakeResult() const {
  const std::optional<Message> message = ReceiveMessage(socket_.fd(), absl::ZeroDuration());
  if (!message) return std::nullopt;
  if (message->kind == Message::kEnded) return static_cast<int>(message->number);
  if (message->kind == Message::kDeadline) {
    return absl::DeadlineExceededError("its deadline has passed");
  }
  return absl::UnavailableError(message->kind == Message::kFailed
                                    ? message->text.data()
                                    : "the process that supervises the command has died");
}

}  // namespace pharos::agent
