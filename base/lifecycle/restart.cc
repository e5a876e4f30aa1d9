#include "base/lifecycle/restart.h"

#include <fcntl.h>
#include <linux/close_range.h>
#include <signal.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "base/files/file.h"
#include "base/machine/child_process.h"
#include "base/machine/process_arguments.h"

namespace pharos {
namespace {

// The record begins with two null-terminated fields of this size. Other versions read them too.
constexpr size_t kRecordFieldBytes = 4096;
constexpr char kRunningProgram[] = "/proc/self/exe";

struct FatalSignal {
  int number;
  std::string_view failure;
  struct sigaction before = {};
};
std::array<FatalSignal, 7> fatal_signals = {{
    {SIGABRT, "the new program crashed (SIGABRT)"},
    {SIGBUS, "the new program crashed (SIGBUS)"},
    {SIGFPE, "the new program crashed (SIGFPE)"},
    {SIGILL, "the new program crashed (SIGILL)"},
    {SIGSEGV, "the new program crashed (SIGSEGV)"},
    {SIGTRAP, "the new program crashed (SIGTRAP)"},
    {SIGALRM, "the new program did not start within 2 minutes"},
}};
const ProcessRestart* guarded_restart = nullptr;  // Set while those signals are handled.

// Symbolic links are not resolved, since an upgrade may change them.
std::string PathOfStart() {
  // NOLINTNEXTLINE(performance-no-int-to-ptr): getauxval returns addresses as integers.
  const auto* const given = reinterpret_cast<const char*>(getauxval(AT_EXECFN));
  const std::string path = given == nullptr ? kRunningProgram : given;
  std::error_code ignored;
  if (path.starts_with("/proc/") || path.starts_with("/dev/fd/")) {
    return std::filesystem::read_symlink(kRunningProgram, ignored);
  }
  return std::filesystem::absolute(path, ignored);
}

}  // namespace

ProcessRestart::ProcessRestart()
    : installed_program_(PathOfStart()), sockets_(HandedSockets::FromEnvironment()) {
  for (char** each = environ; *each != nullptr; ++each) environment_.emplace_back(*each);
  // Both travel among the sockets, so that an earlier version closes them.
  const auto is_memfd = [](const Socket& file) { return fcntl(file.fd(), F_GET_SEALS) >= 0; };
  const auto is_path = [](const Socket& file) { return (fcntl(file.fd(), F_GETFL) & O_PATH) != 0; };
  record_ = sockets_.TakeIf(is_memfd).value_or(Socket());
  previous_ = sockets_.TakeIf(is_path).value_or(Socket());
  const off_t size = lseek(record_.fd(), 0, SEEK_END);
  if (size < off_t{2 * kRecordFieldBytes}) return;
  std::string record(static_cast<size_t>(size), '\0');
  if (pread(record_.fd(), record.data(), record.size(), 0) != size) return;
  failure_ = &record[0];
  installed_program_ = &record[kRecordFieldBytes];
  state_ = record.substr(2 * kRecordFieldBytes);
  if (!failure_.empty()) {
    // The kernel has named the process after the descriptor.
    prctl(PR_SET_NAME, std::filesystem::path(installed_program_).filename().c_str());
    return;
  }
  PrepareExecute();
  guarded_restart = this;
  struct sigaction action = {};
  action.sa_handler = OnFatalSignal;
  action.sa_flags = SA_NODEFER;  // The next program inherits the signal mask.
  for (FatalSignal& fatal : fatal_signals) sigaction(fatal.number, &action, &fatal.before);
  alarm(static_cast<unsigned>(absl::ToInt64Seconds(kRestartMax)));
}

void ProcessRestart::OnFatalSignal(int signal) {
  // An exec on another thread would end the main thread, and the stand-in with it.
  if (gettid() != getpid()) {
    tgkill(getpid(), getpid(), signal);
    while (true) pause();
  }
  guarded_restart->Execute(std::ranges::find(fatal_signals, signal, &FatalSignal::number)->failure);
  _exit(1);
}

void ProcessRestart::Finish() {
  if (guarded_restart == this) {
    alarm(0);
    for (const FatalSignal& fatal : fatal_signals) sigaction(fatal.number, &fatal.before, nullptr);
    guarded_restart = nullptr;
  }
  sockets_ = {};
  record_ = Socket();
  previous_ = Socket();
  std::string().swap(state_);
  failure_.clear();
}

absl::Status ProcessRestart::Prepare(std::string_view state) {
  previous_ = Socket(open(kRunningProgram, O_PATH | O_CLOEXEC));
  if (previous_.fd() < 0) return FileError("open", kRunningProgram, errno);
  record_ = Socket(memfd_create("restart", MFD_CLOEXEC));
  if (record_.fd() < 0) return FileError("create", "a memfd", errno);
  std::string record = std::string(kRecordFieldBytes, '\0') + installed_program_;
  record.resize(2 * kRecordFieldBytes);
  return WriteAll(record_.fd(), record.append(state), "a memfd");
}

absl::Status ProcessRestart::ExecuteInstalled() {
  PrepareExecute();
  Execute("");
  return FileError("run", installed_program_, errno);
}

void ProcessRestart::RollBack(const absl::Status& why) {
  if (previous_.fd() < 0) return;
  PrepareExecute();
  Execute(why.message().empty() ? why.ToString() : std::string(why.message()));
}

void ProcessRestart::PrepareExecute() {
  alarm(0);
  kept_ = sockets_.descriptors();
  if (previous_.fd() >= 0) kept_.insert(kept_.end(), {record_.fd(), previous_.fd()});
  sockets_variable_ = absl::StrCat(HandedSockets::kVariable, "=", absl::StrJoin(kept_, ","));
  argv_ = PointersTo(ProcessArguments());
  envp_ = PointersTo(environment_);
  envp_.insert(envp_.begin(), sockets_variable_.data());
}

void ProcessRestart::Execute(std::string_view failure) const {
  alarm(0);
  std::array<char, kRecordFieldBytes> field{};
  failure.copy(field.data(), field.size() - 1);
  if (record_.fd() >= 0 && pwrite(record_.fd(), field.data(), field.size(), 0) < 0) return;
  syscall(SYS_close_range, STDERR_FILENO + 1, ~0U, CLOSE_RANGE_CLOEXEC);
  for (const int descriptor : kept_) fcntl(descriptor, F_SETFD, 0);
  if (failure.empty()) {
    execve(installed_program_.c_str(), argv_.data(), envp_.data());
  } else {
    fexecve(previous_.fd(), argv_.data(), envp_.data());
  }
}

}  // namespace pharos
