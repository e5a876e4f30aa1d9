// How a health check is run: its fields and its types, each listed once for files, requests, the
// command line and the catalog.
#pragma once

#include <cstddef>
#include <cstdint>
#include <iterator>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/time/time.h"

namespace pharos::registry {

using CheckHeader = std::vector<std::pair<std::string, std::vector<std::string>>>;

struct CheckDefinition {
  std::string id;  // Never empty: the name, or for a service's check `service:ID` with `:N` for the
                   // N-th of several.
  std::string name;
  std::string notes;
  std::string service_id;  // Empty: a check of the node.
  std::string status;      // passing, warning, critical, or empty (then critical).
  std::string token;
  std::vector<std::string> args;  // A script, with its arguments.
  std::string http, method, body;
  CheckHeader header;
  std::string tcp, udp, grpc, h2ping, os_service;
  bool tcp_use_tls = false, grpc_use_tls = false, h2ping_use_tls = true;
  std::string docker_container_id, shell;
  std::string alias_node, alias_service;
  absl::Duration ttl, interval, timeout;  // Zero: not given.
  absl::Duration deregister_critical_service_after;
  bool tls_skip_verify = false, disable_redirects = false;
  std::string tls_server_name;
  int success_before_passing = 0, failures_before_warning = 0, failures_before_critical = 0;
  int output_octets_max = 0;  // `output_max_size`; 0: the agent's check_output_max_size.
  friend bool operator==(const CheckDefinition&, const CheckDefinition&) = default;
};

// Calls visit(name in JSON, name in files, member) for the fields that the catalog shows as a
// check's `Definition`, in that order. `Check` is CheckDefinition, const or not.
template <typename Check, typename Visit>
void VisitCatalogFields(Check& check, Visit visit) {
  visit("Interval", "interval", check.interval);
  visit("Timeout", "timeout", check.timeout);
  visit("DeregisterCriticalServiceAfter", "deregister_critical_service_after",
        check.deregister_critical_service_after);
  visit("HTTP", "http", check.http);
  visit("Header", "header", check.header);
  visit("Method", "method", check.method);
  visit("Body", "body", check.body);
  visit("DisableRedirects", "disable_redirects", check.disable_redirects);
  visit("TLSServerName", "tls_server_name", check.tls_server_name);
  visit("TLSSkipVerify", "tls_skip_verify", check.tls_skip_verify);
  visit("TCP", "tcp", check.tcp);
  visit("TCPUseTLS", "tcp_use_tls", check.tcp_use_tls);
  visit("UDP", "udp", check.udp);
  visit("GRPC", "grpc", check.grpc);
  visit("GRPCUseTLS", "grpc_use_tls", check.grpc_use_tls);
  visit("H2PING", "h2ping", check.h2ping);
  visit("H2PingUseTLS", "h2ping_use_tls", check.h2ping_use_tls);
  visit("OSService", "os_service", check.os_service);
}

// The same for all fields.
template <typename Check, typename Visit>
void VisitFields(Check& check, Visit visit) {
  visit("CheckID", "check_id", check.id);
  visit("Name", "name", check.name);
  visit("Notes", "notes", check.notes);
  visit("ServiceID", "service_id", check.service_id);
  visit("Status", "status", check.status);
  visit("Token", "token", check.token);
  visit("Args", "args", check.args);
  VisitCatalogFields(check, visit);
  visit("DockerContainerID", "docker_container_id", check.docker_container_id);
  visit("Shell", "shell", check.shell);
  visit("AliasNode", "alias_node", check.alias_node);
  visit("AliasService", "alias_service", check.alias_service);
  visit("TTL", "ttl", check.ttl);
  visit("SuccessBeforePassing", "success_before_passing", check.success_before_passing);
  visit("FailuresBeforeWarning", "failures_before_warning", check.failures_before_warning);
  visit("FailuresBeforeCritical", "failures_before_critical", check.failures_before_critical);
  visit("OutputMaxSize", "output_max_size", check.output_octets_max);
}

// For readers: all fields, and the other names of two. Of two names, the later one counts.
template <typename Visit>
void VisitFieldsToRead(CheckDefinition& check, Visit visit) {
  visit("ID", "id", check.id);
  VisitFields(check, visit);
  visit("ScriptArgs", "script_args", check.args);
}

enum class CheckType : uint8_t {
  kTtl,
  kHttp,
  kTcp,
  kUdp,
  kGrpc,
  kH2Ping,
  kDocker,
  kScript,
  kOsService,
  kAlias,
};

// What the agent does at each interval.
enum class CheckRun : uint8_t {
  kNothing,        // The check has no interval.
  kRequest,        // Asks over the network.
  kRemoteCommand,  // Has a daemon run a command.
  kProcess,        // Starts a process.
};

struct CheckKind {
  CheckType type;
  std::string_view word;  // As the HTTP API and metrics show it.
  CheckRun run;
  bool (*fits)(const CheckDefinition&);
};

// The first that fits counts: `args` beside a container are Docker's.
inline constexpr CheckKind kCheckKinds[] = {
    {CheckType::kTtl, "ttl", CheckRun::kNothing,
     [](const CheckDefinition& check) { return check.ttl > absl::ZeroDuration(); }},
    {CheckType::kHttp, "http", CheckRun::kRequest,
     [](const CheckDefinition& check) { return !check.http.empty(); }},
    {CheckType::kTcp, "tcp", CheckRun::kRequest,
     [](const CheckDefinition& check) { return !check.tcp.empty(); }},
    {CheckType::kUdp, "udp", CheckRun::kRequest,
     [](const CheckDefinition& check) { return !check.udp.empty(); }},
    {CheckType::kGrpc, "grpc", CheckRun::kRequest,
     [](const CheckDefinition& check) { return !check.grpc.empty(); }},
    {CheckType::kH2Ping, "h2ping", CheckRun::kRequest,
     [](const CheckDefinition& check) { return !check.h2ping.empty(); }},
    {CheckType::kDocker, "docker", CheckRun::kRemoteCommand,
     [](const CheckDefinition& check) { return !check.docker_container_id.empty(); }},
    {CheckType::kScript, "script", CheckRun::kProcess,
     [](const CheckDefinition& check) { return !check.args.empty(); }},
    {CheckType::kOsService, "os_service", CheckRun::kProcess,
     [](const CheckDefinition& check) { return !check.os_service.empty(); }},
    {CheckType::kAlias, "alias", CheckRun::kNothing,
     [](const CheckDefinition& check) {
       return !check.alias_node.empty() || !check.alias_service.empty();
     }},
};
inline constexpr size_t kCheckTypes = std::size(kCheckKinds);

// Null if the fields make no check.
inline const CheckKind* KindOf(const CheckDefinition& check) {
  for (const CheckKind& kind : kCheckKinds) {
    if (kind.fits(check)) return &kind;
  }
  return nullptr;
}

// Empty if the fields make no check.
inline std::string TypeWordOf(const CheckDefinition& check) {
  const CheckKind* const kind = KindOf(check);
  return kind == nullptr ? "" : std::string(kind->word);
}

}  // namespace pharos::registry
