#include "agent/local/body.h"

#include <cstdint>
#include <nlohmann/json.hpp>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "agent/local/sidecars.h"
#include "base/ip_address.h"
#include "base/json_body.h"
#include "base/status_macros.h"
#include "http/json/check_body.h"
#include "http/json/mesh_body.h"
#include "http/json/ports_body.h"
#include "registry/named_ports.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr int64_t kPortMax = 65535;
constexpr int64_t kWeightMax = 65535;  // SRV's 16 bits (RFC 2782).
constexpr std::string_view kScriptsDisabled =
    "Scripts are disabled on this agent from remote calls; to enable, configure "
    "'enable_script_checks' to true";

absl::Status CheckPort(std::string_view what, int64_t port) {
  if (port >= 0 && port <= kPortMax) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrFormat("%s is %d; expected a port from 0 to 65535", what, port));
}

absl::Status CheckRunnable(const CheckDefinition& check, bool scripts_enabled) {
  const std::string_view why_not = WhyNotACheck(check);
  if (!why_not.empty()) {
    return absl::InvalidArgumentError(absl::string_view(why_not.data(), why_not.size()));
  }
  if (!check.args.empty() && !scripts_enabled) {
    return absl::InternalError(absl::string_view(kScriptsDisabled.data(), kScriptsDisabled.size()));
  }
  return absl::OkStatus();
}

absl::Status ReadTaggedAddress(const std::string& tag, const json& value,
                               ServiceDefinition& service) {
  TaggedAddressDefinition tagged;
  tagged.tag = tag;
  int64_t port = 0;
  RETURN_IF_ERROR(ObjectReader(value, "ServiceAddress")
                      .String("Address", tagged.address)
                      .Int("Port", port)
                      .Finish());
  RETURN_IF_ERROR(CheckPort(absl::StrFormat("TaggedAddresses[\"%s\"].Port", tag), port));
  tagged.port = static_cast<int>(port);
  service.tagged_addresses.push_back(std::move(tagged));
  return absl::OkStatus();
}

absl::Status ReadWeights(const json& value, ServiceDefinition& service) {
  int64_t passing = 1, warning = 1;
  RETURN_IF_ERROR(
      ObjectReader(value, "Weights").Int("Passing", passing).Int("Warning", warning).Finish());
  if (passing < 1) {
    return absl::InvalidArgumentError("Invalid Weights: Passing must be greater than 0");
  }
  if (warning < 0) {
    return absl::InvalidArgumentError("Invalid Weights: Warning must be greater or equal than 0");
  }
  if (passing > kWeightMax || warning > kWeightMax) {
    return absl::InvalidArgumentError("Invalid Weights: DNS Weight must be between 0 and 65535");
  }
  service.weight_passing = static_cast<int>(passing);
  service.weight_warning = static_cast<int>(warning);
  return absl::OkStatus();
}

// Some libraries write every field of a check that was never set.
bool IsUnsetCheck(const json& value) {
  absl::StatusOr<CheckDefinition> check = http::ReadCheckDefinition(value);
  if (!check.ok()) return false;
  check->h2ping_use_tls = CheckDefinition().h2ping_use_tls;
  return *check == CheckDefinition();
}

// Gives the checks of a service the ids and names that Consul gives them.
absl::Status FinishServiceChecks(bool scripts_enabled, ServiceDefinition& service) {
  for (size_t i = 0; i < service.checks.size(); ++i) {
    CheckDefinition& check = service.checks[i];
    check.service_id = service.id;
    if (check.id.empty()) {
      check.id = absl::StrCat("service:", service.id);
      if (service.checks.size() > 1) absl::StrAppend(&check.id, ":", i + 1);
    }
    if (check.name.empty()) check.name = absl::StrFormat("Service '%s' check", service.name);
    RETURN_IF_ERROR(CheckRunnable(check, scripts_enabled));
  }
  return absl::OkStatus();
}

absl::Status CheckService(const ServiceDefinition& service, int64_t port) {
  if (service.name.empty()) return absl::InvalidArgumentError("Missing service name");
  RETURN_IF_ERROR(CheckPort("Port", port));
  if (const std::string why_not = CheckMetadata(service.meta); !why_not.empty()) {
    return absl::InvalidArgumentError(absl::StrFormat("Invalid Service Meta: %s", why_not));
  }
  if (const std::string_view why_not = WhyNotAProxy(service); !why_not.empty()) {
    return absl::InvalidArgumentError(absl::string_view(why_not.data(), why_not.size()));
  }
  const std::optional<IpAddress> ip = IpAddress::Parse(service.address);
  if (ip && ip->IsUnspecified()) return absl::InvalidArgumentError("Invalid service address");
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<ServiceDefinition> ParseServiceBody(std::string_view body, bool scripts_enabled) {
  ASSIGN_OR_RETURN(const json value, ParseJsonBody(body));
  ServiceDefinition service;
  int64_t port = 0;
  const auto read_check = [&service](const json& given) {
    ASSIGN_OR_RETURN(CheckDefinition check, http::ReadCheckDefinition(given));
    service.checks.push_back(std::move(check));
    return absl::OkStatus();
  };
  ObjectReader reader(value, "ServiceDefinition");
  reader.String("ID", service.id)
      .String("Service", service.name)  // As reads call it.
      .String("Name", service.name)
      .Strings("Tags", service.tags)
      .String("Address", service.address)
      .Int("Port", port)
      .Each("Ports", [&](const std::string&,
                         const json& given) { return http::ReadNamedPort(given, service.ports); })
      .Pairs("Meta", service.meta)
      .Bool("EnableTagOverride", service.enable_tag_override)
      .String("Kind", service.kind)
      .String("SocketPath", service.socket_path)
      .String("Token", service.token)
      .Bool("LocallyRegisteredAsSidecar", service.is_sidecar)  // Ours, in what is kept.
      .Each("TaggedAddresses",
            [&](const std::string& tag, const json& given) {
              return ReadTaggedAddress(tag, given, service);
            })
      .With("Weights", [&](const json& given) { return ReadWeights(given, service); })
      .With("Proxy",
            [&service](const json& given) {
              service.proxy = http::ProxyJson(given);
              return http::ReadProxy(given, service.proxy_destination);
            })
      .With("Connect",
            [&service](const json& given) {
              return http::ReadConnect(given, service.connect_native);
            })
      .With("Locality",
            [&service](const json& given) {
              return http::ReadLocality(given, service.locality.region, service.locality.zone);
            })
      .With("Check",
            [&read_check](const json& given) {
              return IsUnsetCheck(given) ? absl::OkStatus() : read_check(given);
            })
      .Each("Checks", [&](const std::string&, const json& given) { return read_check(given); });
  // What reads return may be sent back.
  for (const char* unused : {"Namespace", "Partition", "EnterpriseMeta", "Datacenter", "PeerName",
                             "ContentHash", "CreateIndex", "ModifyIndex"}) {
    reader.Ignore(unused);
  }
  RETURN_IF_ERROR(reader.Finish());
  if (service.id.empty()) service.id = service.name;
  if (service.kind.empty()) service.proxy.clear();
  RETURN_IF_ERROR(CheckService(service, port));
  ASSIGN_OR_RETURN(service.port, registry::DefaultPort(service.ports, static_cast<int>(port)));
  RETURN_IF_ERROR(FinishServiceChecks(scripts_enabled, service));
  RETURN_IF_ERROR(ReadSidecar(value, scripts_enabled, service));
  return service;
}

absl::StatusOr<CheckDefinition> ParseCheckBody(std::string_view body, bool scripts_enabled) {
  ASSIGN_OR_RETURN(const json value, ParseJsonBody(body));
  ASSIGN_OR_RETURN(CheckDefinition check, http::ReadCheckDefinition(value));
  if (check.name.empty()) return absl::InvalidArgumentError("Missing check name");
  if (check.id.empty()) check.id = check.name;
  const std::string& status = check.status;
  if (!status.empty() && status != "passing" && status != "warning" && status != "critical") {
    return absl::InvalidArgumentError("Bad check status");
  }
  RETURN_IF_ERROR(CheckRunnable(check, scripts_enabled));
  return check;
}

std::optional<std::string> WithoutChecks(std::string_view service_body) {
  absl::StatusOr<json> value = ParseJsonBody(service_body);
  if (!value.ok() || !value->is_object()) return std::nullopt;
  bool found = false;
  for (auto entry = value->begin(); entry != value->end();) {
    const std::string name = absl::AsciiStrToLower(entry.key());
    if (name == "check" || name == "checks") {
      entry = value->erase(entry);
      found = true;
    } else {
      ++entry;
    }
  }
  if (!found) return std::nullopt;
  return value->dump();
}

std::string WithToken(const std::string& body, const std::string& token) {
  if (token.empty() && !absl::StrContains(body, "oken")) return body;  // However it is written.
  absl::StatusOr<json> value = ParseJsonBody(body);
  if (!value.ok() || !value->is_object()) return body;
  for (auto entry = value->begin(); entry != value->end();) {
    entry = absl::EqualsIgnoreCase(entry.key(), "token") ? value->erase(entry) : std::next(entry);
  }
  if (!token.empty()) (*value)["Token"] = token;
  return value->dump(-1, ' ', false, json::error_handler_t::replace);
}

std::optional<CheckAsRead> ParseCheckAsRead(std::string_view body) {
  const absl::StatusOr<json> value = ParseJsonBody(body);
  if (!value.ok() || !value->is_object() || !value->contains("Type")) return std::nullopt;
  CheckAsRead check;
  ObjectReader reader(*value, "HealthCheck");
  reader.String("CheckID", check.id)
      .String("Name", check.name)
      .String("Notes", check.notes)
      .String("ServiceID", check.service_id);
  for (const char* unused : {"Node", "Status", "Output", "ServiceName", "ServiceTags", "Type",
                             "Interval", "Timeout", "Definition", "ExposedPort", "Namespace",
                             "Partition", "PeerName", "CreateIndex", "ModifyIndex"}) {
    reader.Ignore(unused);
  }
  if (!reader.Finish().ok() || check.id.empty()) return std::nullopt;
  return check;
}

absl::StatusOr<CheckUpdate> ParseCheckUpdateBody(std::string_view body) {
  ASSIGN_OR_RETURN(const json value, ParseJsonBody(body));
  CheckUpdate update;
  std::string status;
  RETURN_IF_ERROR(ObjectReader(value, "checkUpdate")
                      .String("Status", status)
                      .String("Output", update.output)
                      .Finish());
  if (status == "passing") {
    update.status = registry::Health::kPassing;
  } else if (status == "warning") {
    update.status = registry::Health::kWarning;
  } else if (status != "critical") {
    return absl::InvalidArgumentError(absl::StrFormat("Invalid check status: '%s'", status));
  }
  return update;
}

}  // namespace pharos::agent
