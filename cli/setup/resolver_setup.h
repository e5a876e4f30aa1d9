// How a machine's resolver is made to ask the agent: the files to change, and the service to
// restart. The recipes are those of docs/guides/dns-forwarding.md. Pure; cli/setup/setup.cc reads
// and writes.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "base/sockets/ip_address.h"
#include "cli/setup/resolved_config.h"

namespace pharos::agent {

inline constexpr char kResolvConf[] = "/etc/resolv.conf";
inline constexpr char kResolvedStub[] = "127.0.0.53";
inline constexpr char kResolvedUplinks[] = "/run/systemd/resolve/resolv.conf";
inline constexpr char kDockerConfig[] = "/etc/docker/daemon.json";
inline constexpr char kAgentAsResolver[] = "/etc/pharos.d/resolver.hcl";
inline constexpr size_t kResolverFileOctetsMax = size_t{4} << 20;

// kPlain: the machine has no resolver. kOther: it forwards the domain, but setup cannot configure
// it.
enum class ResolverKind : uint8_t { kResolved, kDnsmasq, kUnbound, kBind, kPlain, kOther };

// What was found on the machine, as it would be without an earlier setup.
struct ResolverSituation {
  ResolverKind kind = ResolverKind::kPlain;
  std::string domain;       // Without the final dot.
  std::string dns_address;  // Where the agent answers DNS.
  int dns_port = 8600;
  // The DS records of the domain, as `TAG ALGORITHM DIGEST_TYPE DIGEST`. Empty if it is unsigned.
  std::vector<std::string> anchors{};
  ResolverFiles files{};
  std::string resolv_conf_target{};  // Where /etc/resolv.conf leads, if it is a link.
  SocketAddress resolver{};          // The name server that is to get the domain's queries.
  bool forwards = false;             // It gets the domain from this agent already.
  bool has_docker = false;
  bool has_tls_recursor = false;                // The agent has one already.
  std::vector<std::string> implicit_servers{};  // See ImplicitServers.
  std::vector<std::string> looping_zones{};  // Those that the plan's recursors send to this agent.
};

struct FileChange {
  std::string path;
  std::string content;  // The whole file, as it is to be.
};

struct ResolverPlan {
  std::string name;  // Of the resolver, for people.
  std::vector<FileChange> files{};
  // The units to restart, in this order, once the files are written.
  std::vector<std::string> units{};
  bool reloads_agent = false;            // Before those.
  std::vector<std::string> recursors{};  // That it gives the agent.
  std::vector<std::string> warnings{};
  std::string hint{};  // What to check if the resolver then fails to resolve the domain.
};

// Which resolver answers at `server`, by the process that listens there (`dnsmasq (pid 7)`).
// FailedPrecondition for one that is not known.
absl::StatusOr<ResolverKind> DetectResolver(const IpAddress& server, std::string_view port_holder);

// FailedPrecondition, with the reason and what to do, if no change can work without harm.
absl::StatusOr<ResolverPlan> PlanResolver(const ResolverSituation& situation);

// Whether the resolver's files have all of the agent's trust anchors.
bool HasAnchors(const ResolverSituation& situation);

// The global servers that systemd-resolved uses only while no `DNS=` is set: those of
// `FallbackDNS=` and of /etc/resolv.conf.
std::vector<std::string> ImplicitServers(const ResolverFiles& files);

// Empty if there is no such file.
std::string TextOf(const ResolverFiles& files, const std::string& path);

// A resolv.conf that was edited after setup wrote `written`: the agent's line is replaced with the
// `nameserver` lines that the file had `before`, and all other lines stay.
std::string WithoutAgent(const std::string& now, const std::string& written,
                         const std::string& before);

// Replaces the name servers with `recursors` if all of them are addresses of the `agent`.
std::string WithRecursorsInstead(const std::string& resolv_conf,
                                 const std::vector<std::string>& agent,
                                 const std::vector<std::string>& recursors);

// The reverse zones that a resolver may forward to an agent with these addresses: those of their
// networks, and the private ones of IPv4. A zone comes before the zones within it.
std::vector<std::string> ReverseZonesAround(const std::vector<IpAddress>& addresses);

// The servers that the C library asks: the first three, or else this machine.
std::vector<SocketAddress> NameserversInUse(const std::string& resolv_conf);

// Whether glibc starts each query at another server.
bool Rotates(const std::string& resolv_conf);

}  // namespace pharos::agent
