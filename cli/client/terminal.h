// What commands write to a terminal is shown and not obeyed (base/text/terminal_text.h). Pipes and
// files get the bytes as they are, and child processes write to the descriptors themselves.
//
// The stream escapes everything except newlines and tabs, as it cannot tell ours from a user's.
// Print a line that contains a user's text with PrintLine, or in a table (api_command.h).
#pragma once

#include <ostream>
#include <sstream>
#include <streambuf>
#include <string>
#include <string_view>

#include "base/mutex.h"

namespace pharos::agent {

// Escapes what is written to it, and passes it on at once. Any thread.
class TerminalBuffer : public std::streambuf {
 public:
  // `terminal` is borrowed.
  explicit TerminalBuffer(std::streambuf* terminal) : verbatim_(terminal) {}

  std::ostream& verbatim() { return verbatim_; }

 protected:
  std::streamsize xsputn(const char* bytes, std::streamsize count) override;
  int_type overflow(int_type byte) override;
  int sync() override;

 private:
  std::ostream verbatim_;
  Mutex mutex_;
  std::string unfinished_ ABSL_GUARDED_BY(mutex_);  // A character that a later write completes.
};

// Gives std::cout and std::cerr a TerminalBuffer, each if it leads to a terminal. Called once.
void EscapeOutputOnTerminals();

bool IsTerminal(const std::ostream& out);

// `out` without escaping, for JSON and the values of keys. Programs read those through a terminal
// too, as with `docker exec -t`.
std::ostream& Verbatim(std::ostream& out);

// `text` as it is written within a line of `out`: on a terminal, newlines and tabs are escaped too.
std::string WithinLine(const std::ostream& out, std::string_view text);

// Writes `parts` as one line, and ends it.
template <typename... Parts>
void PrintLine(std::ostream& out, const Parts&... parts) {
  std::ostringstream line;
  (line << ... << parts);
  out << WithinLine(out, line.str()) << "\n";
}

}  // namespace pharos::agent
