#include "agent/local/sidecars.h"

#include <nlohmann/json.hpp>
#include <set>
#include <utility>

#include "absl/strings/str_format.h"
#include "agent/local/body.h"
#include "base/json/json_body.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "config/sidecar.h"
#include "http/json/check_body.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

// The member of an object, however its name is spelled; null if it is not there.
const json* FindMember(const json* object, std::string_view name) {
  if (object == nullptr || !object->is_object()) return nullptr;
  for (auto member = object->begin(); member != object->end(); ++member) {
    if (FoldFieldName(member.key()) == FoldFieldName(name) && !member->is_null()) return &*member;
  }
  return nullptr;
}

bool IsGiven(const json* text) { return text != nullptr && *text != json(""); }

void SetMember(json& object, const std::string& name, json value) {
  std::vector<std::string> before;
  for (const auto& [key, given] : object.items()) {
    if (FoldFieldName(key) == FoldFieldName(name)) before.push_back(key);
  }
  for (const std::string& key : before) object.erase(key);
  object[name] = std::move(value);
}

const json* FindSidecar(const json& body) {
  return FindMember(FindMember(&body, "Connect"), "SidecarService");
}

json ChecksBody(const std::vector<CheckDefinition>& checks) {
  json list = json::array();
  for (const CheckDefinition& check : checks) {
    list.push_back(json::parse(http::CheckDefinitionJson(check)));
  }
  return list;
}

// What is kept of a sidecar: what was given for it, and all that was filled in.
std::string SidecarBody(const std::string& service_body, const ServiceDefinition& sidecar) {
  const json body = json::parse(service_body, nullptr, /*allow_exceptions=*/false);
  const json* given = FindSidecar(body);
  json kept = given == nullptr ? json::object() : *given;
  SetMember(kept, "ID", sidecar.id);
  SetMember(kept, "Name", sidecar.name);
  SetMember(kept, "Kind", sidecar.kind);
  SetMember(kept, "Tags", sidecar.tags);
  SetMember(kept, "Address", sidecar.address);
  SetMember(kept, "Port", sidecar.port);
  SetMember(kept, "Token", sidecar.token);
  SetMember(kept, "LocallyRegisteredAsSidecar", true);
  json meta = json::object();
  for (const auto& [key, value] : sidecar.meta) meta[key] = value;
  SetMember(kept, "Meta", std::move(meta));
  SetMember(kept, "Proxy", json::parse(sidecar.proxy));
  SetMember(kept, "Check", nullptr);
  SetMember(kept, "Checks", ChecksBody(sidecar.checks));
  return kept.dump(-1, ' ', false, json::error_handler_t::replace);
}

// The port that a sidecar has already, or the first of the range that nobody has; 0: there is none.
int ChoosePort(const Ports& ports, const LocalState& state, const std::set<int>& taken,
               const ServiceDefinition& sidecar) {
  if (sidecar.port > 0) return sidecar.port;
  std::set<int> used = taken;
  for (const auto& [id, service] : state.services) {
    const int port = service.definition.port;
    if (id != sidecar.id) {
      used.insert(port);
    } else if (port >= ports.sidecar_min && port <= ports.sidecar_max && !taken.contains(port)) {
      return port;
    }
  }
  for (int port = std::max(ports.sidecar_min, 1); port <= ports.sidecar_max; ++port) {
    if (!used.contains(port)) return port;
  }
  return 0;
}

std::string NoPortMessage(const Ports& ports, const std::string& id) {
  return absl::StrFormat(
      "no free port from %d to %d for \"%s\"; specify a port, or widen the range from "
      "ports.sidecar_min_port to ports.sidecar_max_port",
      ports.sidecar_min, ports.sidecar_max, id);
}

}  // namespace

absl::Status ReadSidecar(const json& body, bool scripts_enabled, ServiceDefinition& service) {
  const json* given = FindSidecar(body);
  if (given == nullptr) return absl::OkStatus();
  ServiceDefinition named;
  if (IsGiven(FindMember(given, "ID"))) named.id = "given";
  if (FindSidecar(*given) != nullptr) named.sidecar.emplace_back();
  if (const std::string_view why = WhyNotASidecar(named); !why.empty()) {
    return absl::InvalidArgumentError(std::string(why));
  }
  json whole = *given;
  if (whole.is_object()) {
    // Without a name it would be no service.
    if (!IsGiven(FindMember(given, "Name"))) SetMember(whole, "Name", SidecarName(service.name));
    SetMember(whole, "ID", SidecarName(service.id));
    if (!IsGiven(FindMember(given, "Kind"))) SetMember(whole, "Kind", "connect-proxy");
    const json* given_proxy = FindMember(given, "Proxy");
    json proxy = given_proxy == nullptr ? json::object() : *given_proxy;
    if (proxy.is_object() && FindMember(&proxy, "DestinationServiceName") == nullptr) {
      SetMember(proxy, "DestinationServiceName", service.name);
    }
    SetMember(whole, "Proxy", std::move(proxy));
  }
  ASSIGN_OR_RETURN(ServiceDefinition sidecar,
                   ParseServiceBody(whole.dump(-1, ' ', false, json::error_handler_t::replace),
                                    scripts_enabled));
  FillSidecar(service, sidecar);
  service.sidecar = {std::move(sidecar)};
  return absl::OkStatus();
}

std::vector<ServiceDefinition> WithSidecars(const Config& config, const LocalState& state) {
  std::set<int> taken;
  for (const ServiceDefinition& service : config.services) {
    taken.insert(service.port);
    for (const ServiceDefinition& sidecar : service.sidecar) taken.insert(sidecar.port);
  }
  std::vector<ServiceDefinition> services;
  for (const ServiceDefinition& service : config.services) {
    services.push_back(service);
    for (ServiceDefinition sidecar : service.sidecar) {
      const int port = ChoosePort(config.ports, state, taken, sidecar);
      if (port == 0) {
        WriteLog(LogLevel::kError, "agent", NoPortMessage(config.ports, sidecar.id));
        continue;
      }
      taken.insert(port);
      FinishSidecar(port, sidecar);
      services.push_back(std::move(sidecar));
    }
  }
  return services;
}

void RegisterWithSidecar(LocalAgent& local, const Ports& ports, const ServiceDefinition& service,
                         const std::string& body, bool replace_checks, LocalAgent::Done done) {
  if (service.sidecar.empty()) {
    return local.RegisterService(service, body, replace_checks, std::move(done));
  }
  ServiceDefinition sidecar = service.sidecar[0];
  const int port = ChoosePort(ports, local.state(), {service.port}, sidecar);
  if (port == 0) return done(absl::InvalidArgumentError(NoPortMessage(ports, sidecar.id)));
  FinishSidecar(port, sidecar);
  const std::string sidecar_body = SidecarBody(body, sidecar);
  local.RegisterService(service, body, replace_checks,
                        [&local, sidecar, sidecar_body, replace_checks,
                         done = std::move(done)](const absl::Status& status) {
                          if (!status.ok()) return done(status);
                          local.RegisterService(sidecar, sidecar_body, replace_checks, done);
                        });
}

}  // namespace pharos::agent
