#include "config/definition.h"

#include <algorithm>
#include <initializer_list>
#include <nlohmann/json.hpp>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "base/overloaded.h"
#include "base/text/text.h"
#include "config/field_reader.h"
#include "config/names.h"
#include "config/sidecar.h"
#include "config/syntax/value_json.h"
#include "http/json/mesh_body.h"
#include "http/json/ports_body.h"
#include "registry/named_ports.h"

namespace pharos::agent {
namespace {

constexpr size_t kMetaPairsMax = 64;
constexpr size_t kMetaKeyOctetsMax = 128;
constexpr size_t kMetaValueOctetsMax = 512;
constexpr size_t kLabelOctetsMax = 63;  // RFC 1035 section 2.3.4
constexpr int kWeightMax = 65535;       // SRV's 16 bits (RFC 2782).
// Of a check that is of no kind.
constexpr std::string_view kDoesNothing = "Invalid check: TTL must be > 0 for TTL checks";

void ReportControls(std::string_view what, std::string_view id, const Position& at,
                    Problems& problems) {
  if (!HasControls(id)) return;
  problems.Add(
      at, absl::StrFormat("the %s ID is \"%s\"; expected a string without control characters", what,
                          EscapeControls(id)));
}

// As in Consul, the last definition with an ID replaces the earlier ones.
template <typename Definition>
std::vector<Definition> LastOfEachId(std::string_view what, std::vector<Definition> all,
                                     DefinitionNotes& notes) {
  absl::flat_hash_map<std::string, size_t> positions;
  std::vector<Definition> kept;
  for (Definition& each : all) {
    const auto [found, is_new] = positions.try_emplace(absl::AsciiStrToLower(each.id), kept.size());
    if (is_new) {
      kept.push_back(std::move(each));
      continue;
    }
    notes.warnings.push_back(absl::StrFormat(
        "duplicate %s ID \"%s\"; using the last definition (set id when names are the same)", what,
        each.id));
    kept[found->second] = std::move(each);
  }
  return kept;
}

// Fields that are taken and not used. `what` is the kind of definition.
void PassUnusedParts(FieldReader& fields, std::string_view what,
                     std::initializer_list<std::string_view> names, DefinitionNotes& notes) {
  for (const std::string_view name : names) {
    if (fields.Any(name) == nullptr) continue;
    const std::string key = absl::StrFormat("%s.%s", what, name);
    auto& keys = notes.no_effect_keys;
    if (std::find(keys.begin(), keys.end(), key) == keys.end()) keys.push_back(key);
  }
}

// False if there are fields that no check has.
bool ReadCheckFields(FieldReader& fields, CheckDefinition& check, DefinitionNotes& notes) {
  registry::VisitFieldsToRead(
      check, [&](auto, std::string_view key, auto& value) { fields.Read(key, value); });
  PassUnusedParts(fields, "check", {"namespace", "partition"}, notes);
  return fields.ReportUnknown();
}

// Why a check of a file is refused; empty if it is not. What a field of it lacks was said, and may
// be why the whole seems to be none: `all_known`, `all_good` say whether any did.
std::string_view WhyNotInAFile(const CheckDefinition& check, bool all_known, bool all_good,
                               bool scripts_enabled) {
  if (!check.args.empty() && !scripts_enabled) {
    return "Scripts are disabled on this agent; to enable, configure 'enable_script_checks' or "
           "'enable_local_script_checks' to true";
  }
  if (all_known && !all_good) return {};
  const std::string_view why_not = WhyNotACheck(check);
  return !all_known && why_not == kDoesNothing ? std::string_view() : why_not;
}

// The checks of a service: `check` and then those of `checks`.
std::vector<const Value*> CheckValues(FieldReader& fields) {
  std::vector<const Value*> values;
  for (const std::string_view name : {"check", "checks"}) {
    const Value* value = fields.Any(name);
    if (value == nullptr) continue;
    if (!value->is(Value::Kind::kList)) {
      values.push_back(value);
      continue;
    }
    for (const Value& element : value->list) {
      if (!element.is(Value::Kind::kNull)) values.push_back(&element);
    }
  }
  return values;
}

void ReadServiceChecks(FieldReader& fields, bool scripts_enabled, Problems& problems,
                       DefinitionNotes& notes, ServiceDefinition& service) {
  const std::vector<const Value*> values = CheckValues(fields);
  for (size_t i = 0; i < values.size(); ++i) {
    const std::string path = absl::StrFormat("%s[%d]", fields.PathOf("checks"), i);
    FieldReader check_fields(*values[i], path, problems);
    CheckDefinition check;
    const bool all_known = ReadCheckFields(check_fields, check, notes);
    ReportControls("check", check.id, values[i]->at, problems);
    const std::string_view why_not =
        WhyNotInAFile(check, all_known, check_fields.all_good(), scripts_enabled);
    if (!why_not.empty()) problems.Add(values[i]->at, absl::StrFormat("%s: %s", path, why_not));
    service.checks.push_back(std::move(check));
  }
  NameServiceChecks(service);
}

// What DNS needs of a proxy; the rest of it is the proxy's own, and kept for who reads it back.
void ReadProxy(FieldReader& fields, Problems& problems, ServiceDefinition& service) {
  if (const Value* proxy = fields.Any("proxy")) {
    FieldReader(*proxy, fields.PathOf("proxy"), problems)
        .Read("destination_service_name", service.proxy_destination);
    service.proxy = http::WithDestinationTypes(http::ProxyJson(ToJson(*proxy)));
  }
}

// Earlier versions ignored `ports`, so a list that is not valid is only a warning.
void ReadNamedPorts(FieldReader& fields, DefinitionNotes& notes, ServiceDefinition& service) {
  const Value* given = fields.Any("ports");
  if (given == nullptr) return;
  nlohmann::json list = ToJson(*given);
  if (!list.is_array()) list = nlohmann::json::array({list});
  std::vector<registry::NamedPort> ports;
  absl::Status read;
  for (const nlohmann::json& each : list) read.Update(http::ReadNamedPort(each, ports));
  const absl::StatusOr<int> port = read.ok() ? registry::DefaultPort(ports, service.port) : read;
  if (!port.ok()) {
    return notes.warnings.push_back(absl::StrFormat("%s is ignored: %s", fields.PathOf("ports"),
                                                    std::string(port.status().message())));
  }
  service.port = *port;
  service.ports = std::move(ports);
}

void ReadConnect(FieldReader& fields, bool scripts_enabled, Problems& problems,
                 DefinitionNotes& notes, ServiceDefinition& service);

// `beside` is the service that a sidecar belongs to; null for any other service.
ServiceDefinition ReadService(FieldReader& fields, const ServiceDefinition* beside,
                              bool scripts_enabled, Problems& problems, DefinitionNotes& notes) {
  ServiceDefinition service;
  fields.Read("name", service.name);
  const Overloaded read{[&](std::string_view key, auto& value) { fields.Read(key, value); },
                        [&](std::string_view key, int& port) { fields.Port(key, port); },
                        [&](std::string_view key, registry::Locality& locality) {
                          fields.Object(key, [&locality](FieldReader& one) {
                            one.Read("region", locality.region);
                            one.Read("zone", locality.zone);
                          });
                        },
                        [&](std::string_view key, std::vector<TaggedAddressDefinition>& addresses) {
                          fields.ObjectMap(
                              key, [&addresses](const std::string& tag, FieldReader& one) {
                                TaggedAddressDefinition& tagged = addresses.emplace_back();
                                tagged.tag = tag;
                                one.Read("address", tagged.address);
                                one.Port("port", tagged.port);
                              });
                        }};
  VisitServiceFields(service,
                     [&read](auto, std::string_view key, auto& value) { read(key, value); });
  fields.Read("token", service.token);
  fields.Object("weights", [&service](FieldReader& one) {
    one.Read("passing", service.weight_passing, 1, kWeightMax);
    one.Read("warning", service.weight_warning, 0, kWeightMax);
  });
  ReadNamedPorts(fields, notes, service);
  ReadProxy(fields, problems, service);
  if (beside != nullptr) {
    if (const std::string_view why = WhyNotASidecar(service); !why.empty()) {
      problems.Add(fields.at(), why);
    }
    FillSidecar(*beside, service);
  }
  if (service.kind.empty()) service.proxy.clear();
  if (service.id.empty()) service.id = service.name;
  ReadServiceChecks(fields, scripts_enabled, problems, notes, service);
  ReadConnect(fields, scripts_enabled, problems, notes, service);
  PassUnusedParts(fields, "service", {"namespace", "partition"}, notes);
  fields.ReportUnknown();
  return service;
}

void ReadConnect(FieldReader& fields, bool scripts_enabled, Problems& problems,
                 DefinitionNotes& notes, ServiceDefinition& service) {
  const Value* connect = fields.Any("connect");
  if (connect == nullptr) return;
  FieldReader one(*connect, fields.PathOf("connect"), problems);
  one.Read("native", service.connect_native);
  PassUnusedParts(one, "service.connect", {"proxy"}, notes);
  const Value* sidecar = one.Any("sidecar_service");
  if (sidecar == nullptr) return;
  const std::string path = one.PathOf("sidecar_service");
  if (service.is_sidecar) {
    problems.Add(sidecar->at,
                 absl::StrFormat("%s: A SidecarService cannot have a nested SidecarService", path));
    return;
  }
  FieldReader sidecar_fields(*sidecar, path, problems);
  service.sidecar = {ReadService(sidecar_fields, &service, scripts_enabled, problems, notes)};
}

void WarnOfName(const ServiceDefinition& service, const Position& at, const SourceNames& names,
                DefinitionNotes& notes) {
  const std::string why_name = WhyNotDnsLabel(service.name);
  if (!why_name.empty()) {
    notes.warnings.push_back(AtPosition(
        names[at.source], at, absl::StrFormat("Service name \"%s\" %s", service.name, why_name)));
  }
}

}  // namespace

std::string WhyNotAService(const ServiceDefinition& service) {
  if (service.name.empty()) return "Missing service name";
  if (const std::string why = CheckMetadata(service.meta); !why.empty())
    return "Invalid Service Meta: " + why;
  if (service.kind != "connect-proxy" || !service.proxy_destination.empty()) return {};
  return "Proxy.DestinationServiceName must be non-empty for Connect proxy services";
}

std::vector<ServiceDefinition> ReadServices(const Value* services, bool scripts_enabled,
                                            const SourceNames& names, Problems& problems,
                                            DefinitionNotes& notes) {
  std::vector<ServiceDefinition> definitions;
  if (services == nullptr) return definitions;
  for (size_t i = 0; i < services->list.size(); ++i) {
    const Value& value = services->list[i];
    FieldReader fields(value, absl::StrFormat("services[%d]", i), problems);
    ServiceDefinition service = ReadService(fields, nullptr, scripts_enabled, problems, notes);
    if (const std::string why = WhyNotAService(service); !why.empty()) {
      problems.Add(value.at, absl::StrFormat("services[%d]: %s", i, why));
    }
    if (service.name.empty()) continue;
    ReportControls("service", service.id, value.at, problems);
    WarnOfName(service, value.at, names, notes);
    definitions.push_back(std::move(service));
  }
  return LastOfEachId("service", std::move(definitions), notes);
}

std::vector<CheckDefinition> ReadChecks(const Value* checks, bool scripts_enabled,
                                        Problems& problems, DefinitionNotes& notes) {
  std::vector<CheckDefinition> definitions;
  if (checks == nullptr) return definitions;
  for (size_t i = 0; i < checks->list.size(); ++i) {
    const Value& value = checks->list[i];
    const std::string path = absl::StrFormat("checks[%d]", i);
    FieldReader fields(value, path, problems);
    CheckDefinition check;
    const bool all_known = ReadCheckFields(fields, check, notes);
    if (check.name.empty()) check.name = check.id;
    if (check.name.empty()) {
      problems.Add(value.at, absl::StrFormat("%s: Missing check name", path));
      continue;
    }
    if (check.id.empty()) check.id = check.name;
    const std::string_view why_not =
        WhyNotInAFile(check, all_known, fields.all_good(), scripts_enabled);
    if (!why_not.empty()) problems.Add(value.at, absl::StrFormat("%s: %s", path, why_not));
    ReportControls("check", check.id, value.at, problems);
    definitions.push_back(std::move(check));
  }
  return LastOfEachId("check", std::move(definitions), notes);
}

std::string_view WhyNotACheck(const CheckDefinition& check) {
  const bool is_alias = !check.alias_node.empty() || !check.alias_service.empty();
  const bool is_timed = std::ranges::any_of(registry::kCheckKinds, [&check](const auto& kind) {
    return kind.run != registry::CheckRun::kNothing && kind.fits(check);
  });
  const std::string& status = check.status;
  if (!status.empty() && !registry::ParseHealth(status)) {
    return "Status for checks must 'passing', 'warning', 'critical'";
  }
  if (is_alias &&
      (is_timed || check.interval > absl::ZeroDuration() || check.ttl > absl::ZeroDuration())) {
    return "Invalid check: an alias check cannot have an interval, a TTL or another kind of check";
  }
  if (is_timed && check.ttl > absl::ZeroDuration()) {
    return "Invalid check: TTL cannot be combined with another kind of check";
  }
  if (is_timed && check.interval <= absl::ZeroDuration()) {
    return "Invalid check: Interval must be > 0 for Script, HTTP, or TCP checks";
  }
  if (!is_alias && !is_timed && check.ttl <= absl::ZeroDuration()) {
    return kDoesNothing;
  }
  return {};
}

std::string CheckMetadata(const TextPairs& pairs) {
  if (pairs.size() > kMetaPairsMax) {
    return absl::StrFormat("Node metadata cannot contain more than %d key/value pairs",
                           kMetaPairsMax);
  }
  for (const auto& [key, value] : pairs) {
    const bool valid_key = IsAlphanumericOr("-_", key);
    std::string why;
    if (key.empty()) {
      why = "Key cannot be blank";
    } else if (!valid_key) {
      why = "Key contains invalid characters";
    } else if (key.size() > kMetaKeyOctetsMax) {
      why = absl::StrFormat("Key is too long (limit: %d characters)", kMetaKeyOctetsMax);
    } else if (key.starts_with("consul-")) {
      why = "Key prefix 'consul-' is reserved for internal use";
    } else if (value.size() > kMetaValueOctetsMax) {
      why = absl::StrFormat("Value is too long (limit: %d characters)", kMetaValueOctetsMax);
    }
    if (!why.empty()) {
      return absl::StrFormat("Couldn't load metadata pair ('%s', '%s'): %s", key, value, why);
    }
  }
  return {};
}

std::string WhyNotDnsLabel(std::string_view name) {
  if (name.empty() || name.size() > kLabelOctetsMax) {
    return "will not be discoverable via DNS due to it being too long. Valid lengths are between 1 "
           "and 63 bytes.";
  }
  if (name.find('.') != std::string_view::npos) {
    return "will not be discoverable via DNS: the part before a dot is parsed as a tag";
  }
  return {};
}

}  // namespace pharos::agent
