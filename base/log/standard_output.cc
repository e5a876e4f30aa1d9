#include "base/log/standard_output.h"

#include <pthread.h>
#include <unistd.h>

#include <string>
#include <utility>

#include "base/log/queued_output.h"
#include "base/mutex.h"
#include "base/text/terminal_text.h"

namespace pharos {
namespace {

struct OutputGate {
  QueuedOutput output{STDOUT_FILENO, size_t{4} << 20};
  const bool is_terminal = isatty(STDOUT_FILENO) != 0;
  Mutex mutex;
  bool holding ABSL_GUARDED_BY(mutex) = false;
  std::string lines ABSL_GUARDED_BY(mutex);

  void Write(std::string_view text) {
    output.Write(is_terminal ? EscapeLines(text) : std::string(text));
  }

  void Release() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    holding = false;
    Write(std::exchange(lines, {}));
  }
};

OutputGate& TheOutputGate() {
  static OutputGate* const gate = new OutputGate;  // Outlives all threads.
  return *gate;
}

}  // namespace

void WriteToStandardOutput(std::string_view lines) { TheOutputGate().Write(lines); }
void FlushStandardOutput() { TheOutputGate().output.Flush(absl::Seconds(1)); }
uint64_t DroppedOutputLines() { return TheOutputGate().output.dropped_lines(); }

void WriteLogLineToStandardOutput(std::string_view line) {
  OutputGate& gate = TheOutputGate();
  const MutexLock lock(gate.mutex);
  gate.lines += line;
  if (!gate.holding || gate.lines.size() >= HeldLogLines::kBytesMax) gate.Release();
}

HeldLogLines::HeldLogLines(absl::Duration limit) {
  OutputGate& gate = TheOutputGate();
  const MutexLock lock(gate.mutex);
  gate.holding = true;
  timer_ = std::thread([ended = ended_.get_future(), limit, &gate] {
    pthread_setname_np(pthread_self(), "log-hold");
    ended.wait_for(absl::ToChronoMilliseconds(limit));
    const MutexLock releasing(gate.mutex);
    gate.Release();
  });
}

HeldLogLines::~HeldLogLines() {
  ended_.set_value();
  timer_.join();
}

}  // namespace pharos
