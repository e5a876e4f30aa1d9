#include "agent/checks/command.h"

#include <unistd.h>

#include <array>
#include <utility>

namespace pharos::agent {
namespace {

// A child that prints without end gets its turn like every other.
constexpr int kReadsPerTurn = 16;

}  // namespace

CheckCommand::CheckCommand(uv_loop_t* loop, Children& children, size_t octets_max)
    : loop_(loop), children_(children), output_(octets_max) {}

CheckCommand::~CheckCommand() {
  if (child_.run != nullptr) children_.Kill(TakeChild());
}

absl::Status CheckCommand::Start(const std::vector<std::string>& args, Ended ended,
                                 ChildInput input) {
  absl::StatusOr<Child> child = children_.Start(args, std::move(input));
  if (!child.ok()) return child.status();
  child_ = *child;
  ended_ = std::move(ended);
  int error = output_poll_.Open(
      this, [&](uv_poll_t* poll) { return uv_poll_init(loop_, poll, child_.output_fd); });
  if (error == 0) {
    error = end_poll_.Open(
        this, [&](uv_poll_t* poll) { return uv_poll_init(loop_, poll, child_.run->ended_fd()); });
  }
  if (error != 0) {
    children_.Kill(TakeChild());
    return absl::UnavailableError(uv_strerror(error));
  }
  uv_poll_start(output_poll_.get(), UV_READABLE, [](uv_poll_t* poll, int, int) {
    static_cast<CheckCommand*>(poll->data)->ReadOutput();
  });
  uv_poll_start(end_poll_.get(), UV_READABLE, [](uv_poll_t* poll, int, int) {
    static_cast<CheckCommand*>(poll->data)->TakeEnd();
  });
  return absl::OkStatus();
}

void CheckCommand::ReadOutput() {
  std::array<char, 16384> buffer;
  for (int i = 0; i < kReadsPerTurn; ++i) {
    const ssize_t got = read(child_.output_fd, buffer.data(), buffer.size());
    if (got > 0) {
      output_.Add({buffer.data(), static_cast<size_t>(got)});
      continue;
    }
    // At the end there is nothing more to poll for.
    if (got == 0) uv_poll_stop(output_poll_.get());
    return;
  }
}

void CheckCommand::TakeEnd() {
  ReadOutput();  // What it wrote just before.
  const std::optional<absl::StatusOr<int>> code = child_.run->Reap();
  if (!code) {  // A tracer such as strace has yet to release it.
    uv_poll_stop(end_poll_.get());
    return reap_timer_.Once(absl::Milliseconds(50), [this] { TakeEnd(); });
  }
  children_.Leave(TakeChild());
  const Ended ended = std::move(ended_);
  ended(*code);
}

Child CheckCommand::TakeChild() {
  output_poll_.Close();
  end_poll_.Close();
  return std::exchange(child_, Child());
}

}  // namespace pharos::agent
