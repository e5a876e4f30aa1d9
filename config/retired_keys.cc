#include "config/retired_keys.h"

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"

namespace pharos::agent {
namespace {

struct Retired {
  std::string_view path;   // Without numbers in brackets.
  std::string_view since;  // The version of Consul that has it no more; empty: none ever had it.
  std::string_view advice;
};

constexpr std::string_view kDeleteLine = "it has no replacement; delete the line";
constexpr std::string_view kAws = "use retry_join = [\"provider=aws tag_key=KEY tag_value=VALUE\"]";
constexpr std::string_view kOtherCloud =
    "use retry_join = [\"exec=COMMAND\"] with a command that prints the addresses";
constexpr std::string_view kOfService =
    "it belongs in a service definition: service { name = ...  port = ... }";

constexpr Retired kRetired[] = {
    {"acl_enforce_version", "", kDeleteLine},
    {"addresses.rpc", "0.8", kDeleteLine},
    {"advertise_addrs", "1.0", "use advertise_addr, advertise_addr_wan and ports"},
    {"atlas_acl_token", "1.0", kDeleteLine},
    {"atlas_endpoint", "1.0", kDeleteLine},
    {"atlas_infrastructure", "1.0", kDeleteLine},
    {"atlas_join", "1.0", "use retry_join"},
    {"atlas_token", "1.0", kDeleteLine},
    {"dogstatsd_addr", "1.0", "use telemetry.dogstatsd_addr"},
    {"dogstatsd_tags", "1.0", "use telemetry.dogstatsd_tags"},
    {"http_api_response_headers", "1.0", "use http_config.response_headers"},
    {"ports.rpc", "0.8", kDeleteLine},
    {"recursor", "1.0", "use recursors, a list: recursors = [\"10.0.0.2\"]"},
    {"retry_join_azure", "1.0", kOtherCloud},
    {"retry_join_ec2", "1.0", kAws},
    {"retry_join_gce", "1.0", kOtherCloud},
    {"statsd_addr", "1.0", "use telemetry.statsd_address"},
    {"statsite_addr", "1.0", "use telemetry.statsite_address"},
    {"statsite_prefix", "1.0", "use telemetry.metrics_prefix"},
    {"telemetry.statsd_addr", "1.0", "use telemetry.statsd_address"},
    {"telemetry.statsite_addr", "1.0", "use telemetry.statsite_address"},
    {"telemetry.statsite_prefix", "1.0", "use telemetry.metrics_prefix"},
    // Options of the command line.
    {"advertise", "", "use advertise_addr"},
    {"advertise_wan", "", "use advertise_addr_wan"},
    {"bind", "", "use bind_addr"},
    {"client", "", "use client_addr"},
    {"config_dir", "", "use the -config-dir flag to add directories"},
    {"config_file", "", "use the -config-file flag to add files"},
    {"dev", "", "use the -dev flag"},
    {"dns_port", "", "use ports.dns"},
    {"grpc_port", "", "use ports.grpc"},
    {"http_port", "", "use ports.http"},
    {"https_port", "", "use ports.https"},
    {"join", "", "use retry_join"},
    {"node", "", "use node_name"},
    {"recursor_addr", "", "use recursors, a list: recursors = [\"10.0.0.2\"]"},
    {"serf_lan_port", "", "use ports.serf_lan"},
    {"serf_wan_port", "", "use ports.serf_wan"},
    {"server_port", "", "use ports.server"},
    // A body of the HTTP API that was put into a file.
    {"address", "", kOfService},
    {"id", "", kOfService},
    {"meta", "", kOfService},
    {"name", "", kOfService},
    {"port", "", kOfService},
    {"tags", "", kOfService},
};

// services[0].checks[1] is services.checks.
std::string WithoutNumbers(std::string_view path) {
  std::string plain;
  bool in_brackets = false;
  for (const char c : path) {
    if (c == '[') in_brackets = true;
    if (!in_brackets) plain.push_back(c);
    if (c == ']') in_brackets = false;
  }
  return plain;
}

std::string ScriptMessage(std::string_view path, const Value& value) {
  const std::string script =
      value.is(Value::Kind::kText) ? absl::Utf8SafeCHexEscape(value.text) : "...";
  return absl::StrFormat(
      "%s was removed in Consul 1.1; use args = [\"sh\", \"-c\", \"%s\"] and "
      "enable_local_script_checks = true",
      path, script);
}

}  // namespace

std::string RetiredKeyMessage(std::string_view path, const Value& value) {
  const std::string plain = WithoutNumbers(path);
  if (plain == "checks.script" || plain == "services.checks.script") {
    return ScriptMessage(path, value);
  }
  for (const Retired& key : kRetired) {
    if (!absl::EqualsIgnoreCase(plain, absl::string_view(key.path.data(), key.path.size()))) {
      continue;
    }
    if (key.since.empty())
      return absl::StrFormat("%s is not a configuration key; %s", path, key.advice);
    return absl::StrFormat("%s was removed in Consul %s; %s", path, key.since, key.advice);
  }
  return {};
}

}  // namespace pharos::agent
