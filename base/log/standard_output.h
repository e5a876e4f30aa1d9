// The agent's standard output. A reader that stops reading does not hold up who writes, and the
// log's lines can be held back while something else is printed. A terminal gets the text escaped
// (base/text/terminal_text.h). Any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <future>
#include <string_view>
#include <thread>

#include "absl/time/time.h"

namespace pharos {

// Writes whole lines at once if the reader takes them. Otherwise they wait in memory, or are
// dropped when 4 MiB wait already.
void WriteToStandardOutput(std::string_view lines);
// The same for one line of the log, with its end, unless lines are held.
void WriteLogLineToStandardOutput(std::string_view line);
// Before the process ends or is replaced: gives the reader a second to take what waits.
void FlushStandardOutput();
uint64_t DroppedOutputLines();

// While it lives, lines are stored; then they are written in order. They are also written after
// `limit`, or when there are kBytesMax of them, so that a start that hangs still shows its log. One
// at a time.
class HeldLogLines {
 public:
  static constexpr size_t kBytesMax = size_t{1} << 20;

  explicit HeldLogLines(absl::Duration limit);
  ~HeldLogLines();
  HeldLogLines(const HeldLogLines&) = delete;
  HeldLogLines& operator=(const HeldLogLines&) = delete;

 private:
  std::promise<void> ended_;
  std::thread timer_;
};

}  // namespace pharos
