// Addresses from a program, as Consul's go-netaddrs has it: it prints them, separated by blanks or
// lines, and ends with 0.

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "base/machine/program_output.h"
#include "net/discover/discover.h"

namespace pharos::net {

absl::StatusOr<std::vector<std::string>> DiscoverByCommand(std::string_view command,
                                                           const StillWanted& wanted) {
  const std::string text(command);
  const absl::StatusOr<std::string> output =
      RunForOutput({.name = text, .arguments = {"/bin/sh", "-c", text}, .variables = {}}, wanted);
  if (!output.ok()) {
    return absl::UnavailableError(absl::StrCat("discover-exec: ", output.status().message()));
  }
  return std::vector<std::string>(absl::StrSplit(absl::StripAsciiWhitespace(*output),
                                                 absl::ByAnyChar(" \t\r\n"), absl::SkipEmpty()));
}

}  // namespace pharos::net
