// The program: picks the subcommand.
#include <openssl/crypto.h>

#include <csignal>
#include <cstdlib>
#include <iostream>
#include <string>
#include <string_view>
#include <vector>

#include "base/deadlock_detection.h"
#include "base/machine/process_arguments.h"
#include "cli/client/command.h"
#include "cli/client/terminal.h"
#include "cli/completion.h"
#include "cli/process_one.h"

namespace pharos::agent {
namespace {

const Command kCommands[] = {
    {"acl", "Manages ACL tokens, policies and roles", RunAcl},
    {"agent", "Runs a Pharos agent", RunAgent},
    {"cache", "Inspects or flushes the DNS cache", RunCache},
    {"catalog", "Lists datacenters, nodes and services", RunCatalog},
    {"changes", "Lists recent changes of services and nodes", RunChanges},
    {"chart", "Runs a step of the Helm chart inside its pods", RunChart},
    {"config", "Writes and reads the entries that steer a service's name", RunConfig},
    {"discover", "Prints the addresses that cloud auto-join finds", RunDiscover},
    {"dnssec", "Shows and replaces the keys that sign DNS answers", RunDnssec},
    {"doctor", "Diagnoses problems on this node and suggests fixes", RunDoctor},
    {"event", "Sends a custom event to the cluster", RunEvent},
    {"explain", "Explains how a DNS query is answered", RunExplain},
    {"force-leave", "Marks a failed node as left", RunForceLeave},
    {"import", "Copies data from a Consul cluster", RunImport},
    {"info", "Shows agent statistics", RunInfo},
    {"join", "Joins the agent to a cluster", RunJoin},
    {"keygen", "Generates a gossip encryption key", RunKeygen},
    {"keyring", "Manages gossip encryption keys", RunKeyring},
    {"kv", "Reads and writes keys", RunKv},
    {"leave", "Leaves the cluster gracefully and stops the agent", RunLeave},
    {"lock", "Runs a command while holding a lock", RunLock},
    {"login", "Exchanges a workload's identity for an ACL token", RunLogin},
    {"logout", "Deletes a token that came from a login", RunLogout},
    {"lookup", "Queries a DNS server, like dig", RunLookup},
    {"maint", "Controls maintenance mode for a node or service", RunMaint},
    {"members", "Lists the members of the cluster", RunMembers},
    {"monitor", "Streams the agent's log", RunMonitor},
    {"operator", "Manages Raft peers and Autopilot", RunOperator},
    {"reload", "Reloads the agent's configuration", RunReload},
    {"rtt", "Estimates the round-trip time between two nodes", RunRtt},
    {"services", "Lists, shows, registers and deregisters services", RunServices},
    {"setup", "Configures this machine's resolver, or secures a cluster", RunSetup},
    {"snapshot", "Saves, restores and inspects snapshots", RunSnapshot},
    {"status", "Summarizes the health of this node", RunStatus},
    {"sync", "Registers Kubernetes Services in the catalog", RunSync},
    {"takeover", "Moves this node from Consul to Pharos, or back", RunTakeover},
    {"tls", "Creates a CA and certificates for a cluster", RunTls},
    {"validate", "Validates configuration files and directories", RunValidate},
    {"version", "Prints the Pharos version", RunVersion},
    {"watch", "Runs a command whenever the watched data changes", RunWatch},
};

}  // namespace
}  // namespace pharos::agent

int main(int argc, char** argv) {
  // The machine's openssl.cnf is for its own OpenSSL, and modules named there crash a static
  // program. The first call decides for the process, so libcurl and gRPC cannot load it either.
  // No cleanup at exit: gRPC's threads may still use OpenSSL then.
  OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG | OPENSSL_INIT_NO_ATEXIT, nullptr);
  // If the parent left it ignored, child processes would have no exit status.
  std::signal(SIGCHLD, SIG_DFL);
  pharos::agent::EscapeOutputOnTerminals();
  // A shell asks how the line that is being typed may go on (bash's `complete -C`).
  if (const char* line = std::getenv("COMP_LINE"); line != nullptr) {
    for (const auto& word : pharos::agent::Complete(pharos::agent::kCommands, line)) {
      std::cout << word << "\n";
    }
    return pharos::agent::kExitOk;
  }
  pharos::DisableDeadlockDetection();
  pharos::TakeProcessArguments(argc, argv);
  const std::vector<std::string>& words = pharos::ProcessArguments();
  const std::vector<std::string_view> arguments(words.begin() + (words.empty() ? 0 : 1),
                                                words.end());
  if (!arguments.empty() && arguments[0] == "agent") pharos::agent::ForkIfProcessOne();
  return pharos::agent::RunCommandLine(pharos::agent::kCommands, arguments,
                                       {.out = std::cout, .err = std::cerr});
}
