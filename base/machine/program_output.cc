#include "base/machine/program_output.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/machine/child_process.h"
#include "base/times.h"

namespace pharos {
namespace {

constexpr absl::Duration kTakesAtMost = absl::Seconds(20);
constexpr int kAskWantedMs = 500;
constexpr size_t kOutputBytesMax = size_t{1} << 20;

absl::Status CommandFailed(std::string_view command, std::string_view why) {
  return absl::UnavailableError(absl::StrFormat("%s: %s", command, why));
}

// Reads until the other end is closed. The reason why not; empty: it was.
std::string ReadAll(int pipe, const std::function<bool()>& wanted, std::string& output) {
  const MonotonicTime until = MonotonicTime::Now() + kTakesAtMost;
  while (true) {
    if (wanted != nullptr && !wanted()) return "lookup canceled";
    if (MonotonicTime::Now() > until)
      return absl::StrCat("timed out after ", absl::FormatDuration(kTakesAtMost));
    if (output.size() > kOutputBytesMax) return "output is too large";
    pollfd waiting{.fd = pipe, .events = POLLIN, .revents = 0};
    if (poll(&waiting, 1, kAskWantedMs) <= 0) continue;
    char buffer[4096];
    const ssize_t got = read(pipe, buffer, sizeof(buffer));
    if (got == 0) return "";
    if (got > 0) output.append(buffer, static_cast<size_t>(got));
  }
}

}  // namespace

absl::StatusOr<std::string> RunForOutput(const Program& program,
                                         const std::function<bool()>& wanted) {
  const std::string& command = program.name;
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return CommandFailed(command, std::strerror(errno));
  const absl::Cleanup close_reading = [&] { close(ends[0]); };
  pid_t child = 0;
  const int error =
      Spawn(program.arguments, {.variables = program.variables, .output = ends[1]}, child);
  close(ends[1]);
  if (error != 0) return CommandFailed(command, std::strerror(error));
  std::string output;
  const std::string why = ReadAll(ends[0], wanted, output);
  // Its group: what it started may still run.
  if (!why.empty()) kill(-child, SIGKILL);
  int status = 0;
  while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  if (!why.empty()) return CommandFailed(command, why);
  if (WIFSIGNALED(status)) {
    return CommandFailed(command, absl::StrFormat("terminated by signal %d", WTERMSIG(status)));
  }
  if (WEXITSTATUS(status) != 0) {
    return absl::AbortedError(
        absl::StrFormat("%s: exited with status %d", command, WEXITSTATUS(status)));
  }
  return output;
}

}  // namespace pharos
