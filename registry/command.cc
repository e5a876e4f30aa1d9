#include "registry/command.h"

#include <algorithm>
#include <set>
#include <string>
#include <string_view>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "base/text/go_duration.h"
#include "base/text/utf8.h"
#include "registry/message_text.h"
#include "registry/named_ports.h"
#include "registry/snapshot/config_entry.h"
#include "registry/snapshot/prepared_query.h"

namespace pharos::registry {
namespace {

using catalog::v1::Command;

constexpr int kMetaPairsMax = 64;
constexpr size_t kMetaKeyOctetsMax = 128;
constexpr size_t kMetaValueOctetsMax = 512;
constexpr size_t kProxyBytesMax = size_t{1} << 20;
constexpr int kTaggedAddressesMax = 64;
constexpr uint32_t kPortMax = 65535;
constexpr int kRecordsMax = 1 << 17;  // Services, or checks, of one registration.
constexpr int kBatchMax = 1 << 20;
constexpr size_t kSubsetNameBytesMax = 63;
constexpr size_t kSteeringEntryBytesMax = size_t{64} << 10;

absl::Status Invalid(std::string_view field, std::string_view given, std::string_view expected) {
  // What was given may be long or hostile; its beginning is enough to find it.
  return absl::InvalidArgumentError(
      absl::StrFormat("%s is \"%s\"; expected %s", field, ToUtf8(given, 64), expected));
}

absl::Status CheckText(std::string_view field, std::string_view value, size_t octets_max) {
  if (value.size() <= octets_max) return absl::OkStatus();
  return Invalid(field, value, absl::StrFormat("at most %d bytes", octets_max));
}

absl::Status CheckCount(std::string_view field, int count, int max, std::string_view of) {
  if (count <= max) return absl::OkStatus();
  return Invalid(field, absl::StrFormat("%d %s", count, of),
                 absl::StrFormat("at most %d %s", max, of));
}

absl::Status CheckRequired(std::string_view field, std::string_view value, size_t octets_max) {
  if (value.empty()) return Invalid(field, value, "a non-empty string");
  return CheckText(field, value, octets_max);
}

template <typename Map>
absl::Status CheckMeta(std::string_view field, const Map& meta) {
  if (static_cast<int>(meta.size()) > kMetaPairsMax) {
    return Invalid(field, absl::StrFormat("%d pairs", meta.size()),
                   absl::StrFormat("at most %d pairs", kMetaPairsMax));
  }
  for (const auto& [key, value] : meta) {
    RETURN_IF_ERROR(CheckRequired(absl::StrFormat("a key of %s", field), key, kMetaKeyOctetsMax));
    RETURN_IF_ERROR(
        CheckText(absl::StrFormat("%s[\"%s\"]", field, key), value, kMetaValueOctetsMax));
  }
  return absl::OkStatus();
}

absl::Status CheckLocality(std::string_view field, const catalog::v1::Locality& locality) {
  RETURN_IF_ERROR(CheckText(absl::StrFormat("%s.region", field), locality.region(), kNameBytesMax));
  return CheckText(absl::StrFormat("%s.zone", field), locality.zone(), kNameBytesMax);
}

absl::Status CheckNode(const catalog::v1::Node& node, bool identifies_only) {
  RETURN_IF_ERROR(CheckRequired("node.name", node.name(), kNameBytesMax));
  RETURN_IF_ERROR(CheckText("node.id", node.id(), kNameBytesMax));
  if (!identifies_only) {
    RETURN_IF_ERROR(CheckRequired("node.address", node.address(), kNameBytesMax));
  }
  RETURN_IF_ERROR(CheckMeta("node.meta", node.meta()));
  RETURN_IF_ERROR(CheckLocality("node.locality", node.locality()));
  RETURN_IF_ERROR(CheckText("node.datacenter", node.datacenter(), kNameBytesMax));
  RETURN_IF_ERROR(CheckCount("node.tagged_addresses",
                             static_cast<int>(node.tagged_addresses().size()), kTaggedAddressesMax,
                             "addresses"));
  for (const auto& [name, address] : node.tagged_addresses()) {
    RETURN_IF_ERROR(CheckText("node.tagged_addresses", name, kNameBytesMax));
    RETURN_IF_ERROR(CheckText("node.tagged_addresses", address, kNameBytesMax));
  }
  return absl::OkStatus();
}

absl::Status CheckService(const catalog::v1::Service& service) {
  RETURN_IF_ERROR(CheckRequired("service.name", service.name(), kNameBytesMax));
  RETURN_IF_ERROR(CheckText("service.id", service.id(), kNameBytesMax));
  RETURN_IF_ERROR(CheckText("service.address", service.address(), kNameBytesMax));
  if (service.port() > kPortMax) {
    return Invalid("service.port", absl::StrFormat("%d", service.port()), "a port from 0 to 65535");
  }
  RETURN_IF_ERROR(CheckText("service.kind", service.kind(), kNameBytesMax));
  RETURN_IF_ERROR(CheckText("service.socket_path", service.socket_path(), kNameBytesMax));
  RETURN_IF_ERROR(
      CheckText("service.proxy_destination", service.proxy_destination(), kNameBytesMax));
  RETURN_IF_ERROR(CheckText("service.proxy", service.proxy(), kProxyBytesMax));
  RETURN_IF_ERROR(DefaultPort(PortsOf(service), static_cast<int>(service.port())).status());
  RETURN_IF_ERROR(CheckLocality("service.locality", service.locality()));
  RETURN_IF_ERROR(CheckCount("service.tags", service.tags_size(), kTagsMax, "tags"));
  for (const std::string& tag : service.tags()) {
    RETURN_IF_ERROR(CheckText("service.tags", tag, kTagBytesMax));
  }
  RETURN_IF_ERROR(CheckCount("service.tagged_addresses",
                             static_cast<int>(service.tagged_addresses().size()),
                             kTaggedAddressesMax, "addresses"));
  for (const auto& [name, tagged] : service.tagged_addresses()) {
    RETURN_IF_ERROR(CheckText("service.tagged_addresses", name, kNameBytesMax));
    RETURN_IF_ERROR(CheckText("service.tagged_addresses", tagged.address(), kNameBytesMax));
    if (tagged.port() > kPortMax) {
      return Invalid(absl::StrFormat("service.tagged_addresses[\"%s\"].port", name),
                     absl::StrFormat("%d", tagged.port()), "a port from 0 to 65535");
    }
  }
  return CheckMeta("service.meta", service.meta());
}

absl::Status CheckHealthCheck(const catalog::v1::HealthCheck& check) {
  RETURN_IF_ERROR(CheckRequired("check.id", check.id(), kNameBytesMax));
  RETURN_IF_ERROR(CheckText("check.name", check.name(), kNameBytesMax));
  RETURN_IF_ERROR(CheckText("check.service_id", check.service_id(), kNameBytesMax));
  RETURN_IF_ERROR(CheckText("check.notes", check.notes(), kTextOctetsMax));
  RETURN_IF_ERROR(CheckText("check.output", check.output(), kTextOctetsMax));
  RETURN_IF_ERROR(CheckText("check.type", check.type(), kNameBytesMax));
  RETURN_IF_ERROR(CheckText("check.interval", check.interval(), kNameBytesMax));
  RETURN_IF_ERROR(CheckText("check.timeout", check.timeout(), kNameBytesMax));
  RETURN_IF_ERROR(CheckText("check.definition", check.definition(), kTextOctetsMax));
  if (!catalog::v1::HealthStatus_IsValid(check.status())) {
    return Invalid("check.status", absl::StrFormat("%d", static_cast<int>(check.status())),
                   "passing, warning or critical");
  }
  return absl::OkStatus();
}

template <typename List>
absl::Status CheckTexts(std::string_view field, const List& list, std::string_view of) {
  RETURN_IF_ERROR(CheckCount(field, list.size(), kTagsMax, of));
  for (const std::string& text : list) RETURN_IF_ERROR(CheckText(field, text, kNameBytesMax));
  return absl::OkStatus();
}

absl::Status CheckQuery(const catalog::v1::PreparedQuery& query) {
  RETURN_IF_ERROR(CheckRequired("ID", query.id(), kNameBytesMax));
  RETURN_IF_ERROR(CheckText("Name", query.name(), kNameBytesMax));
  RETURN_IF_ERROR(CheckText("Session", query.session(), kNameBytesMax));
  RETURN_IF_ERROR(CheckText("Token", query.token(), kNameBytesMax));
  RETURN_IF_ERROR(CheckText("Template.Regexp", query.template_().regexp(), kTextOctetsMax));
  const catalog::v1::PreparedQuery::Selection& service = query.service();
  RETURN_IF_ERROR(CheckRequired("Service.Service", service.service(), kNameBytesMax));
  RETURN_IF_ERROR(CheckText("Service.Near", service.near(), kNameBytesMax));
  if (service.failover().nearest_n() < 0) {
    return Invalid("Service.Failover.NearestN",
                   absl::StrFormat("%d", service.failover().nearest_n()), "a non-negative number");
  }
  RETURN_IF_ERROR(
      CheckTexts("Service.Failover.Datacenters", service.failover().datacenters(), "datacenters"));
  RETURN_IF_ERROR(CheckTexts("Service.Tags", service.tags(), "tags"));
  RETURN_IF_ERROR(CheckTexts("Service.IgnoreCheckIDs", service.ignore_check_ids(), "checks"));
  RETURN_IF_ERROR(CheckMeta("Service.NodeMeta", service.node_meta()));
  RETURN_IF_ERROR(CheckMeta("Service.ServiceMeta", service.service_meta()));
  return MakePreparedQuery(query).status();
}

absl::Status CheckIngress(const catalog::v1::IngressGateway& gateway) {
  RETURN_IF_ERROR(CheckCount("Listeners", gateway.listeners_size(), kTagsMax, "listeners"));
  for (const auto& listener : gateway.listeners()) {
    if (listener.port() > kPortMax) {
      return Invalid("Listeners.Port", absl::StrFormat("%d", listener.port()),
                     "a port from 0 to 65535");
    }
    RETURN_IF_ERROR(CheckText("Listeners.Protocol", listener.protocol(), kNameBytesMax));
    RETURN_IF_ERROR(
        CheckCount("Listeners.Services", listener.services_size(), kTagsMax, "services"));
    for (const auto& service : listener.services()) {
      RETURN_IF_ERROR(CheckRequired("Listeners.Services.Name", service.name(), kNameBytesMax));
      RETURN_IF_ERROR(CheckTexts("Listeners.Services.Hosts", service.hosts(), "hosts"));
    }
  }
  return absl::OkStatus();
}

absl::Status CheckSubsetName(std::string_view field, const std::string& name) {
  const auto is_allowed = [](char c) {
    return absl::ascii_islower(c) || absl::ascii_isdigit(c) || c == '-';
  };
  if (!name.empty() && name.size() <= kSubsetNameBytesMax && name.front() != '-' &&
      name.back() != '-' && std::ranges::all_of(name, is_allowed)) {
    return absl::OkStatus();
  }
  return Invalid(field, name,
                 absl::StrFormat("at most %d lower-case letters, digits and inner hyphens",
                                 kSubsetNameBytesMax));
}

absl::Status CheckDestination(const std::string& field, const std::string& service,
                              const std::string& subset, const std::string& datacenter) {
  RETURN_IF_ERROR(CheckText(field + ".Service", service, kNameBytesMax));
  RETURN_IF_ERROR(CheckText(field + ".Datacenter", datacenter, kNameBytesMax));
  return subset.empty() ? absl::OkStatus() : CheckSubsetName(field + ".ServiceSubset", subset);
}

absl::Status CheckOwnSubset(const catalog::v1::ServiceResolver& resolver, std::string_view field,
                            const std::string& subset) {
  if (subset.empty() || resolver.subsets().contains(subset)) return absl::OkStatus();
  return Invalid(field, subset, "one of Subsets");
}

absl::Status CheckResolverTarget(const catalog::v1::ServiceResolver& resolver,
                                 const std::string& field, const catalog::v1::ServiceTarget& to) {
  if (to.service().empty() && to.subset().empty() && to.datacenter().empty()) {
    return absl::InvalidArgumentError(
        absl::StrFormat("%s is empty; expected a service, a subset or a datacenter", field));
  }
  RETURN_IF_ERROR(CheckDestination(field, to.service(), to.subset(), to.datacenter()));
  const bool is_own =
      to.datacenter().empty() &&
      (to.service().empty() || absl::EqualsIgnoreCase(to.service(), resolver.name()));
  return is_own ? CheckOwnSubset(resolver, field + ".ServiceSubset", to.subset())
                : absl::OkStatus();
}

absl::Status CheckFailover(const catalog::v1::ServiceResolver& resolver, const std::string& subset,
                           const catalog::v1::ServiceResolver::Failover& failover) {
  if (subset != kEverySubset && !resolver.subsets().contains(subset))
    return Invalid("a key of Failover", subset, "one of Subsets, or \"*\"");
  const std::string field = absl::StrFormat("Failover[\"%s\"]", subset);
  catalog::v1::ServiceTarget plain;
  plain.set_service(failover.service());
  plain.set_subset(failover.subset());
  for (const std::string& datacenter : failover.datacenters()) {
    RETURN_IF_ERROR(CheckRequired(field + ".Datacenters", datacenter, kNameBytesMax));
    plain.set_datacenter(datacenter);
  }
  if (failover.targets().empty()) return CheckResolverTarget(resolver, field, plain);
  if (plain.ByteSizeLong() > 0) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "%s has Targets beside Service, ServiceSubset or Datacenters; expected only one form",
        field));
  }
  for (const catalog::v1::ServiceTarget& target : failover.targets())
    RETURN_IF_ERROR(CheckResolverTarget(resolver, field + ".Targets", target));
  return absl::OkStatus();
}

absl::Status CheckResolver(const catalog::v1::ServiceResolver& resolver) {
  RETURN_IF_ERROR(CheckMeta("Meta", resolver.meta()));
  for (const auto& [name, subset] : resolver.subsets())
    RETURN_IF_ERROR(CheckSubsetName("a key of Subsets", name));
  RETURN_IF_ERROR(CheckOwnSubset(resolver, "DefaultSubset", resolver.default_subset()));
  if (resolver.has_redirect()) {
    if (!resolver.failover().empty())
      return absl::InvalidArgumentError("Redirect and Failover cannot both be set");
    RETURN_IF_ERROR(CheckResolverTarget(resolver, "Redirect", resolver.redirect()));
  }
  for (const auto& [subset, failover] : resolver.failover())
    RETURN_IF_ERROR(CheckFailover(resolver, subset, failover));
  if (resolver.connect_timeout().empty()) return absl::OkStatus();
  const absl::StatusOr<absl::Duration> timeout = ParseGoDuration(resolver.connect_timeout());
  if (timeout.ok() && *timeout >= absl::ZeroDuration()) return absl::OkStatus();
  return Invalid("ConnectTimeout", resolver.connect_timeout(), "a non-negative duration");
}

absl::Status CheckSplitter(const catalog::v1::ServiceSplitter& splitter) {
  RETURN_IF_ERROR(CheckMeta("Meta", splitter.meta()));
  if (splitter.splits().empty())
    return absl::InvalidArgumentError("Splits is empty; expected at least one split");
  std::set<std::pair<std::string, std::string>> seen;
  uint64_t sum = 0;
  for (const auto& split : splitter.splits()) {
    RETURN_IF_ERROR(CheckDestination("Splits", split.service(), split.subset(), ""));
    const std::string& service = split.service().empty() ? splitter.name() : split.service();
    if (!seen.emplace(absl::AsciiStrToLower(service), split.subset()).second) {
      return absl::InvalidArgumentError(absl::StrFormat(
          "Splits has service \"%s\" with subset \"%s\" twice; expected each destination once",
          ToUtf8(service, 64), split.subset()));
    }
    sum += split.weight();
  }
  if (sum == kSplitWeightSum) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrFormat("the sum of Splits.Weight is %g; expected 100",
                      100.0 * static_cast<double>(sum) / kSplitWeightSum));
}

absl::Status CheckEntryChange(const Command& command) {
  const std::optional<EntryChange> change = EntryChangeOf(command);
  if (!change) return absl::InvalidArgumentError("the kind of the entry is not known");
  RETURN_IF_ERROR(CheckRequired("Name", change->name, kNameBytesMax));
  if (!change->definition) return absl::OkStatus();
  const catalog::v1::ConfigEntry& entry = *change->definition;
  if (entry.has_gateway()) return CheckIngress(entry.gateway());
  if (absl::EqualsIgnoreCase(change->name, "consul") || change->name == "*")
    return Invalid("Name", change->name, "the name of one service, other than that of the servers");
  if (entry.ByteSizeLong() > kSteeringEntryBytesMax) {
    return absl::InvalidArgumentError(absl::StrFormat("the entry has %d bytes; expected at most %d",
                                                      entry.ByteSizeLong(),
                                                      kSteeringEntryBytesMax));
  }
  RETURN_IF_ERROR(entry.has_resolver() ? CheckResolver(entry.resolver())
                                       : CheckSplitter(entry.splitter()));
  return MakeConfigEntry(entry).status();
}

absl::Status CheckOne(const Command& command) {
  switch (command.change_case()) {
    case Command::kRegister: {
      const catalog::v1::Register& change = command.register_();
      RETURN_IF_ERROR(CheckNode(change.node(), change.skip_node_update()));
      RETURN_IF_ERROR(
          CheckCount("services", change.services_size(), kRecordsMax, "in one registration"));
      RETURN_IF_ERROR(
          CheckCount("checks", change.checks_size(), kRecordsMax, "in one registration"));
      for (const auto& service : change.services()) RETURN_IF_ERROR(CheckService(service));
      for (const auto& check : change.checks()) RETURN_IF_ERROR(CheckHealthCheck(check));
      return absl::OkStatus();
    }
    case Command::kDeregister: {
      const catalog::v1::Deregister& change = command.deregister();
      RETURN_IF_ERROR(CheckText("service_id", change.service_id(), kNameBytesMax));
      RETURN_IF_ERROR(CheckText("check_id", change.check_id(), kNameBytesMax));
      return CheckRequired("node", change.node(), kNameBytesMax);
    }
    case Command::kSetPreparedQuery:
      return CheckQuery(command.set_prepared_query().query());
    case Command::kDeletePreparedQuery:
      return CheckRequired("ID", command.delete_prepared_query().id(), kNameBytesMax);
    case Command::kSetIngressGateway:
    case Command::kDeleteIngressGateway:
    case Command::kSetEntry:
    case Command::kDeleteEntry:
      return CheckEntryChange(command);
    case Command::kAcl:
      return absl::OkStatus();  // What it needs is said by whom it is applied
                                // (registry/acl/acl_state.h).
    case Command::kBatch:
      return absl::InvalidArgumentError(
          "a batch contains another batch; expected individual changes");
    case Command::CHANGE_NOT_SET:
      break;
  }
  return absl::InvalidArgumentError(
      "the command is empty; expected a registration, a deregistration, a prepared query, a "
      "configuration entry or a batch of these");
}

}  // namespace

absl::Status ValidateCommand(const Command& command) {
  if (command.change_case() != Command::kBatch) return CheckOne(command);
  if (command.batch().commands_size() > kBatchMax) {
    return Invalid("batch", absl::StrFormat("%d commands", command.batch().commands_size()),
                   absl::StrFormat("at most %d commands", kBatchMax));
  }
  for (const Command& single : command.batch().commands()) RETURN_IF_ERROR(CheckOne(single));
  return absl::OkStatus();
}

absl::Status PrepareCommand(Command& command) {
  RETURN_IF_ERROR(RepairText(command));
  return ValidateCommand(command);
}

catalog::v1::HealthStatus StatusOf(Health health) {
  switch (health) {
    case Health::kPassing:
      return catalog::v1::HEALTH_STATUS_PASSING;
    case Health::kWarning:
      return catalog::v1::HEALTH_STATUS_WARNING;
    case Health::kCritical:
      break;
  }
  return catalog::v1::HEALTH_STATUS_CRITICAL;
}

catalog::v1::Command DeregisterOf(const std::string& node, const std::string& service_id,
                                  const std::string& check_id) {
  catalog::v1::Command command;
  catalog::v1::Deregister& change = *command.mutable_deregister();
  change.set_node(node);
  change.set_service_id(service_id);
  change.set_check_id(check_id);
  return command;
}

}  // namespace pharos::registry
