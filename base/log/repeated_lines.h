// Keeps the log readable while something goes wrong again and again: a line that repeats is written
// once a minute, with how often it came. An informing line of the same component in between is
// news, such as that the trouble was over, and what comes after it is written again. Pure; one
// thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "base/times.h"

namespace pharos {

class RepeatedLines {
 public:
  static constexpr absl::Duration kEvery = absl::Minutes(1);
  // Different lines that are remembered; beyond, the oldest is forgotten.
  static constexpr size_t kLinesMax = 256;

  struct Line {
    int level;
    std::string component, message;
    bool operator==(const Line&) const = default;
  };

  // What is to be written now that the line has come: it, unless it repeats, and before it what was
  // held back for long enough. `is_trouble`: it may repeat; else it is news.
  std::vector<Line> Take(const Line& line, bool is_trouble, MonotonicTime now);

 private:
  struct Known {
    Line line;
    MonotonicTime written;
    uint64_t held_back = 0;
  };
  std::deque<Known> known_;  // The oldest first.
};

}  // namespace pharos
