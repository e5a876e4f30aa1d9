// `pharos services`: registers and removes services at the agent.

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "base/text/url.h"
#include "cli/client/api_command.h"
#include "config/load/load.h"
#include "http/json/service_body.h"

namespace pharos::agent {
namespace {

absl::StatusOr<std::vector<ServiceDefinition>> ReadFiles(const std::vector<std::string>& files) {
  ConfigRequest request;
  request.paths = files;
  request.dev_mode = true;  // Definitions alone are no whole configuration.
  request.hcl = {"enable_script_checks = true"};
  ASSIGN_OR_RETURN(const LoadedConfig loaded, LoadConfig(request, ReadMachine()));
  if (!loaded.broken_links.empty()) return absl::NotFoundError(loaded.broken_links.front());
  return loaded.config.services;
}

void SetPair(const std::string& key, const std::string& value, TextPairs& pairs) {
  const auto same = std::find_if(pairs.begin(), pairs.end(),
                                 [&key](const auto& pair) { return pair.first == key; });
  if (same == pairs.end()) {
    pairs.emplace_back(key, value);
  } else {
    same->second = value;
  }
}

// Puts what the options say in the place of what the service has; tags, metadata and tagged
// addresses are added.
absl::Status ApplyFlags(const ParsedFlags& parsed, ServiceDefinition& service) {
  service.address = std::string(parsed.Last("address", service.address));
  service.kind = std::string(parsed.Last("kind", service.kind));
  service.socket_path = std::string(parsed.Last("socket", service.socket_path));
  const std::string port(parsed.Last("port", absl::StrFormat("%d", service.port)));
  if (!absl::SimpleAtoi(port, &service.port)) {
    return BadFlag("port", port, "a number");
  }
  for (const auto& [name, value] : parsed.values) {
    const size_t equals = value.find('=');
    const std::string key = value.substr(0, equals);
    const std::string rest = equals == std::string::npos ? "" : value.substr(equals + 1);
    if (name == "tag") service.tags.push_back(value);
    if (name == "meta") SetPair(key, rest, service.meta);
    if (name != "tagged-address") continue;
    ASSIGN_OR_RETURN(const SocketAddress address,
                     ParseSocketAddress(rest, static_cast<uint16_t>(service.port)));
    service.tagged_addresses.push_back(
        {.tag = key, .address = address.ip.ToString(), .port = address.port});
  }
  return absl::OkStatus();
}

// Those of the files with what the options add, or the one that the options describe.
absl::StatusOr<std::vector<ServiceDefinition>> ReadServices(const ParsedFlags& parsed) {
  std::vector<ServiceDefinition> services(1);
  services[0].name = std::string(parsed.Last("name"));
  services[0].id = std::string(parsed.Last("id", services[0].name));
  if (!parsed.arguments.empty()) {
    if (!services[0].id.empty()) {
      return absl::InvalidArgumentError("-name and -id cannot be used with definition files");
    }
    ASSIGN_OR_RETURN(services, ReadFiles(parsed.arguments));
    if (services.empty())
      return absl::InvalidArgumentError("the files contain no service definitions");
  }
  for (ServiceDefinition& service : services) RETURN_IF_ERROR(ApplyFlags(parsed, service));
  return services;
}

absl::StatusOr<int> Register(const ApiClient& client, const ParsedFlags& parsed,
                             std::ostream& out) {
  ASSIGN_OR_RETURN(const std::vector<ServiceDefinition> services, ReadServices(parsed));
  for (const ServiceDefinition& service : services) {
    RETURN_IF_ERROR(client.Put("agent/service/register", {}, http::ServiceDefinitionJson(service)));
    PrintLine(out, "Registered service: ", service.name);
  }
  return kExitOk;
}

absl::StatusOr<int> Deregister(const ApiClient& client, const ParsedFlags& parsed,
                               std::ostream& out) {
  std::vector<std::string> ids;
  if (const std::string id(parsed.Last("id")); !id.empty()) ids.push_back(id);
  if (!parsed.arguments.empty()) {
    ASSIGN_OR_RETURN(const std::vector<ServiceDefinition> services, ReadFiles(parsed.arguments));
    for (const ServiceDefinition& service : services) ids.push_back(service.id);
  }
  if (ids.empty())
    return absl::InvalidArgumentError("expected -id or at least one definition file");
  for (const std::string& id : ids) {
    RETURN_IF_ERROR(client.Put("agent/service/deregister/" + EncodePathPart(id)));
    PrintLine(out, "Deregistered service: ", id);
  }
  return kExitOk;
}

}  // namespace

int RunServices(Arguments arguments, const Streams& streams) {
  return Subcommands(
      "services",
      {{"deregister", "Deregisters services from the agent",
        ApiCommand("Usage: pharos services deregister [options] [FILE...]\n\n"
                   "  Deregisters services from the agent.",
                   {{"id", "id", "ID of the service to deregister."}},
                   "Error deregistering service", Deregister, Operands::kAnywhere)},
       {"list", "Lists services with their health", RunServicesList},
       {"register", "Registers services with the agent",
        ApiCommand(
            "Usage: pharos services register [options] [FILE...]\n\n"
            "  Registers services with the agent. With definition files, registers the\n"
            "  services they define and applies the options to each. Otherwise, registers the\n"
            "  service that the options describe.",
            {{"id", "id", "Service ID. Default: the service name."},
             {"name", "name", "Service name."},
             {"address", "address", "Service address. Default: the node's address."},
             {"port", "port", "Service port."},
             {"socket", "path", "Unix socket of the service."},
             {"tag", "tag", "Service tag. Repeatable."},
             {"meta", "key=value", "Service metadata entry. Repeatable."},
             {"kind", "kind", "Service kind, such as connect-proxy."},
             {"tagged-address", "name=address:port", "Tagged address. Repeatable."}},
            "Error registering service", Register, Operands::kAnywhere)},
       {"show", "Shows the instances of a service", RunServicesShow}})(arguments, streams);
}

}  // namespace pharos::agent
