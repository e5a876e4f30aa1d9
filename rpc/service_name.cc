#include "rpc/service_name.h"

#include <algorithm>

#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/status_macros.h"
#include "base/text.h"
#include "registry/command.h"
#include "registry/named_ports.h"
#include "registry/records.h"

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

bool NamedService::Includes(const registry::Instance& instance) const {
  const registry::Service& service = *instance.service;
  return (reading.tag.empty() || HasTag(service, reading.tag)) &&
         (name.port_name.empty() || registry::FindPort(service, name.port_name) != nullptr) &&
         access.Sees(instance);
}

uint16_t NamedService::PortOf(const registry::Instance& instance) const {
  if (!name.port_name.empty()) {
    const registry::NamedPort* const named = registry::FindPort(*instance.service, name.port_name);
    return named == nullptr ? 0 : static_cast<uint16_t>(named->port);
  }
  return instance.service->port != 0 ? instance.service->port : name.port;
}

absl::StatusOr<NamedService> FindNamed(const ServiceName& name, ReadAccess& caller,
                                       const Catalogs& catalogs) {
  absl::Status why = absl::NotFoundError("no such instance is registered");
  for (const ServiceName::Reading& reading : name.readings) {
    ASSIGN_OR_RETURN(const registry::Snapshot* const snapshot,
                     catalogs.Find({name.datacenter, registry::Topic::Service(reading.service)}));
    const registry::ServiceEntry* const entry = snapshot->FindService(reading.service);
    if (entry == nullptr) continue;
    const http::Access& access = *caller.In(name.datacenter, catalogs.own());
    const NamedService named = {
        .name = name, .reading = reading, .entry = *entry, .access = access};
    for (const auto& instance : entry->instances) {
      if (named.Includes(*instance)) return named;
      if (!absl::IsNotFound(why) || access.Sees(*instance)) continue;
      why = access.Check(acl::Resource::kService, acl::Level::kRead, instance->service->name.str());
      why.Update(access.Check(acl::Resource::kNode, acl::Level::kRead, instance->node->name));
    }
  }
  return why;
}

}  // namespace pharos::rpc
