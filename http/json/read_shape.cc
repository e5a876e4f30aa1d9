#include "http/json/read_shape.h"

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <utility>

namespace pharos::http {
namespace {

using nlohmann::json;

// An entry names all that it is about by members that no write has.
bool IsCheck(const json& entry) { return entry.contains("CheckID") && entry.contains("Status"); }
bool IsInstance(const json& entry) { return entry.contains("ServiceName"); }
bool IsNode(const json& entry) { return entry.contains("Meta") && entry.contains("Node"); }
bool HasNode(const json& entry) {
  const auto node = entry.find("Node");
  return node != entry.end() && node->is_object();
}

// /v1/catalog/service writes a service's members beside the node's: `ServiceTags`, `ServicePort`.
json TakeService(json& entry) {
  constexpr std::string_view kPrefix = "Service";
  json service = json::object();
  for (auto member = entry.begin(); member != entry.end();) {
    const std::string& key = member.key();
    if (!key.starts_with(kPrefix) || key == kPrefix) {
      ++member;
      continue;
    }
    service[key == "ServiceName" ? "Service" : key.substr(kPrefix.size())] =
        std::move(member.value());
    member = entry.erase(member);
  }
  return service;
}

void TakeMember(json& from, const char* name, const char* as, json& to) {
  if (const auto found = from.find(name); found != from.end()) to[as] = std::move(*found);
}

}  // namespace

void MakeRegistration(json& entry) {
  if (!entry.is_object()) return;
  if (HasNode(entry)) {
    json node = std::move(entry["Node"]);
    entry.erase("Node");
    entry.update(node);
  }
  if (IsCheck(entry)) {
    json node = entry.value("Node", json());
    entry = {{"Node", std::move(node)}, {"SkipNodeUpdate", true}, {"Check", std::move(entry)}};
    return;
  }
  if (IsInstance(entry)) entry["Service"] = TakeService(entry);
  if (entry.contains("Meta")) {
    TakeMember(entry, "Meta", "NodeMeta", entry);
    entry.erase("Meta");
  }
}

void MakeDeregistration(json& entry) {
  if (!entry.is_object()) return;
  json what = json::object();
  if (HasNode(entry)) {
    TakeMember(entry["Node"], "Node", "Node", what);
    TakeMember(entry["Node"], "Datacenter", "Datacenter", what);
    const auto service = entry.find("Service");
    if (service != entry.end()) TakeMember(*service, "ID", "ServiceID", what);
  } else if (IsCheck(entry)) {
    TakeMember(entry, "Node", "Node", what);
    TakeMember(entry, "CheckID", "CheckID", what);
  } else if (IsInstance(entry)) {
    for (const char* const name : {"Node", "ServiceID", "Datacenter"}) {
      TakeMember(entry, name, name, what);
    }
  } else if (IsNode(entry)) {
    for (const char* const name : {"Node", "Datacenter"}) TakeMember(entry, name, name, what);
  } else {
    return;
  }
  entry = std::move(what);
}

}  // namespace pharos::http
