#include "registry/records/check_output.h"

#include <algorithm>
#include <array>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"

namespace pharos::registry {
namespace {

constexpr size_t kCauseOctetsMax = 200;
// In front of the end of an output that was longer (agent/checks/output.h).
constexpr std::string_view kCutNote = "Captured ";
constexpr std::string_view kCutMark = "\n...\n";
// Behind the status of an HTTP check.
constexpr std::string_view kBody = " Output: ";

constexpr std::array<std::string_view, 22> kWordsOfCauses = {
    "error",   "fail",    "fatal",     "panic",  "exception", "caused by", "refused", "denied",
    "cannot",  "can't",   "could not", "unable", "critical",  "warning",   "expired", "timed out",
    "timeout", "no such", "not found", "abort",  "invalid",   "down"};

bool SpeaksOfCause(std::string_view line) {
  const std::string lower = absl::AsciiStrToLower(std::string(line));
  return std::any_of(kWordsOfCauses.begin(), kWordsOfCauses.end(), [&lower](std::string_view word) {
    return lower.find(word) != std::string::npos;
  });
}

// Lines that say where in a program something happened, not what.
bool IsStackFrame(std::string_view line) {
  return line.starts_with("at ") || line.starts_with("... ") || line.starts_with("goroutine ");
}

// Of a program's output.
std::string_view CauseLine(std::string_view output) {
  std::string_view last, cause;
  while (!output.empty()) {
    const size_t end = std::min(output.find('\n'), output.size());
    std::string_view line = output.substr(0, end);
    output.remove_prefix(std::min(end + 1, output.size()));
    while (!line.empty() && absl::ascii_isspace(static_cast<unsigned char>(line.front()))) {
      line.remove_prefix(1);
    }
    while (!line.empty() && absl::ascii_isspace(static_cast<unsigned char>(line.back()))) {
      line.remove_suffix(1);
    }
    if (line.empty() || IsStackFrame(line)) continue;
    last = line;
    if (SpeaksOfCause(line)) cause = line;
  }
  return cause.empty() ? last : cause;
}

std::string Shorten(std::string text) {
  if (text.size() <= kCauseOctetsMax) return text;
  size_t end = kCauseOctetsMax;
  // Octets 10xxxxxx go on a character of UTF-8.
  while (end > 0 && (static_cast<unsigned char>(text[end]) & 0xc0) == 0x80) --end;
  return text.substr(0, end) + "...";
}

}  // namespace

std::string CauseOf(std::string_view output) {
  if (const size_t mark = output.find(kCutMark);
      output.starts_with(kCutNote) && mark != std::string_view::npos) {
    output.remove_prefix(mark + kCutMark.size());
  }
  const std::string_view first = output.substr(0, output.find('\n'));
  if (first.starts_with("HTTP ") && first.find(kBody) != std::string_view::npos) {
    const size_t body = first.find(kBody) + kBody.size();
    return Shorten(std::string(output.substr(0, body)) +
                   std::string(CauseLine(output.substr(body))));
  }
  if (first.starts_with("Timed out (") || first.starts_with("TTL expired")) {
    return Shorten(std::string(first));
  }
  return Shorten(std::string(CauseLine(output)));
}

std::string DescribeFailure(const HealthCheck& check) {
  if (IsMaintenance(check)) {
    const bool of_node = check.id == "_node_maintenance";
    const std::string& reason = check.notes;
    return absl::StrFormat("the %s is in maintenance: %s", of_node ? "node" : "service", reason);
  }
  const std::string& output = check.output;
  const std::string cause = CauseOf(output);
  return absl::StrFormat("check \"%s\" is %s%s%s", check.id,
                         check.status == Health::kWarning ? "warning" : "critical",
                         cause.empty() ? "" : ": ", cause);
}

}  // namespace pharos::registry
