#include "base/log/repeated_lines.h"

#include "absl/strings/str_format.h"

namespace pharos {

std::vector<RepeatedLines::Line> RepeatedLines::Take(const Line& line, bool is_trouble,
                                                     MonotonicTime now) {
  std::vector<Line> lines;
  const auto tell = [&](const Known& known) {
    if (known.held_back == 0) return;
    lines.push_back(known.line);
    absl::StrAppendFormat(&lines.back().message, " (%d more time%s in %d s)", known.held_back,
                          known.held_back == 1 ? "" : "s",
                          absl::ToInt64Seconds(now - known.written));
  };
  bool told = false;  // The line is counted, or what is told says it.
  std::erase_if(known_, [&](Known& known) {
    const bool over = now - known.written >= kEvery;
    if (is_trouble && known.line == line) {
      ++known.held_back;
      told = !over || known.held_back > 1;
      if (!over) return false;
      if (!told) return true;
      tell(known);
      known.written = now;
      known.held_back = 0;
      return false;
    }
    const bool is_news = !is_trouble && known.line.component == line.component;
    if (!over && !is_news) return false;
    tell(known);
    return true;
  });
  if (told) return lines;
  if (is_trouble && known_.size() >= kLinesMax) {
    tell(known_.front());
    known_.pop_front();
  }
  lines.push_back(line);
  if (is_trouble) known_.push_back({.line = line, .written = now});
  return lines;
}

}  // namespace pharos
