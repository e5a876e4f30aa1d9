#include "cli/completion.h"

#include <algorithm>
#include <sstream>

#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

namespace pharos::agent {
namespace {

struct Words {
  std::vector<std::string> subcommands, options;
};

// Reads what the help lists: `    NAME    SYNOPSIS`, and `  -NAME=<value>` with or without a value.
Words ReadHelp(const std::string& help) {
  Words words;
  for (absl::string_view line : absl::StrSplit(help, '\n')) {
    if (absl::ConsumePrefix(&line, "    ") && !absl::StartsWith(line, " ")) {
      words.subcommands.emplace_back(line.substr(0, line.find(' ')));
    } else if (absl::ConsumePrefix(&line, "  -")) {
      words.options.emplace_back("-" + std::string(line.substr(0, line.find('='))));
    }
  }
  return words;
}

Words WordsBehind(std::span<const Command> commands, std::vector<std::string_view> chain) {
  std::ostringstream out, err;
  chain.push_back("-help");
  RunCommandLine(commands, chain, {.out = out, .err = err});
  return ReadHelp(out.str());
}

}  // namespace

std::vector<std::string> Complete(std::span<const Command> commands, std::string_view line) {
  std::vector<std::string> given = absl::StrSplit(std::string(line), absl::ByAnyChar(" \t"));
  const std::string last = given.back();
  given.pop_back();
  if (given.empty()) return {};
  std::vector<std::string_view> chain;
  Words words = WordsBehind(commands, chain);
  for (const std::string& word : std::span(given).subspan(1)) {
    const auto& names = words.subcommands;
    if (std::find(names.begin(), names.end(), word) == names.end()) continue;
    chain.push_back(word);
    words = WordsBehind(commands, chain);
  }
  // Options may have two dashes, too.
  const bool two = last.starts_with("--");
  std::vector<std::string> found;
  for (const std::string& word : last.starts_with('-') ? words.options : words.subcommands) {
    if (std::string whole = (two ? "-" : "") + word; whole.starts_with(last)) {
      found.push_back(std::move(whole));
    }
  }
  return found;
}

}  // namespace pharos::agent
