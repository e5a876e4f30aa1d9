#include "cli/client/systemd.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "base/machine/program_output.h"

namespace pharos::agent {
namespace {

absl::StatusOr<std::string> OutputOfSystemctl(std::vector<std::string> words) {
  const std::string name = "systemctl " + words[0];
  words.insert(words.begin(), {"systemctl", "--quiet"});
  return RunForOutput({.name = name, .arguments = std::move(words), .variables = {}});
}

}  // namespace

absl::Status RunSystemctl(std::vector<std::string> words) {
  return OutputOfSystemctl(std::move(words)).status();
}

std::string AskSystemctl(std::vector<std::string> words) {
  return OutputOfSystemctl(std::move(words)).value_or("");
}

std::string UnitProperty(const std::string& unit, const char* name) {
  const std::string value = AskSystemctl({"show", "--value", "-p", name, unit});
  return std::string(absl::StripAsciiWhitespace(value));
}

std::string UnitOutput(const std::string& unit, int lines) {
  const std::vector<std::string> words = {"journalctl", "--quiet", "--output=cat", "--unit=" + unit,
                                          absl::StrCat("--lines=", lines)};
  return RunForOutput({.name = words[0], .arguments = words, .variables = {}}).value_or("");
}

}  // namespace pharos::agent
