#include "cli/client/api_command.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <iostream>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "base/text/text.h"

namespace pharos::agent {
namespace {

constexpr size_t kColumns = 80;

int RunSubcommand(std::string_view name, const std::vector<Command>& commands, Arguments arguments,
                  const Streams& streams) {
  const std::string_view wanted = arguments.empty() ? std::string_view() : arguments[0];
  for (const Command& command : commands) {
    if (command.name == wanted) return command.run(arguments.subspan(1), streams);
  }
  const bool help = IsOneOf(wanted, {"-h", "-help", "--help"});
  std::ostream& target = help ? streams.out : streams.err;
  if (!help) target << UnknownCommandMessage(absl::StrFormat("pharos %s", name), wanted, commands);
  target << "Usage: pharos " << name << " <subcommand> [options] [args]\n\nSubcommands:\n"
         << ListCommands(commands);
  return help ? kExitOk : kExitUnknownCommand;
}

}  // namespace

int RunApiCommand(std::string_view usage, std::vector<Flag> flags, std::string_view failed,
                  Arguments arguments, const Streams& streams, const ApiBody& body,
                  Operands operands) {
  const std::vector<Flag> all = WithApiFlags(std::move(flags));
  ParsedFlags parsed;
  if (const auto done = ReadCommandFlags(usage, all, arguments, streams, parsed, operands)) {
    return *done;
  }
  const char* const colon = failed.empty() ? "" : failed.ends_with('!') ? " " : ": ";
  absl::StatusOr<ApiOptions> options = ReadApiOptions(parsed, ReadProcessEnvironment);
  if (!options.ok()) {
    streams.err << failed << colon << std::string(options.status().message()) << "\n";
    return kExitError;
  }
  const absl::StatusOr<int> status = body(ApiClient(*std::move(options)), parsed, streams.out);
  if (status.ok()) return *status;
  streams.err << failed << colon << std::string(status.status().message()) << "\n";
  return kExitError;
}

Runner ApiCommand(std::string usage, std::vector<Flag> flags, std::string failed, ApiBody body,
                  Operands operands) {
  return [usage = std::move(usage), flags = std::move(flags), failed = std::move(failed),
          body = std::move(body), operands](Arguments arguments, const Streams& streams) {
    return RunApiCommand(usage, flags, failed, arguments, streams, body, operands);
  };
}

absl::StatusOr<bool> WantsJson(const ParsedFlags& parsed) {
  const std::string format(parsed.Last(kFormatFlag.name, "pretty"));
  if (format == "json") return true;
  if (format == "pretty") return false;
  return BadFlag("format", format, "pretty or json");
}

namespace {

std::string AlignColumns(const std::vector<std::vector<std::string>>& rows) {
  std::vector<size_t> widths;
  for (const auto& row : rows) {
    widths.resize(std::max(widths.size(), row.size()));
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], row[i].size());
  }
  std::string text;
  for (const auto& row : rows) {
    for (size_t i = 0; i < row.size(); ++i) {
      const bool last = i + 1 == row.size();
      absl::StrAppendFormat(&text, "%-*s%s", last ? 0 : static_cast<int>(widths[i]), row[i],
                            last ? "\n" : "  ");
    }
  }
  return text;
}

std::string WrapLastColumn(const std::vector<std::vector<std::string>>& rows) {
  std::vector<std::vector<std::string>> lines;
  size_t indent = 0;
  for (size_t column = 0;; ++column) {
    size_t width = 0;
    for (const auto& row : rows) {
      if (column + 1 < row.size()) width = std::max(width, row[column].size() + 2);
    }
    if (width == 0) break;
    indent += width;
  }
  const size_t room = kColumns - std::min(indent, kColumns / 2);
  for (const auto& row : rows) {
    lines.push_back(row);
    std::string& line = lines.back().back();
    const std::string text = std::exchange(line, "");
    for (const std::string& word : std::vector<std::string>(absl::StrSplit(text, ' '))) {
      if (!lines.back().back().empty() && lines.back().back().size() + 1 + word.size() > room) {
        lines.emplace_back(row.size());
      } else if (!lines.back().back().empty()) {
        lines.back().back() += ' ';
      }
      lines.back().back() += word;
    }
  }
  return AlignColumns(lines);
}

std::string TableText(TextTable table, const std::ostream& out) {
  for (auto& row : table.rows) {
    for (std::string& cell : row) cell = WithinLine(out, cell);
  }
  return table.ends_in_prose ? WrapLastColumn(table.rows) : AlignColumns(table.rows);
}

}  // namespace

std::ostream& operator<<(std::ostream& out, const TextTable& table) {
  return out << TableText(table, out);
}

TextTable FormatTable(std::vector<std::vector<std::string>> rows) {
  return {std::move(rows), false};
}
TextTable FormatProse(std::vector<std::vector<std::string>> rows) {
  return {std::move(rows), true};
}

void PrintTable(const std::vector<std::vector<std::string>>& rows, std::ostream& out) {
  const std::string table = TableText(FormatTable(rows), out);
  winsize terminal{};
  const bool at_terminal = &out == &std::cout && ioctl(STDOUT_FILENO, TIOCGWINSZ, &terminal) == 0;
  const size_t columns = terminal.ws_col == 0 ? kColumns : terminal.ws_col;
  size_t width = 0;
  for (const absl::string_view line : absl::StrSplit(table, '\n')) {
    width = std::max(width, line.size());
  }
  if (!at_terminal || width <= columns || rows.size() < 2) {
    out << table;
    return;
  }
  for (size_t row = 1; row < rows.size(); ++row) {
    std::vector<std::vector<std::string>> block;
    for (size_t i = 0; i < std::min(rows[0].size(), rows[row].size()); ++i) {
      // A list may be broken behind its commas.
      block.push_back(
          {rows[0][i] + ":", absl::StrReplaceAll(rows[row][i], {{", ", ", "}, {",", ", "}})});
    }
    out << (row > 1 ? "\n" : "") << FormatProse(block);
  }
}

Runner Subcommands(std::string name, std::vector<Command> commands) {
  return std::bind_front(RunSubcommand, std::move(name), std::move(commands));
}

}  // namespace pharos::agent
