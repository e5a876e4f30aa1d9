#include "http/json/entry_body.h"

#include <algorithm>
#include <cmath>
#include <initializer_list>
#include <limits>
#include <map>
#include <nlohmann/json.hpp>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "base/json/json_body.h"
#include "base/status_macros.h"
#include "base/text/go_duration.h"
#include "base/text/utf8.h"

namespace pharos::http {
namespace {

using catalog::v1::IngressGateway;
using catalog::v1::ServiceResolver;
using catalog::v1::ServiceSplitter;
using catalog::v1::ServiceTarget;
using EntryJson = nlohmann::json;
using EntryMeta = google::protobuf::Map<std::string, std::string>;

constexpr float kWeightsPerPercent = registry::kSplitWeightSum / 100.0F;

absl::Status BadEntryField(std::string_view field, const EntryJson& given,
                           std::string_view expected) {
  return absl::InvalidArgumentError(
      absl::StrFormat("%s is %s; expected %s", field, ToUtf8(given.dump(), 64), expected));
}

// Reads a field that is an object, or a list of blocks that together make one.
ObjectReader::ReadValue AsObject(std::string field, ObjectReader::ReadValue read) {
  return [field = std::move(field), read = std::move(read)](const EntryJson& value) {
    if (value.is_object() || value.is_null()) return read(value);
    if (!value.is_array()) return BadEntryField(field, value, "an object");
    EntryJson merged = EntryJson::object();
    for (const EntryJson& block : value) {
      if (!block.is_object()) return BadEntryField(field, value, "an object");
      for (const auto& [key, member] : block.items()) {
        if (merged.emplace(key, member).second) continue;
        return absl::InvalidArgumentError(
            absl::StrFormat("%s has \"%s\" twice; expected it once", field, ToUtf8(key, 64)));
      }
    }
    return value.empty() ? absl::OkStatus() : read(merged);
  };
}

// The same for an object whose keys the user chooses.
ObjectReader::ReadValue AsMap(std::string field, ObjectReader::ReadMember read) {
  return AsObject(std::move(field), [read = std::move(read)](const EntryJson& map) {
    for (const auto& [key, member] : map.items()) RETURN_IF_ERROR(read(key, member));
    return absl::OkStatus();
  });
}

// Reads a field that is a list, or the only element of one.
ObjectReader::ReadValue AsList(ObjectReader::ReadValue read) {
  return [read = std::move(read)](const EntryJson& value) {
    if (value.is_object() && value.empty()) return absl::OkStatus();
    if (!value.is_array()) return read(value);
    for (const EntryJson& element : value) RETURN_IF_ERROR(read(element));
    return absl::OkStatus();
  };
}

// Go's clients send the fields that were not set, too.
bool IsUnsetField(const EntryJson& value) {
  if (value.is_structured()) return std::all_of(value.begin(), value.end(), IsUnsetField);
  if (value.is_string()) return value.get_ref<const std::string&>().empty() || value == "0s";
  return value.is_null() || value == false || value == 0;
}

// `prefix` is the path of the object in messages.
void RefuseMeshFields(ObjectReader& reader, const std::string& prefix,
                      std::initializer_list<const char*> names) {
  for (const char* const name : {"Namespace", "Partition"}) {
    reader.With(name, [&](const EntryJson& given) {
      if (IsUnsetField(given) || given == "default") return absl::OkStatus();
      return BadEntryField(prefix + name, given, "none, or \"default\"");
    });
  }
  for (const char* const name : names) {
    reader.With(name, [&](const EntryJson& given) {
      if (IsUnsetField(given)) return absl::OkStatus();
      return absl::InvalidArgumentError(absl::StrFormat(
          "%s%s is not supported, because it needs a service mesh; remove it", prefix, name));
    });
  }
}

// The fields that resolvers and splitters share.
ObjectReader ReadEntryHead(const EntryJson& value, std::string path, std::string& name,
                           EntryMeta& meta) {
  ObjectReader reader(value, std::move(path));
  const auto read_meta = [&meta](const std::string& key, const EntryJson& given) {
    if (given.is_structured()) return BadEntryField("a value of Meta", given, "a string");
    meta[key] = given.is_string() ? given.get<std::string>() : given.is_null() ? "" : given.dump();
    return absl::OkStatus();
  };
  reader.Ignore("Kind").Ignore("CreateIndex").Ignore("ModifyIndex").Ignore("Hash");
  reader.String("Name", name).With("Meta", AsMap("Meta", read_meta));
  return reader;
}

absl::Status ReadServiceTarget(const EntryJson& value, const std::string& field,
                               ServiceTarget& target) {
  ObjectReader reader(value, field);
  RefuseMeshFields(reader, field + ".", {"Peer", "SamenessGroup"});
  return reader.String("Service", *target.mutable_service())
      .String("ServiceSubset", *target.mutable_subset())
      .String("Datacenter", *target.mutable_datacenter())
      .Finish();
}

absl::Status ReadResolverSubset(const EntryJson& value, const std::string& field,
                                ServiceResolver::Subset& subset) {
  const auto read_only_passing = [&](const EntryJson& given) {
    subset.set_only_passing(given == true || given == "true");
    if (given.is_boolean() || given == "true" || given == "false") return absl::OkStatus();
    return BadEntryField(field + ".OnlyPassing", given, "true or false");
  };
  return ObjectReader(value, field)
      .String("Filter", *subset.mutable_filter())
      .With("OnlyPassing", read_only_passing)
      .Finish();
}

absl::Status ReadResolverFailover(const EntryJson& value, const std::string& field,
                                  ServiceResolver::Failover& failover) {
  const auto read_datacenter = [&](const EntryJson& given) {
    if (!given.is_string()) return BadEntryField(field + ".Datacenters", given, "names");
    failover.add_datacenters(given.get<std::string>());
    return absl::OkStatus();
  };
  const auto read_target = [&](const EntryJson& given) {
    return ReadServiceTarget(given, field + ".Targets", *failover.add_targets());
  };
  ObjectReader reader(value, field);
  RefuseMeshFields(reader, field + ".", {"Policy", "SamenessGroup"});
  return reader.String("Service", *failover.mutable_service())
      .String("ServiceSubset", *failover.mutable_subset())
      .With("Datacenters", AsList(read_datacenter))
      .With("Targets", AsList(read_target))
      .Finish();
}

absl::Status ReadConnectTimeout(const EntryJson& given, ServiceResolver& resolver) {
  if (IsUnsetField(given)) return absl::OkStatus();
  absl::StatusOr<absl::Duration> timeout;
  if (given.is_string()) timeout = ParseGoDuration(given.get<std::string>());
  if (given.is_number_integer()) timeout = absl::Nanoseconds(given.get<int64_t>());
  if (!timeout.ok()) return BadEntryField("ConnectTimeout", given, "a duration, such as \"15s\"");
  if (*timeout != absl::ZeroDuration()) resolver.set_connect_timeout(FormatGoDuration(*timeout));
  return absl::OkStatus();
}

// Reads a map whose values are objects.
template <typename Message>
ObjectReader::ReadValue AsMapOf(const char* name, google::protobuf::Map<std::string, Message>& map,
                                absl::Status (*read)(const EntryJson&, const std::string&,
                                                     Message&)) {
  return AsMap(name, [name, &map, read](const std::string& key, const EntryJson& member) {
    const std::string field = absl::StrFormat("%s[\"%s\"]", name, ToUtf8(key, 64));
    Message& message = map[key];
    return AsObject(field,
                    [&](const EntryJson& given) { return read(given, field, message); })(member);
  });
}

absl::Status ReadResolver(const EntryJson& value, ServiceResolver& resolver) {
  const auto read_redirect = [&resolver](const EntryJson& given) {
    return ReadServiceTarget(given, "Redirect", *resolver.mutable_redirect());
  };
  ObjectReader reader = ReadEntryHead(value, "ServiceResolverConfigEntry", *resolver.mutable_name(),
                                      *resolver.mutable_meta());
  RefuseMeshFields(reader, "", {"LoadBalancer", "PrioritizeByLocality", "RequestTimeout"});
  return reader.String("DefaultSubset", *resolver.mutable_default_subset())
      .With("Subsets", AsMapOf("Subsets", *resolver.mutable_subsets(), ReadResolverSubset))
      .With("Redirect", AsObject("Redirect", read_redirect))
      .With("Failover", AsMapOf("Failover", *resolver.mutable_failover(), ReadResolverFailover))
      .With("ConnectTimeout",
            [&resolver](const EntryJson& given) { return ReadConnectTimeout(given, resolver); })
      .Finish();
}

// Consul rounds a 32-bit float to hundredths.
absl::Status ReadSplitWeight(const EntryJson& given, ServiceSplitter::Split& split) {
  double percent = given.is_number() ? given.get<double>() : -1;
  if (given.is_string() && !absl::SimpleAtod(given.get<std::string>(), &percent)) percent = -1;
  const bool is_in_range = percent >= 0 && percent < 100.005;
  if (!is_in_range) return BadEntryField("Splits.Weight", given, "a number from 0 to 100");
  split.set_weight(
      static_cast<uint32_t>(std::lround(static_cast<float>(percent) * kWeightsPerPercent)));
  return absl::OkStatus();
}

absl::Status ReadSplitter(const EntryJson& value, ServiceSplitter& splitter) {
  const auto read_split = [&splitter](const EntryJson& given) {
    ServiceSplitter::Split& split = *splitter.add_splits();
    ObjectReader reader(given, "Splits");
    RefuseMeshFields(reader, "Splits.", {"RequestHeaders", "ResponseHeaders"});
    return reader
        .With("Weight",
              [&split](const EntryJson& weight) { return ReadSplitWeight(weight, split); })
        .String("Service", *split.mutable_service())
        .String("ServiceSubset", *split.mutable_subset())
        .Finish();
  };
  ObjectReader reader = ReadEntryHead(value, "ServiceSplitterConfigEntry", *splitter.mutable_name(),
                                      *splitter.mutable_meta());
  RefuseMeshFields(reader, "", {});
  return reader.With("Splits", AsList(read_split)).Finish();
}

absl::Status ReadListener(const EntryJson& value, IngressGateway::Listener& listener) {
  int64_t port = 0;
  const auto read_service = [&listener](const EntryJson& given) {
    IngressGateway::Service& service = *listener.add_services();
    std::vector<std::string> hosts;
    RETURN_IF_ERROR(ObjectReader(given, "IngressService")
                        .String("Name", *service.mutable_name())
                        .Strings("Hosts", hosts)
                        .IgnoreOthers()
                        .Finish());
    service.mutable_hosts()->Add(hosts.begin(), hosts.end());
    return absl::OkStatus();
  };
  RETURN_IF_ERROR(ObjectReader(value, "IngressListener")
                      .Int("Port", port)
                      .String("Protocol", *listener.mutable_protocol())
                      .With("Services", AsList(read_service))
                      .IgnoreOthers()
                      .Finish());
  if (port < 0 || port > std::numeric_limits<uint16_t>::max()) {
    return absl::InvalidArgumentError(
        absl::StrFormat("Listeners.Port is %d; expected a port from 0 to 65535", port));
  }
  listener.set_port(static_cast<uint32_t>(port));
  return absl::OkStatus();
}

absl::Status ReadGateway(const EntryJson& value, IngressGateway& gateway) {
  // Only read back, so a value of the wrong type is left out instead of refused.
  bool tls = false;
  TextPairs meta;
  ObjectReader(value, "ConfigEntry").Pairs("Meta", meta);
  ObjectReader(value, "ConfigEntry").With("TLS", [&tls](const EntryJson& given) {
    return ObjectReader(given, "GatewayTLSConfig").Bool("Enabled", tls).IgnoreOthers().Finish();
  });
  gateway.set_tls_enabled(tls);
  AddPairs(meta, *gateway.mutable_meta());
  return ObjectReader(value, "IngressGatewayConfigEntry")
      .String("Name", *gateway.mutable_name())
      .With("Listeners", AsList([&gateway](const EntryJson& given) {
              return ReadListener(given, *gateway.add_listeners());
            }))
      .IgnoreOthers()
      .Finish();
}

void WriteUnlessEmpty(std::string_view key, const std::string& text, JsonWriter& json) {
  if (!text.empty()) json.Field(key, text);
}

// Writes the map sorted by key, unless it is empty.
template <typename Value, typename Write>
void WriteEntryMap(std::string_view field, const google::protobuf::Map<std::string, Value>& map,
                   JsonWriter& json, Write write) {
  if (map.empty()) return;
  std::map<std::string_view, const Value*> sorted;
  for (const auto& each : map) sorted[each.first] = &each.second;
  json.BeginObject(field);
  for (const auto& [key, value] : sorted) {
    json.Key(key);
    write(*value, json);
  }
  json.EndObject();
}

void WriteEntryMeta(const EntryMeta& meta, JsonWriter& json) {
  WriteEntryMap("Meta", meta, json,
                [](const std::string& text, JsonWriter& to) { to.String(text); });
}

void WriteServiceTarget(const ServiceTarget& target, JsonWriter& json) {
  json.BeginObject();
  WriteUnlessEmpty("Service", target.service(), json);
  WriteUnlessEmpty("ServiceSubset", target.subset(), json);
  WriteUnlessEmpty("Datacenter", target.datacenter(), json);
  json.EndObject();
}

void WriteResolverSubset(const ServiceResolver::Subset& subset, JsonWriter& json) {
  json.BeginObject();
  WriteUnlessEmpty("Filter", subset.filter(), json);
  if (subset.only_passing()) json.BoolField("OnlyPassing", true);
  json.EndObject();
}

void WriteResolverFailover(const ServiceResolver::Failover& failover, JsonWriter& json) {
  json.BeginObject();
  WriteUnlessEmpty("Service", failover.service(), json);
  WriteUnlessEmpty("ServiceSubset", failover.subset(), json);
  if (!failover.datacenters().empty()) json.StringsField("Datacenters", failover.datacenters());
  if (!failover.targets().empty()) {
    json.BeginArray("Targets");
    for (const ServiceTarget& target : failover.targets()) WriteServiceTarget(target, json);
    json.EndArray();
  }
  json.EndObject();
}

void WriteResolver(const ServiceResolver& resolver, JsonWriter& json) {
  WriteUnlessEmpty("DefaultSubset", resolver.default_subset(), json);
  WriteEntryMap("Subsets", resolver.subsets(), json, WriteResolverSubset);
  if (resolver.has_redirect()) {
    json.Key("Redirect");
    WriteServiceTarget(resolver.redirect(), json);
  }
  WriteEntryMap("Failover", resolver.failover(), json, WriteResolverFailover);
  WriteUnlessEmpty("ConnectTimeout", resolver.connect_timeout(), json);
  WriteEntryMeta(resolver.meta(), json);
}

void WriteSplitter(const ServiceSplitter& splitter, JsonWriter& json) {
  json.BeginArray("Splits");
  for (const ServiceSplitter::Split& split : splitter.splits()) {
    json.BeginObject();
    json.RawField("Weight", absl::StrFormat("%g", split.weight() / double{kWeightsPerPercent}));
    WriteUnlessEmpty("Service", split.service(), json);
    WriteUnlessEmpty("ServiceSubset", split.subset(), json);
    json.EndObject();
  }
  json.EndArray();
  WriteEntryMeta(splitter.meta(), json);
}

void WriteListener(const IngressGateway::Listener& listener, JsonWriter& json) {
  json.BeginObject();
  json.IntField("Port", listener.port());
  json.Field("Protocol", listener.protocol());
  json.BeginArray("Services");
  for (const auto& service : listener.services()) {
    json.BeginObject();
    json.Field("Name", service.name());
    service.hosts().empty() ? json.RawField("Hosts", "null")
                            : json.StringsField("Hosts", service.hosts());
    json.EndObject();
  }
  json.EndArray();
  json.EndObject();
}

void WriteGateway(const IngressGateway& gateway, JsonWriter& json) {
  json.BeginObject("TLS");
  json.BoolField("Enabled", gateway.tls_enabled());
  json.EndObject();
  WriteEntryMeta(gateway.meta(), json);
  json.BeginArray("Listeners");
  for (const auto& listener : gateway.listeners()) WriteListener(listener, json);
  json.EndArray();
}

}  // namespace

absl::StatusOr<catalog::v1::ConfigEntry> ParseConfigEntryBody(const std::string& body) {
  ASSIGN_OR_RETURN(const EntryJson value, ParseJsonBody(body));
  std::string given;
  RETURN_IF_ERROR(ObjectReader(value, "ConfigEntry").String("Kind", given).IgnoreOthers().Finish());
  const std::optional<registry::EntryKind> kind = registry::ParseEntryKind(given);
  if (!kind) return absl::InvalidArgumentError(DescribeUnsupportedKind(given));
  catalog::v1::ConfigEntry entry;
  switch (*kind) {
    case registry::EntryKind::kGateway:
      RETURN_IF_ERROR(ReadGateway(value, *entry.mutable_gateway()));
      break;
    case registry::EntryKind::kResolver:
      RETURN_IF_ERROR(ReadResolver(value, *entry.mutable_resolver()));
      break;
    case registry::EntryKind::kSplitter:
      RETURN_IF_ERROR(ReadSplitter(value, *entry.mutable_splitter()));
      break;
  }
  return entry;
}

void WriteConfigEntry(const registry::ConfigEntry& entry, JsonWriter& json) {
  json.BeginObject();
  json.Field("Kind", registry::EntryKindName(entry.kind));
  json.Field("Name", entry.name());
  if (entry.definition.has_gateway()) WriteGateway(entry.definition.gateway(), json);
  if (entry.definition.has_resolver()) WriteResolver(entry.definition.resolver(), json);
  if (entry.definition.has_splitter()) WriteSplitter(entry.definition.splitter(), json);
  json.UintField("CreateIndex", entry.create_index);
  json.UintField("ModifyIndex", entry.modify_index);
  json.EndObject();
}

std::string DescribeUnsupportedKind(std::string_view kind) {
  return absl::StrFormat(
      "unsupported configuration entry kind \"%s\"; expected a Kind of \"service-resolver\", "
      "\"service-splitter\" or \"ingress-gateway\"",
      ToUtf8(kind, 64));
}

}  // namespace pharos::http
