#include "rpc/calls/service_name.h"

#include <algorithm>

#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "registry/command.h"
#include "registry/named_ports.h"
#include "registry/records/records.h"

namespace pharos::rpc {
namespace {

// Takes `service[.PORT.port][.DATACENTER[.dc]]` off the end of the labels. False if it is not
// there.
bool TakeServiceSuffix(std::vector<std::string>& labels, ServiceName& name) {
  using Form = std::vector<std::string_view>;
  static const std::vector<Form> kForms = {{"service"},
                                           {"service", "PORT", "port"},
                                           {"service", "DC"},
                                           {"service", "DC", "dc"},
                                           {"service", "PORT", "port", "DC"},
                                           {"service", "PORT", "port", "DC", "dc"}};
  const auto fits = [](std::string_view word, const std::string& label) {
    return word == label || ((word == "PORT" || word == "DC") && !label.empty());
  };
  for (const Form& form : kForms) {
    if (labels.size() <= form.size()) continue;
    if (!std::equal(form.rbegin(), form.rend(), labels.rbegin(), fits)) continue;
    const size_t start = labels.size() - form.size();
    for (size_t i = 0; i < form.size(); ++i) {
      if (form[i] == "PORT") name.port_name = labels[start + i];
      if (form[i] == "DC") name.datacenter = labels[start + i];
    }
    labels.resize(start);
    return true;
  }
  return false;
}

// Of a service name under one of the domains, leaves in `host` the tag and the service.
void TakeDnsSuffix(const NameScope& scope, std::string& host, ServiceName& name) {
  const std::string absolute = host.ends_with('.') ? host : host + ".";
  for (const std::string& domain : scope.domains) {
    if (!absolute.ends_with("." + domain)) continue;
    std::vector<std::string> labels =
        absl::StrSplit(absolute.substr(0, absolute.size() - domain.size() - 1), '.');
    if (!TakeServiceSuffix(labels, name)) continue;
    if (name.datacenter == scope.datacenter) name.datacenter.clear();
    name.is_dns_name = true;
    host = absl::StrJoin(labels, ".");
    // RFC 2782's form.
    if (labels.size() == 2 && labels[0].starts_with('_') && labels[1].starts_with('_')) {
      host = (labels[1] == "_tcp" ? "" : labels[1].substr(1) + ".") + labels[0].substr(1);
    }
    return;
  }
}

SteeredService FindUnsteered(const registry::Snapshot& snapshot, const std::string& service,
                             absl::FunctionRef<bool(const registry::Instance&)> selects,
                             const http::Access& access) {
  SteeredService found;
  registry::SteeredTarget& target = found.steering.targets.emplace_back();
  std::vector<const registry::Instance*>& healthy = found.healthy.emplace_back();
  target.datacenter = snapshot.datacenter();
  target.instances = snapshot.FindService(service);
  target.weight = 1;
  if (target.instances == nullptr) return found;
  for (const auto& instance : target.instances->instances) {
    if (!selects(*instance) || !access.Sees(*instance)) continue;
    ++target.count;
    if (instance->health != registry::Health::kCritical) healthy.push_back(instance.get());
  }
  if (!healthy.empty()) found.steering.shares.push_back({0, 1});
  return found;
}

// Why the caller may not see the first instance that is hidden from it; OK if none is.
absl::Status FindDenial(const SteeredService& service, ReadAccess& caller,
                        const Catalogs& catalogs) {
  for (const registry::SteeredTarget& target : service.steering.targets) {
    if (target.instances == nullptr) continue;
    const http::Access& access =
        *caller.In(catalogs.SubjectDatacenter(target.datacenter), catalogs.own());
    for (const auto& instance : target.instances->instances) {
      RETURN_IF_ERROR(
          access.Check(acl::Resource::kService, acl::Level::kRead, instance->service->name.str()));
      RETURN_IF_ERROR(access.Check(acl::Resource::kNode, acl::Level::kRead, instance->node->name));
    }
  }
  return absl::OkStatus();
}

}  // namespace

std::vector<Subject> ServiceName::Subjects() const {
  std::vector<Subject> subjects;
  subjects.reserve(readings.size());
  for (const Reading& reading : readings) {
    subjects.push_back({datacenter, registry::Topic::Service(reading.service)});
  }
  return subjects;
}

std::optional<ServiceName> ParseServiceName(std::string_view name, const NameScope& scope) {
  if (name.size() > registry::kNameBytesMax || name == "*" || HasControls(name) ||
      name.find('/') != std::string_view::npos) {
    return std::nullopt;
  }
  ServiceName parsed;
  std::string host = registry::LowerCase(name);
  const size_t colon = host.rfind(':');
  uint16_t port = 0;
  if (colon != std::string::npos && ParseInteger(host.substr(colon + 1), port)) {
    parsed.port = port;
    host.resize(colon);
  }
  TakeDnsSuffix(scope, host, parsed);
  if (host.empty()) return std::nullopt;
  const size_t dot = host.rfind('.');
  if (dot != std::string::npos && dot > 0 && dot + 1 < host.size()) {
    parsed.readings.push_back({.service = host.substr(dot + 1), .tag = host.substr(0, dot)});
  }
  parsed.readings.push_back({.service = host});
  return parsed;
}

uint16_t ServiceName::PortOf(const registry::Instance& instance) const {
  if (!port_name.empty()) {
    const registry::NamedPort* const named = registry::FindPort(*instance.service, port_name);
    return named == nullptr ? 0 : static_cast<uint16_t>(named->port);
  }
  return instance.service->port != 0 ? instance.service->port : port;
}

absl::StatusOr<SteeredService> FindNamed(const ServiceName& name, ReadAccess& caller,
                                         const Catalogs& catalogs, SteeringInputs& inputs) {
  absl::Status why = absl::NotFoundError("no such instance is registered");
  for (const ServiceName::Reading& reading : name.readings) {
    ASSIGN_OR_RETURN(const registry::Snapshot* const snapshot,
                     catalogs.Find({name.datacenter, registry::Topic::Service(reading.service)}));
    const auto selects = [&](const registry::Instance& instance) {
      const registry::Service& service = *instance.service;
      return (reading.tag.empty() || HasTag(service, reading.tag)) &&
             (name.port_name.empty() || registry::FindPort(service, name.port_name) != nullptr);
    };
    SteeredService found =
        IsSteered(*snapshot, reading.service)
            ? FindSteered({name.datacenter, reading.service, !reading.tag.empty()}, selects, caller,
                          catalogs, inputs)
            : FindUnsteered(*snapshot, reading.service, selects,
                            *caller.In(name.datacenter, catalogs.own()));
    RETURN_IF_ERROR(found.status);
    if (found.has_instances()) return found;
    if (absl::IsNotFound(why)) {
      const absl::Status denied = FindDenial(found, caller, catalogs);
      if (!denied.ok()) why = denied;
    }
  }
  return why;
}

}  // namespace pharos::rpc
