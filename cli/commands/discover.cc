// `pharos discover`: the addresses that an entry of retry_join stands for, as go-discover's own
// program prints them.

#include "net/discover/discover.h"
#include "absl/strings/str_join.h"
#include "cli/client/command.h"
#include "cli/client/terminal.h"

namespace pharos::agent {
namespace {

// A shell has taken the quotes off `label_selector="app=consul"`.
std::string WithQuotesBack(const std::string& word) {
  const size_t value = word.find('=') + 1;
  const bool needs = value > 0 && word.find('=', value) != std::string::npos &&
                     word.find_first_of("\" ") == std::string::npos && !net::IsDiscovery(word);
  return needs ? word.substr(0, value) + '"' + word.substr(value) + '"' : word;
}

}  // namespace

int RunDiscover(Arguments arguments, const Streams& streams) {
  ParsedFlags parsed;
  const auto done = ReadCommandFlags(
      "Usage: pharos discover KEY=VALUE...\n\n"
      "  Prints the addresses that a cloud auto-join entry in retry_join resolves to.\n"
      "  Example: pharos discover provider=aws tag_key=role tag_value=consul",
      {}, arguments, streams, parsed, Operands::kAnywhere);
  if (done) return *done;
  for (std::string& word : parsed.arguments) word = WithQuotesBack(word);
  const std::string text = absl::StrJoin(parsed.arguments, " ");
  if (!net::IsDiscovery(text)) {
    streams.err << "\"" << text
                << "\" is not an auto-join entry; expected provider=... or exec=...\n";
    return kExitError;
  }
  const auto found = net::Discover(text, [] { return true; });
  if (!found.ok()) {
    streams.err << std::string(found.status().message()) << "\n";
    return kExitError;
  }
  for (const std::string& address : *found) PrintLine(streams.out, address);
  return kExitOk;
}

}  // namespace pharos::agent
