// What `pharos doctor` knows: from what was seen of a node to what is wrong with it, what that
// means, and the command that mends it. Pure; cli/commands/doctor.cc looks at the machine.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/log/fault.h"
#include "cli/doctor/service_unit.h"
#include "dns/forward/upstreams/zone_status.h"
#include "dns/kernel_cache/status.h"
#include "dns/xdp/status.h"

namespace pharos::agent {

struct Finding {
  bool critical = false;  // Names are not answered, or nothing can be registered; else a warning.
  std::string name;       // Stays the same from version to version, for monitoring.
  std::string what;       // A sentence.
  std::string means;      // What follows from it.
  std::string mend;       // A command for a shell.
  bool is_note = false;   // Information that is no problem, and does not change the exit status.
};

struct Evidence {
  // The configuration.
  std::string config_path = "/etc/pharos.d";
  std::string config_error;  // Why no agent can start with it; empty: one can.
  bool server = false;
  bool joins_others = false;     // There is a retry_join or start_join.
  bool lacks_bootstrap = false;  // It is a server with neither bootstrap nor bootstrap_expect.
  bool advertises_loopback = false;
  int dns_port = 8600;
  std::string domain = "consul.";
  std::string data_dir;
  std::string data_error;    // Why the agent's user cannot write there; empty: it can, or has none.
  int64_t free_octets = -1;  // Of the disk of data_dir; -1: unknown.
  // Files of certificates, each with what is wrong with it.
  struct File {
    std::string path, error;
    bool is_expired = false;  // Or not valid yet.
  };
  std::vector<File> certificates, authorities;
  std::vector<std::string> unreadable;  // Files that the agent needs and its user cannot read.
  std::vector<std::string> unenforced;  // Warnings of security settings that do not hold.
  std::vector<std::string> recursors;   // As configured.
  std::string recursors_error;          // Why they are none: this agent itself is one.

  // The machine.
  std::string listen_error;  // Why a listener has no address at all; empty: each has one.
  ServiceUnit unit;
  bool unit_has_changed = false;  // Consul's ExecStart, since a takeover has replaced it.
  std::string start_error;        // Of the unit's last run, from the journal; empty: none is known.
  bool clock_synchronized = true;
  // Ports of the configuration that a process which is no agent listens on.
  struct Port {
    std::string key;  // ports.dns
    int port = 0;
    std::string holder;  // `dnsmasq (pid 7)`; empty: unknown.
  };
  std::vector<Port> taken;
  std::vector<std::string> nameservers;  // Of /etc/resolv.conf.
  bool resolver_asks_us = true;          // The machine's resolver knows the names of the domain.
  std::string remote_resolver;           // Its address, if it knows them but is on another machine.

  // The running agent; nothing below is known unless it answers.
  std::string agent_error;       // Why it does not answer; empty: it does.
  std::string dns_error;         // The same for DNS.
  std::string cannot_verify;     // It answers, but cannot check any token that it does not know.
  std::string refusal;           // It answers, but tells this token nothing.
  std::string overload;          // It answers that it has too many connections.
  std::string dns_token_error;   // Why its token lets DNS answer no service; empty: it does.
  std::string permission_error;  // What ACLs keep out of the catalog.
  std::vector<Finding> probed;   // By security_probes.h and import_findings.h.
  int64_t open_files = 0, open_files_max = 0;
  bool in_pool = false;        // It has a gossip pool.
  std::string join_error;      // Why nobody was joined.
  int64_t gossip_refused = 0;  // Packets and streams that were encrypted otherwise, or not at all.
  bool encrypts = false;
  std::vector<std::string> looping_zones;  // Reverse zones that a recursor forwards back.
  std::string leader;                      // Empty: none is known.
  bool leader_asked = false;               // The agent said who leads, which needs no token.
  struct Member {
    std::string name, address, version;
    bool server = false, alive = true;
    bool bootstrap = false;
    int expect = 0;           // bootstrap_expect
    std::string unreachable;  // Why its port for agents cannot be connected to; empty: it can.
  };
  std::vector<Member> members;  // Without those that left.
  std::string other_clusters;   // Names the servers in the pool that have another catalog.
  struct Voter {
    enum class State {
      kUp,       // It is alive in the gossip pool, or a process serves its server port.
      kStopped,  // Otherwise, if its machine refuses connections to that port.
      kSilent,   // Otherwise. It may be running behind a network fault.
    };
    std::string name, address;
    State state = State::kUp;
  };
  std::vector<Voter> voters;    // Empty if they are unknown.
  std::string other_primaries;  // See primaries.h.
  std::string not_healthy;      // Why the catalog excludes this node; empty: it does not.
  bool catalog_served = true;   // False: it is absent, or older than max_stale.
  std::string catalog_why;      // Why the catalog is not fresh; empty: it is.
  std::vector<std::string> recursors_down, recursors_without_tcp;
  std::map<std::string, std::string>
      recursor_errors;                      // The RCODE of those in recursors_down that respond.
  std::set<std::string> zone_only_servers;  // Those in `recursors` that serve only forward zones.
  std::vector<dns::ZoneStatus> forward_zones;
  // A service whose address is a host name: this machine resolves the host, but not the service.
  std::string unresolved_service, unresolved_host;
  bool node_in_maintenance = false;
  std::vector<std::string> failing_checks;
  std::vector<File> script_outputs;  // The ID and the output of each script check that fails.
  // Each with its key (dns/transfer/zone_problem.h) and its text.
  std::vector<File> zone_problems;
  // The section of agent/dnssec/signing_status.h; empty unless the agent is to sign.
  std::map<std::string, std::string> signing;
  bool protects_zone_key = false;  // With ACLs that deny by default, and TLS between agents.
  std::vector<dns::XdpStatus> xdp;
  dns::KernelCacheStatus kernel_cache;
  Faults faults;                 // As the agent reports them.
  std::set<std::string> causes;  // From CauseCodesOf.
};

Finding FindingOf(const Evidence& seen, const Fault& fault, const std::string& cause);

// The gravest first.
std::vector<Finding> Diagnose(const Evidence& seen);

}  // namespace pharos::agent
