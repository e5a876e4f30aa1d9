#include "cli/takeover/answers.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "cli/client/dns_client.h"
#include "cli/import/import_json.h"

namespace pharos::agent {
namespace {

std::string NodeName(const Config& config) {
  return absl::StrCat(config.node_name, ".node.", config.dns.domain);
}

std::string ServiceName(const Config& config, const std::string& service) {
  return absl::StrCat(service, ".service.", config.dns.domain);
}

bool IsResolved(const Config& config, const std::string& name) {
  if (config.ports.dns <= 0 || config.addresses.dns.empty()) return false;
  bool over_tcp = false;
  // Linux takes the unspecified address for the local one.
  const absl::StatusOr<LookupReply> reply =
      AskDns({.server = {config.addresses.dns[0], static_cast<uint16_t>(config.ports.dns)},
              .name = name,
              .type = name != NodeName(config)        ? "SRV"
                      : config.advertise_addr.is_v4() ? "A"
                                                      : "AAAA",
              .timeout = absl::Seconds(2),
              .short_form = true},
             over_tcp);
  return reply.ok() && reply->no_error && !reply->text.empty();
}

}  // namespace

std::vector<std::string> ResolvedNames(const Config& config, const CatalogNode& entry) {
  if (!IsResolved(config, NodeName(config))) return {};
  std::set<std::string> services;
  for (const auto& [id, instance] : entry.Instances()) {
    if (instance.is_healthy()) services.insert(TextField(entry.services[id], "Service"));
  }
  std::vector<std::string> names = {NodeName(config)};
  for (const std::string& service : services) {
    if (IsResolved(config, ServiceName(config, service)))
      names.push_back(ServiceName(config, service));
  }
  return names;
}

absl::Status CompareInstances(const Journal& journal, const AgentState& all,
                              const CatalogNode& entry) {
  NodeInstances now = entry.Instances();
  for (const auto& [id, before] : journal.instances()) {
    if (!all.services.contains(id)) continue;
    if (!now.contains(id))
      return absl::UnavailableError(absl::StrFormat("the instance %s is missing", id));
    nlohmann::json expected = nlohmann::json::parse(before.description(), nullptr, false);
    if (expected.is_object()) expected.erase("Checks");  // A stored journal may have them.
    if (now[id].description() != expected.dump()) {
      return absl::UnavailableError(absl::StrFormat("the instance %s is %s instead of %s", id,
                                                    now[id].description(), before.description()));
    }
  }
  for (const auto& [id, before] : journal.statuses()) {
    if (!all.checks.contains(id) || entry.StatusOf(id) == before) continue;
    return absl::UnavailableError(
        absl::StrFormat("the check %s was %s, but is %s, with the output \"%s\"", id, before,
                        entry.Check(id).value("Status", "missing"),
                        TextField(entry.Check(id), "Output").substr(0, 300)));
  }
  return absl::OkStatus();
}

absl::Status CompareNames(const Journal& journal, const AgentState& all, const Config& config) {
  if (config.ports.dns <= 0) return absl::OkStatus();
  std::set<std::string> wanted = {NodeName(config)};
  for (const auto& [id, service] : all.services) wanted.insert(ServiceName(config, service.name));
  for (const std::string& name : journal.names()) {
    if (wanted.contains(name) && !IsResolved(config, name))
      return absl::UnavailableError(absl::StrFormat("the local agent does not resolve %s", name));
  }
  return absl::OkStatus();
}

}  // namespace pharos::agent
