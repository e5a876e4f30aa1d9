#include "config/load/consul_settings.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "base/text/text.h"
#include "config/syntax/map_builder.h"
#include "net/discover/discover.h"

namespace pharos::agent {
namespace {

// Consul listens on both address families for either wildcard.
void CoverBothFamilies(const Machine& machine, Value& addresses) {
  const bool has_ipv6 = std::ranges::any_of(
      machine.interfaces, [](const InterfaceAddress& each) { return !each.address.is_v4(); });
  if (has_ipv6 && IsOneOf(addresses.text, {"0.0.0.0", "::", "[::]"})) addresses.text = "0.0.0.0 ::";
}

std::string DefinitionId(const Value& definition) {
  for (const char* key : {"id", "name"}) {
    for (const Entry& field : definition.map) {
      if (absl::EqualsIgnoreCase(field.key, key) && !field.value.text.empty())
        return field.value.text;
    }
  }
  return "";
}

}  // namespace

void AdaptConsulSettings(const Machine& machine, Value& settings,
                         std::vector<std::string>& warnings) {
  MapBuilder adapted(settings.at);
  Value joins = Value::List(settings.at);
  for (auto& [key, at, value] : settings.map) {
    if (key == "client_addr") CoverBothFamilies(machine, value);
    if (key == "addresses") {
      for (Entry& listener : value.map) CoverBothFamilies(machine, listener.value);
    }
    if (key == "log_file" && value.text.ends_with('/')) value.text += "consul.log";
    // These may still lead to Consul's servers, and a failed start_join would end the agent.
    if (IsOneOf(key, {"start_join", "retry_join"})) {
      joins.at = value.at;
      joins.list.insert(joins.list.end(), value.list.begin(), value.list.end());
    } else if (!IsOneOf(key, {"start_join_wan", "retry_join_wan"})) {
      adapted.Set(key, at, std::move(value));
    }
  }
  const size_t skipped = std::erase_if(joins.list, [&warnings](const Value& join) {
    if (!net::IsDiscovery(join.text)) return false;
    const absl::Status usable = net::CheckDiscovery(join.text);
    if (usable.ok()) return false;
    warnings.push_back(absl::StrFormat(
        "retry_join: %s. The entry is skipped; the agent rejoins the members that it last knew",
        usable.message()));
    return true;
  });
  if (skipped > 0) adapted.Set("rejoin_after_leave", joins.at, Value::Bool(joins.at, true));
  adapted.Set("retry_join", joins.at, joins);
  settings = std::move(adapted).Take();
}

void DropReplacedDefinitions(Value& settings) {
  for (auto& [key, at, value] : settings.map) {
    if (!IsOneOf(key, {"services", "checks"})) continue;
    std::set<std::string> later;
    for (size_t i = value.list.size(); i-- > 0;) {
      const std::string id = DefinitionId(value.list[i]);
      if (!id.empty() && !later.insert(id).second)
        value.list.erase(value.list.begin() + static_cast<ptrdiff_t>(i));
    }
  }
}

}  // namespace pharos::agent
