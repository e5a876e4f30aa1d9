// What commands that ask an agent have in common.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cli/client/api_client.h"
#include "cli/client/command.h"
#include "cli/client/terminal.h"

namespace pharos::agent {

// A member's status in /v1/agent/members.
inline constexpr int kAlive = 1, kLeft = 3;

// Reads the options (`flags` and those of every such command) and runs `body`; an error of it is
// said as `FAILED: REASON` (or `FAILED! REASON`), exit status 1. `body` returns the exit status.
using ApiBody = std::function<absl::StatusOr<int>(const ApiClient& client,
                                                  const ParsedFlags& parsed, std::ostream& out)>;
int RunApiCommand(std::string_view usage, std::vector<Flag> flags, std::string_view failed,
                  Arguments arguments, const Streams& streams, const ApiBody& body,
                  Operands operands = Operands::kNone);

// The same as a row of a table of subcommands.
Runner ApiCommand(std::string usage, std::vector<Flag> flags, std::string failed, ApiBody body,
                  Operands operands = Operands::kNone);

// The option of commands that also print JSON, for programs; whether it asks for that.
// InvalidArgument for another value.
inline constexpr Flag kFormatFlag = {"format", "pretty|json", "Output format. Default: pretty."};
absl::StatusOr<bool> WantsJson(const ParsedFlags& parsed);

// Rows that can be written to a stream. On a terminal, a newline or tab in a cell is escaped.
struct TextTable {
  std::vector<std::vector<std::string>> rows;
  bool ends_in_prose = false;
};
std::ostream& operator<<(std::ostream& out, const TextTable& table);

// Rows as columns, left-aligned and two blanks apart, a line each; the last column is not padded.
TextTable FormatTable(std::vector<std::vector<std::string>> rows);

// The same for rows that end in prose: the last column is broken between words, so that a line has
// 80 columns, and goes on below itself. A longer word stays whole.
TextTable FormatProse(std::vector<std::vector<std::string>> rows);

// Writes a table whose first row is its heading. A terminal that is too narrow for it gets each row
// as a block of `Heading: value` lines; pipes and files always get columns.
void PrintTable(const std::vector<std::vector<std::string>>& rows, std::ostream& out);

// Picks one of the subcommands of `name`; without one, or with an unknown one, prints them.
Runner Subcommands(std::string name, std::vector<Command> commands);

}  // namespace pharos::agent
