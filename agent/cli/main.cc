// The program: picks the subcommand.
#include <cstdlib>
#include <iostream>
#include <string_view>
#include <vector>

#include "agent/cli/command.h"
#include "agent/cli/completion.h"
#include "agent/cli/node_commands.h"
#include "base/process_arguments.h"

namespace pharos::agent {
namespace {

constexpr Command kCommands[] = {
    {"acl", "Tokens, and what they allow", RunAcl},
    {"agent", "Runs a Pharos agent", RunAgent},
    {"cache", "Shows and empties the cache of recursors' answers", RunCache},
    {"catalog", "Lists what is registered", RunCatalog},
    {"discover", "Prints the agents that retry_join finds at a cloud", RunDiscover},
    {"doctor", "Finds what is wrong with this node, and says what mends it", RunDoctor},
    {"event", "Sends an event to the agents of the cluster", RunEvent},
    {"explain", "Says why DNS answers as it does", RunExplain},
    {"force-leave", "Takes a failed node for one that has left", RunForceLeave},
    {"info", "Shows figures of the agent", RunInfo},
    {"join", "Lets the agent join a cluster", RunJoin},
    {"keygen", "Generates a new encryption key", RunKeygen},
    {"keyring", "Shows and changes the keys of the gossip encryption", RunKeyring},
    {"leave", "Lets the agent leave its cluster and stop", RunLeave},
    {"lookup", "Asks a DNS server, as dig does", RunLookup},
    {"maint", "Puts the node or a service into maintenance", RunMaint},
    {"members", "Lists the members of the cluster", RunMembers},
    {"monitor", "Shows the agent's log as it is written", RunMonitor},
    {"operator", "Shows and changes the cluster's servers", RunOperator},
    {"reload", "Lets the agent read its files again", RunReload},
    {"rtt", "Estimates the round-trip time between two nodes", RunRtt},
    {"services", "Registers and removes services", RunServices},
    {"setup", "Makes this machine's resolver ask Pharos", RunSetup},
    {"snapshot", "Saves, restores and inspects the catalog", RunSnapshot},
    {"status", "Says whether this node is healthy, and why not", RunStatus},
    {"tls", "Makes a CA and certificates for a cluster", RunTls},
    {"validate", "Validate config files/directories", RunValidate},
    {"version", "Prints the Pharos version", RunVersion},
    {"watch", "Runs a command at each change", RunWatch},
};

}  // namespace
}  // namespace pharos::agent

int main(int argc, char** argv) {
  // A shell asks how the line that is being typed may go on (bash's `complete -C`).
  if (const char* line = std::getenv("COMP_LINE"); line != nullptr) {
    for (const auto& word : pharos::agent::Complete(pharos::agent::kCommands, line)) {
      std::cout << word << "\n";
    }
    return pharos::agent::kExitOk;
  }
  pharos::TakeProcessArguments(argc, argv);
  const std::vector<std::string>& all = pharos::ProcessArguments();
  const std::vector<std::string_view> arguments(all.begin() + (all.empty() ? 0 : 1), all.end());
  return pharos::agent::RunCommandLine(pharos::agent::kCommands, arguments,
                                       {.out = std::cout, .err = std::cerr});
}
