#include "agent/local/body.h"

#include <cstdint>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "agent/local/sidecars.h"
#include "base/json/json_body.h"
#include "base/sockets/ip_address.h"
#include "base/status_macros.h"
#include "http/json/check_body.h"
#include "http/json/mesh_body.h"
#include "http/json/service_body.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr int64_t kWeightMax = 65535;  // SRV's 16 bits (RFC 2782).
constexpr std::string_view kScriptsDisabled =
    "Scripts are disabled on this agent from remote calls; to enable, configure "
    "'enable_script_checks' to true";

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

// Some libraries write every field of a check that was never set.
bool IsUnsetCheck(const json& value) {
  absl::StatusOr<CheckDefinition> check = http::ReadCheckDefinition(value);
  if (!check.ok()) return false;
  check->h2ping_use_tls = CheckDefinition().h2ping_use_tls;
  return *check == CheckDefinition();
}

absl::Status CheckService(const ServiceDefinition& service) {
  if (service.weight_passing < 1)
    return absl::InvalidArgumentError("Invalid Weights: Passing must be greater than 0");
  if (service.weight_warning < 0)
    return absl::InvalidArgumentError("Invalid Weights: Warning must be greater or equal than 0");
  if (std::max(service.weight_passing, service.weight_warning) > kWeightMax) {
    return absl::InvalidArgumentError("Invalid Weights: DNS Weight must be between 0 and 65535");
  }
  if (const std::string why = WhyNotAService(service); !why.empty())
    return absl::InvalidArgumentError(why);
  const std::optional<IpAddress> ip = IpAddress::Parse(service.address);
  if (ip && ip->IsUnspecified()) return absl::InvalidArgumentError("Invalid service address");
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<ServiceDefinition> ParseServiceBody(std::string_view body, bool scripts_enabled) {
  ASSIGN_OR_RETURN(const json value, ParseJsonBody(body));
  ServiceDefinition service;
  const auto read_check = [&service](const json& given) {
    ASSIGN_OR_RETURN(CheckDefinition check, http::ReadCheckDefinition(given));
    service.checks.push_back(std::move(check));
    return absl::OkStatus();
  };
  ObjectReader reader(value, "ServiceDefinition");
  reader
      .String("Service", service.name)  // As reads call it.
      .String("Name", service.name)
      .String("Token", service.token)
      .Bool("LocallyRegisteredAsSidecar", service.is_sidecar)  // Ours, in what is kept.
      .Ignore("EnterpriseMeta")
      .With("Check",
            [&read_check](const json& given) {
              return IsUnsetCheck(given) ? absl::OkStatus() : read_check(given);
            })
      .Each("Checks", [&](const std::string&, const json& given) { return read_check(given); });
  RETURN_IF_ERROR(http::ReadServiceMembers(reader, "Port", service));
  if (service.id.empty()) service.id = service.name;
  service.proxy = http::WithDestinationTypes(service.proxy);
  if (service.kind.empty()) service.proxy.clear();
  RETURN_IF_ERROR(CheckService(service));
  NameServiceChecks(service);
  for (const CheckDefinition& check : service.checks)
    RETURN_IF_ERROR(CheckRunnable(check, scripts_enabled));
  RETURN_IF_ERROR(ReadSidecar(value, scripts_enabled, service));
  return service;
}

absl::StatusOr<CheckDefinition> ParseCheckBody(std::string_view body, bool scripts_enabled) {
  ASSIGN_OR_RETURN(const json value, ParseJsonBody(body));
  ASSIGN_OR_RETURN(CheckDefinition check, http::ReadCheckDefinition(value));
  if (check.name.empty()) return absl::InvalidArgumentError("Missing check name");
  if (check.id.empty()) check.id = check.name;
  const std::string& status = check.status;
  if (!status.empty() && !registry::ParseHealth(status)) {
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

std::string WithServiceId(const std::string& body, const std::string& id) {
  absl::StatusOr<json> value = ParseJsonBody(body);
  if (!value.ok() || !value->is_object()) return body;
  for (const auto& entry : value->items()) {
    if (absl::EqualsIgnoreCase(entry.key(), "ServiceID") ||
        absl::EqualsIgnoreCase(entry.key(), "service_id"))
      entry.value() = id;
  }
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
  const std::optional<registry::Health> health = registry::ParseHealth(status);
  if (!health)
    return absl::InvalidArgumentError(absl::StrFormat("Invalid check status: '%s'", status));
  update.status = *health;
  return update;
}

}  // namespace pharos::agent
