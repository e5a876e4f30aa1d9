#include "cli/client/command.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "base/text/nearest_word.h"
#include "base/text/text.h"

namespace pharos::agent {
namespace {

std::string Usage(std::span<const Command> commands) {
  return "Usage: pharos [--version] [--help] <command> [<args>]\n\nAvailable commands are:\n" +
         ListCommands(commands);
}

}  // namespace

std::string ListCommands(std::span<const Command> commands) {
  std::string text;
  size_t width = 0;
  for (const Command& command : commands) width = std::max(width, command.name.size());
  for (const Command& command : commands) {
    absl::StrAppendFormat(&text, "    %-*s    %s\n", static_cast<int>(width), command.name,
                          command.synopsis);
  }
  return text;
}

std::string UnknownCommandMessage(std::string_view parent, std::string_view word,
                                  std::span<const Command> commands) {
  if (word.empty()) return "";
  if (word.starts_with('-')) {
    return absl::StrFormat(
        "\"%s\" is an option; expected a command after \"%s\", followed by its options\n\n", word,
        parent);
  }
  const std::string lower = absl::AsciiStrToLower(std::string(word));
  std::vector<std::string_view> names, completions;
  for (const Command& command : commands) {
    names.push_back(command.name);
    if (command.name.starts_with(lower)) completions.push_back(command.name);
  }
  std::string_view nearest = completions.size() == 1 ? completions[0] : NearestWord(lower, names);
  if (parent == "pharos" && IsOneOf(lower, {"start", "run", "serve", "server"})) nearest = "agent";
  const std::string hint =
      nearest.empty() ? "" : absl::StrFormat("; did you mean \"%s %s\"?", parent, nearest);
  return absl::StrFormat("Unknown command \"%s %s\"%s\n\n", parent, word, hint);
}

int RunCommandLine(std::span<const Command> commands, Arguments arguments, const Streams& streams) {
  std::string_view name = arguments.empty() ? std::string_view() : arguments[0];
  if (name == "help") {
    // Only the command's name is passed on: -h has no effect after an operand.
    std::vector<std::string_view> asked = {"-h"};
    if (arguments.size() > 1) asked.insert(asked.begin(), arguments[1]);
    return RunCommandLine(commands, asked, streams);
  }
  if (IsOneOf(name, {"-h", "-help", "--help"})) {
    streams.out << Usage(commands);
    return kExitOk;
  }
  if (IsOneOf(name, {"-v", "-version", "--version"})) name = "version";
  for (const Command& command : commands) {
    if (command.name == name) return command.run(arguments.subspan(1), streams);
  }
  streams.err << UnknownCommandMessage("pharos", name, commands) << Usage(commands);
  return kExitUnknownCommand;
}

std::optional<int> ReadCommandFlags(std::string_view usage, std::span<const Flag> flags,
                                    Arguments arguments, const Streams& streams,
                                    ParsedFlags& parsed, Operands operands) {
  absl::StatusOr<ParsedFlags> result = ParseFlags(flags, arguments, operands);
  if (result.ok() && !result->help) {
    parsed = *std::move(result);
    return std::nullopt;
  }
  if (!result.ok()) {
    streams.err << result.status().message() << "\n"
                << usage.substr(0, usage.find("\n\n")) << "\nAdd -h to list the options.\n";
    return kExitError;
  }
  streams.out << usage << "\n";
  if (!flags.empty()) streams.out << "\nOptions:\n\n" << FlagsHelp(flags);
  return kExitOk;
}

}  // namespace pharos::agent
