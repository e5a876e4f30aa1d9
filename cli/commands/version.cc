#include <unistd.h>

#include <string>
#include <vector>

#include "absl/strings/str_format.h"
#include "base/machine/child_process.h"
#include "base/machine/process_arguments.h"
#include "base/version.h"
#include "cli/client/command.h"
#include "cli/client/moved_node.h"

namespace pharos::agent {
namespace {

// Versions of the gossip protocol between agents.
constexpr int kProtocolDefault = 2;
constexpr int kProtocolMin = 2;
constexpr int kProtocolMax = 3;

constexpr Flag kVersionFlags[] = {{"format", "pretty|json", "Output format. Default: pretty."}};

std::string Pretty() {
  return absl::StrFormat(
      "Pharos v%s\nProtocol %d spoken by default, understands %d to %d (agent will automatically "
      "use protocol >%d when speaking to compatible agents)\n",
      kVersion, kProtocolDefault, kProtocolMin, kProtocolMax, kProtocolDefault);
}

std::string Json() {
  return absl::StrFormat(R"({
    "Version": "%s",
    "HumanVersion": "%s",
    "Revision": "",
    "SHA": "",
    "Prerelease": "",
    "RPC": {
        "Default": %d,
        "Min": %d,
        "Max": %d
    }
}
)",
                         kVersion, kVersion, kProtocolDefault, kProtocolMin, kProtocolMax);
}

}  // namespace

// Prints the version of this program and of the protocol it speaks.
int RunVersion(Arguments arguments, const Streams& streams) {
  // A role installs Consul again unless `consul version` shows the version that it wants.
  if (const std::string consul = FindReplacedConsul(); !consul.empty())
    execv(consul.c_str(), PointersTo(ProcessArguments()).data());
  ParsedFlags parsed;
  const auto done = ReadCommandFlags("Usage: pharos version [options]\n\n  Prints the version.",
                                     kVersionFlags, arguments, streams, parsed);
  if (done) return *done;
  const std::string_view format = parsed.Last("format", "pretty");
  if (format != "pretty" && format != "json") {
    streams.err << "-format is \"" << format << "\"; expected pretty or json\n";
    return kExitError;
  }
  streams.out << (format == "json" ? Json() : Pretty());
  return kExitOk;
}

}  // namespace pharos::agent
