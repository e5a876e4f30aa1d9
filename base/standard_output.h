// The log's lines on standard output, which can be held back while something else is printed there.
// Any thread.
#pragma once

#include <cstddef>
#include <future>
#include <string_view>
#include <thread>

#include "absl/time/time.h"

namespace pharos {

// Writes and flushes one line, with its end, unless lines are held.
void WriteLogLineToStandardOutput(std::string_view line);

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
