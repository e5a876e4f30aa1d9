// How a machine's resolver is made to ask the agent: the files to change, and the service to
// restart. The recipes are those of docs/guides/dns-forwarding.md. Pure; cli/setup/setup.cc reads
// and writes.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace pharos::agent {

enum class ResolverKind : uint8_t { kResolved, kDnsmasq, kUnbound, kBind, kPlain };

// What was found on the machine.
struct ResolverSituation {
  ResolverKind kind = ResolverKind::kPlain;
  std::string domain;       // Without the final dot.
  std::string dns_address;  // Where the agent answers DNS.
  int dns_port = 8600;
  std::string resolv_conf;  // The content of /etc/resolv.conf.
  // The DS records of the domain, as `TAG ALGORITHM DIGEST_TYPE DIGEST`. Empty if it is unsigned.
  std::vector<std::string> anchors{};
};

struct FileChange {
  std::string path;
  std::string content;  // The whole file, as it is to be.
};

struct ResolverPlan {
  std::string name;  // Of the resolver, for people.
  std::vector<FileChange> files;
  // The units to restart, in this order, once the files are written.
  std::vector<std::string> units;
  std::string warning{};
};

// Reads a file; nullopt if it is not there.
using ReadText = std::function<std::optional<std::string>(const std::string& path)>;

// Who answers the machine's programs: by what /etc/resolv.conf says and, if that is this machine,
// by the name of the process that listens on port 53 (`dnsmasq`). FailedPrecondition for one that
// is not known.
absl::StatusOr<ResolverKind> DetectResolver(const std::string& resolv_conf,
                                            std::string_view port_holder);

// FailedPrecondition, with what to do, where a file is not as Debian has it.
absl::StatusOr<ResolverPlan> PlanResolver(const ResolverSituation& situation, const ReadText& read);

// A resolv.conf that was edited after setup wrote `written`: the agent's line is replaced with the
// `nameserver` lines that the file had `before`, and all other lines stay.
std::string WithoutAgent(const std::string& now, const std::string& written,
                         const std::string& before);

// Replaces the name servers with `recursors` if all of them are addresses of the `agent`.
std::string WithRecursorsInstead(const std::string& resolv_conf,
                                 const std::vector<std::string>& agent,
                                 const std::vector<std::string>& recursors);

// The addresses of the `nameserver` lines.
std::vector<std::string> NameserversOf(const std::string& resolv_conf);

}  // namespace pharos::agent
