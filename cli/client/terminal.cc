#include "cli/client/terminal.h"

#include <unistd.h>

#include <iostream>

#include "base/text/terminal_text.h"

namespace pharos::agent {

std::streamsize TerminalBuffer::xsputn(const char* bytes, std::streamsize count) {
  const MutexLock lock(mutex_);
  unfinished_.append(bytes, static_cast<size_t>(count));
  const size_t finished = unfinished_.size() - UnfinishedCharacterBytes(unfinished_);
  const std::string escaped = EscapeLines({unfinished_.data(), finished});
  unfinished_.erase(0, finished);
  const auto size = static_cast<std::streamsize>(escaped.size());
  return verbatim_.rdbuf()->sputn(escaped.data(), size) == size ? count : 0;
}

TerminalBuffer::int_type TerminalBuffer::overflow(int_type byte) {
  if (byte == traits_type::eof()) return traits_type::not_eof(byte);
  const char c = traits_type::to_char_type(byte);
  return xsputn(&c, 1) == 1 ? byte : traits_type::eof();
}

int TerminalBuffer::sync() { return verbatim_.rdbuf()->pubsync(); }

void EscapeOutputOnTerminals() {
  // The buffers are never freed, as the streams are used until the process ends.
  if (isatty(STDOUT_FILENO) != 0) std::cout.rdbuf(new TerminalBuffer(std::cout.rdbuf()));
  if (isatty(STDERR_FILENO) != 0) std::cerr.rdbuf(new TerminalBuffer(std::cerr.rdbuf()));
}

bool IsTerminal(const std::ostream& out) {
  return dynamic_cast<const TerminalBuffer*>(out.rdbuf()) != nullptr;
}

std::ostream& Verbatim(std::ostream& out) {
  auto* const terminal = dynamic_cast<TerminalBuffer*>(out.rdbuf());
  return terminal == nullptr ? out : terminal->verbatim();
}

std::string WithinLine(const std::ostream& out, std::string_view text) {
  return IsTerminal(out) ? EscapeLine(text) : std::string(text);
}

}  // namespace pharos::agent
