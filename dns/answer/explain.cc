// Words for each step of an answer. Only for answers that are to be explained: they may allocate.

#include <algorithm>
#include <cmath>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "dns/answer/explain.h"
#include "dns/answer/explanation.h"
#include "dns/wire/type_names.h"
#include "registry/named_ports.h"
#include "registry/records/check_output.h"
#include "registry/records/records.h"
#include "registry/snapshot/prepared_query.h"

namespace pharos::dns {
namespace {

using registry::Include;
using registry::Instance;

constexpr size_t kInstancesExplained = 64;

std::string_view FormText(NameForm form) {
  switch (form) {
    case NameForm::kOutside:
      return "an external name";
    case NameForm::kReverse:
      return "a reverse lookup";
    case NameForm::kApex:
      return "the zone apex";
    case NameForm::kNameServer:
      return "the name server listed in the SOA record";
    case NameForm::kEmptyNonTerminal:
      return "an empty non-terminal (it has only subdomains)";
    case NameForm::kNode:
      return "a node lookup";
    case NameForm::kTag:
      return "a tag label, the parent of SRV names";
    case NameForm::kService:
      return "a service lookup";
    case NameForm::kConnect:
      return "a lookup of a service's mesh proxies";
    case NameForm::kIngress:
      return "a lookup of a service's ingress gateways";
    case NameForm::kPreparedQuery:
      return "a prepared query lookup";
    case NameForm::kAddress:
      return "a hex-encoded address";
    case NameForm::kNone:
      break;
  }
  return "in this agent's zone, but matches no lookup format";
}

std::string WhyText(const ExtendedError& why) {
  if (!why.text.empty()) return std::string(why.text);
  if (why.code == InfoCode::kNotReady) return "this agent has no catalog yet";
  if (why.code == InfoCode::kNotAuthoritative) {
    return "the name is outside this agent's zones, and no recursor is configured for it";
  }
  return absl::StrFormat("extended error %d", static_cast<int>(why.code));
}

const registry::CompactString& AddressOf(const Instance& instance) {
  return instance.service->address.empty() ? instance.node->address : instance.service->address;
}

std::string Describe(const Instance& instance, std::string_view port_name) {
  const registry::NamedPort* const named = registry::FindPort(*instance.service, port_name);
  return absl::StrFormat(
      "%s on %s (%s port %d), %s", instance.service->id, instance.node->name, AddressOf(instance),
      named == nullptr ? instance.service->port : named->port, HealthName(instance.health));
}

// The checks of the instance, or of its node, that do not pass.
// The checks of its node, and then its own.
std::vector<const registry::HealthCheck*> ChecksThatApply(const registry::Snapshot& snapshot,
                                                          const Instance& instance) {
  const auto* node = snapshot.FindNode(registry::LowerCase(instance.node->name));
  if (node == nullptr) return {};
  std::vector<const registry::HealthCheck*> checks;
  for (const std::string_view service_id : {std::string_view(), instance.service->id.view()}) {
    for (const registry::HealthCheck* check : node->ChecksOf(service_id)) checks.push_back(check);
  }
  return checks;
}

std::string FailingChecks(const registry::Snapshot& snapshot, const Instance& instance) {
  std::vector<std::string> failing;
  for (const registry::HealthCheck* check : ChecksThatApply(snapshot, instance)) {
    if (check->status != registry::Health::kPassing)
      failing.push_back(registry::DescribeFailure(*check));
  }
  return absl::StrJoin(failing, "; ");
}

// Names the checks that have a definition, which only the catalog's API stores.
std::string DescribeUnrunChecks(const registry::Snapshot& snapshot, const Instance& instance) {
  std::string text;
  for (const registry::HealthCheck* check : ChecksThatApply(snapshot, instance)) {
    if (check->definition.get().empty() || check->type.empty() || check->type == "session")
      continue;
    absl::StrAppendFormat(
        &text, "; check \"%s\" was registered in the catalog, so no agent runs it", check->id);
  }
  return text;
}

std::string_view IncludeText(Include include) {
  if (include == Include::kPassing) return "only passing instances are included (only_passing)";
  if (include == Include::kUndrained) return "instances in maintenance are excluded";
  return include == Include::kHealthy ? "critical instances are excluded"
                                      : "all instances are included";
}

void ExplainOrder(const Lookup& lookup, const Candidates& candidates) {
  std::string text = candidates.records->everyone.weighted() ? "weighted random" : "random";
  if (candidates.nearest != nullptr) {
    absl::StrAppendFormat(&text, "; instances on node %s first%s", candidates.nearest->name,
                          lookup.config.round_trips == nullptr ? "" : ", then the nearest ones");
  }
  if (lookup.config.locality == LocalityPreference::kPrefer) {
    absl::StrAppendFormat(
        &text, "; instances in zone \"%s\" of region \"%s\" first, then the rest of the region",
        lookup.config.zone_in_region, lookup.config.region);
  }
  lookup.Tell("order", std::move(text));
}

}  // namespace

void ExplainForm(const Lookup& lookup) {
  std::string text =
      absl::StrFormat("%s is %s", lookup.query.qname.ToText(), FormText(lookup.question.form));
  if (!lookup.question.name.empty()) absl::StrAppendFormat(&text, ": \"%s\"", lookup.question.name);
  if (!lookup.question.tag.empty())
    absl::StrAppendFormat(&text, ", with tag \"%s\"", lookup.question.tag);
  if (!lookup.question.port.empty())
    absl::StrAppendFormat(&text, ", with port \"%s\"", lookup.question.port);
  if (!lookup.question.datacenter.empty()) {
    absl::StrAppendFormat(&text, ", in datacenter \"%s\"", lookup.question.datacenter);
  }
  // A name of another datacenter is read here and there.
  if (std::ranges::count(lookup.context.explanation->steps(), text, &Explanation::Step::text) ==
      0) {
    lookup.Tell("name", std::move(text));
  }
  const bool outside = lookup.question.form == NameForm::kOutside;
  if (outside || lookup.question.form == NameForm::kNone) return ExplainZone(lookup);
  if (lookup.question.zone != nullptr && !lookup.KnowsDatacenter()) ExplainDatacenter(lookup);
}

void ExplainQuery(const Lookup& lookup, const registry::ResolvedQuery& resolved) {
  const auto& definition = resolved.definition();
  const auto& selection = definition.service();
  std::string text =
      absl::StrFormat("query \"%s\" (%s)%s looks up %s \"%s\"", definition.name(), definition.id(),
                      resolved.rendered ? ", a template," : "",
                      selection.connect() ? "mesh service" : "service", selection.service());
  if (selection.tags_size() > 0) {
    absl::StrAppendFormat(&text, ", tags %s", absl::StrJoin(selection.tags(), ", "));
  }
  for (const auto& [key, value] : selection.node_meta()) {
    absl::StrAppendFormat(&text, ", node metadata %s = %s", key, value);
  }
  for (const auto& [key, value] : selection.service_meta()) {
    absl::StrAppendFormat(&text, ", service metadata %s = %s", key, value);
  }
  if (selection.only_passing()) text += ", only passing";
  if (!selection.near().empty()) {
    const registry::Node* nearest = lookup.FindNearest(selection.near());
    absl::StrAppendFormat(&text, ", near %s%s", selection.near(),
                          nearest == nullptr ? " (unknown node)" : "");
  }
  lookup.Tell("query", std::move(text));
}

void ExplainSteering(const Lookup& lookup, const registry::Steering& steering) {
  lookup.Tell("steering", lookup.question.tag.empty()
                              ? "a service-resolver or service-splitter steers this name"
                              : "this service is steered, but a tag follows only Redirect");
  for (const registry::SteeredTarget& target : steering.targets) {
    std::string text =
        absl::StrFormat("%s: %.4g%% of lookups", DescribeTarget(target, lookup.config.datacenter),
                        100 * target.share);
    if (!target.is_failover && std::abs(target.weight - target.share) > 1e-9)
      absl::StrAppendFormat(&text, " (normally %.4g%%)", 100 * target.weight);
    if (target.fault == registry::TargetFault::kNone) {
      absl::StrAppendFormat(&text, "; %d of %d instances %s", target.healthy, target.count,
                            target.only_passing() ? "passing" : "healthy");
    } else {
      absl::StrAppendFormat(&text, "; %s", DescribeFault(target.fault));
    }
    if (target.count == 0 && target.subset != nullptr && target.instances != nullptr) {
      text += "; no instance matches the subset's filter";
    }
    lookup.Tell(target.is_failover ? "failover" : "target", std::move(text));
  }
}

void ExplainCandidates(const Lookup& lookup, const registry::Snapshot& catalog,
                       const Candidates& candidates) {
  const auto& everyone = candidates.records->everyone;
  const size_t total = std::max(candidates.instances.size(), everyone.size());
  lookup.Tell("instances",
              absl::StrFormat("%d of %d instances match%s; %d healthy; %s", everyone.size(), total,
                              lookup.question.tag.empty() ? "" : " the tag",
                              everyone.healthy_count(), IncludeText(candidates.include)));
  if (candidates.include == Include::kUndrained) {
    lookup.Tell("panic", absl::StrFormat("fewer than %d percent are healthy (panic_threshold), so "
                                         "failing instances are included",
                                         lookup.config.panic_percent));
  }
  // Of a large service, only the matching instances are listed, the least healthy first.
  const bool is_large = everyone.tree() != nullptr;
  const size_t listed = is_large ? everyone.size() : total;
  const size_t explained = std::min(listed, kInstancesExplained);
  std::string invalid_address;
  for (size_t i = 0; i < explained; ++i) {
    const Instance& instance =
        is_large ? everyone.Nth(candidates.instances, listed - 1 - i) : candidates.instances[i];
    std::string text = Describe(instance, lookup.question.port);
    if (!is_large && std::ranges::count(everyone.positions(), i) == 0) {
      absl::StrAppendFormat(&text, ": excluded, does not have the tag \"%s\"", lookup.question.tag);
    } else if (!registry::IsIncluded(instance, candidates.include)) {
      absl::StrAppend(&text, ": excluded, ", FailingChecks(catalog, instance));
    } else if (instance.srv_target == registry::SrvTarget::kNone) {
      absl::StrAppend(&text, ": healthy, but its address is not an IP address or host name");
      invalid_address = absl::StrFormat(
          "the address \"%s\" of %s is not an IP address or host name; register it without a port "
          "or URL scheme",
          AddressOf(instance), instance.service->id);
    } else if (lookup.query.qtype != RrType::kSrv &&
               KindFor(instance.dns, lookup.query.qtype) == registry::AddressKind::kNone) {
      absl::StrAppend(&text, ": healthy, but has no address for this record type");
    } else {
      absl::StrAppend(&text, ": included");
    }
    lookup.Tell("instance", text + DescribeUnrunChecks(catalog, instance));
  }
  if (explained < listed)
    lookup.Tell("instance", absl::StrFormat("and %d more", listed - explained));
  if (!invalid_address.empty() && candidates.records->srv.Count(candidates.include) == 0)
    lookup.TellCause("address", std::move(invalid_address));
  ExplainOrder(lookup, candidates);
  lookup.Tell("ttl", absl::StrFormat("the answer's TTL is %d s", candidates.ttl_s));
}

void ExplainTarget(const Lookup& lookup, const Name& target) {
  NameQuestion question;
  ParseNameQuestion(target, lookup.query.qtype, lookup.config, question);
  const std::string_view source =
      question.zone != nullptr            ? "is resolved locally"
      : lookup.config.HasRecords(target)  ? "has an own record (dns_config.records)"
      : lookup.config.recursion_available ? "is resolved through the recursors"
                                          : "is external, and no recursors are configured";
  lookup.Tell("chain", absl::StrFormat("the address is the host name %s, which %s", target.ToText(),
                                       source));
}

void ExplainCut(const PendingReply& reply, size_t shown, size_t available, size_t count_limit) {
  if (shown == available) {
    return reply.Tell("limit", available == 1
                                   ? "the only record is returned"
                                   : absl::StrFormat("all %d records are returned", available));
  }
  std::string why = absl::StrFormat("the response is limited to %d bytes", reply.limits.octets_max);
  if (shown >= count_limit) {
    why = reply.limits.plain_udp
              ? absl::StrFormat("the limit for UDP without EDNS is %d (udp_answer_limit %d)",
                                count_limit, reply.config.udp_answer_limit)
              : absl::StrFormat("the limit is %d (a_record_limit %d)", count_limit,
                                reply.config.a_record_limit);
  }
  reply.Tell("limit", absl::StrFormat("%d of %d records are returned: %s", shown, available, why));
}

void ExplainReply(const PendingReply& reply, Rcode rcode, bool truncated,
                  const ExtendedError* why) {
  std::string text = rcode == Rcode::kNxDomain ? "NXDOMAIN: no such name"
                     : rcode != Rcode::kNoError
                         ? absl::StrCat(RcodeName(rcode), ": ", why == nullptr ? "" : WhyText(*why))
                     : reply.writer.answer_count() == 0
                         ? std::string("NODATA: the name exists but has no records of this type")
                         : absl::StrFormat("NOERROR with %d answer%s", reply.writer.answer_count(),
                                           reply.writer.answer_count() == 1 ? "" : "s");
  if (rcode == Rcode::kNxDomain || (rcode == Rcode::kNoError && reply.writer.answer_count() == 0)) {
    absl::StrAppendFormat(&text, "; may be cached for %d s (soa.min_ttl)", reply.negative_ttl_s());
  }
  if (truncated) {
    text += "; truncated (TC), so the client retries over TCP";
  } else if (reply.cut && !reply.is_drawn) {
    text += "; records were omitted without setting TC because enable_truncate is off";
  }
  reply.Tell("reply", std::move(text));
}

}  // namespace pharos::dns
