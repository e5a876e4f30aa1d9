// Words for each step of an answer. Only for answers that are to be explained: they may allocate.

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "dns/answer/answerer.h"
#include "dns/answer/explanation.h"
#include "registry/check_output.h"
#include "registry/named_ports.h"
#include "registry/prepared_query.h"
#include "registry/records.h"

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

std::string RcodeText(Rcode rcode) {
  if (rcode == Rcode::kServFail) return "SERVFAIL";
  if (rcode == Rcode::kRefused) return "REFUSED";
  return absl::StrFormat("rcode %d", static_cast<int>(rcode));
}

std::string WhyText(const ExtendedError& why) {
  if (!why.text.empty()) return std::string(why.text);
  if (why.code == InfoCode::kNotReady) return "this agent has no catalog yet";
  if (why.code == InfoCode::kNotAuthoritative) {
    return "the name is outside this agent's zones, and no recursor is configured for it";
  }
  return absl::StrFormat("extended error %d", static_cast<int>(why.code));
}

std::string_view HealthText(registry::Health health) {
  if (health == registry::Health::kPassing) return "passing";
  return health == registry::Health::kWarning ? "warning" : "critical";
}

std::string Describe(const Instance& instance, std::string_view port_name) {
  const registry::NamedPort* const named = registry::FindPort(*instance.service, port_name);
  const registry::CompactString& own = instance.service->address;
  return absl::StrFormat("%s on %s (%s port %d), %s", instance.service->id, instance.node->name,
                         own.empty() ? instance.node->address : own,
                         named == nullptr ? instance.service->port : named->port,
                         HealthText(instance.health));
}

// The checks of the instance, or of its node, that do not pass.
std::string FailingChecks(const registry::Snapshot& snapshot, const Instance& instance) {
  const auto* node = snapshot.FindNode(registry::LowerCase(instance.node->name));
  if (node == nullptr) return {};
  std::vector<std::string> failing;
  for (const std::string_view service_id : {std::string_view(), instance.service->id.view()}) {
    for (const registry::HealthCheck* check : node->ChecksOf(service_id)) {
      if (check->status == registry::Health::kPassing) continue;
      failing.push_back(registry::DescribeFailure(*check));
    }
  }
  return absl::StrJoin(failing, "; ");
}

std::string_view IncludeText(Include include) {
  if (include == Include::kPassing) return "only passing instances are included (only_passing)";
  return include == Include::kHealthy ? "critical instances are excluded"
                                      : "all instances are included";
}

}  // namespace

void Answerer::Tell(std::string_view topic, std::string text) const {
  context_.explanation->Add(std::string(topic), std::move(text));
}

void Answerer::ExplainForm() const {
  std::string text = absl::StrFormat("%s is %s", query_.qname.ToText(), FormText(question_.form));
  if (!question_.name.empty()) absl::StrAppendFormat(&text, ": \"%s\"", question_.name);
  if (!question_.tag.empty()) absl::StrAppendFormat(&text, ", with tag \"%s\"", question_.tag);
  if (!question_.port.empty()) absl::StrAppendFormat(&text, ", with port \"%s\"", question_.port);
  if (!question_.datacenter.empty()) {
    absl::StrAppendFormat(&text, ", in datacenter \"%s\"", question_.datacenter);
  }
  // A name of another datacenter is read here and there.
  if (std::ranges::count(context_.explanation->steps(), text, &Explanation::Step::text) == 0) {
    Tell("name", std::move(text));
  }
  const bool outside = question_.form == NameForm::kOutside;
  if (outside || question_.form == NameForm::kNone) return ExplainZone();
  if (question_.zone != nullptr && !KnowsDatacenter()) ExplainDatacenter();
}

void Answerer::ExplainQuery(const registry::ResolvedQuery& resolved) const {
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
    const registry::Node* nearest = FindNearest(selection.near());
    absl::StrAppendFormat(&text, ", near %s%s", selection.near(),
                          nearest == nullptr ? " (unknown node)" : "");
  }
  Tell("query", std::move(text));
}

void Answerer::ExplainCandidates(const Candidates& candidates) const {
  const auto& everyone = candidates.records->everyone;
  const size_t total = std::max(candidates.instances.size(), everyone.size());
  Tell("instances", absl::StrFormat("%d of %d instances match%s; %d healthy; %s", everyone.size(),
                                    total, question_.tag.empty() ? "" : " the tag",
                                    everyone.healthy_count(), IncludeText(candidates.include)));
  const Include usual = config_.only_passing ? Include::kPassing : Include::kHealthy;
  if (config_.panic_percent > 0 && candidates.include == Include::kAll &&
      everyone.Count(usual) < everyone.size()) {
    Tell("panic",
         absl::StrFormat(
             "fewer than %d percent are healthy (panic_threshold), so all instances are included",
             config_.panic_percent));
  }
  // Of a large service, only the matching instances are listed, the least healthy first.
  const bool is_large = everyone.tree() != nullptr;
  const size_t listed = is_large ? everyone.size() : total;
  const size_t explained = std::min(listed, kInstancesExplained);
  for (size_t i = 0; i < explained; ++i) {
    const Instance& instance =
        is_large ? everyone.Nth(candidates.instances, listed - 1 - i) : candidates.instances[i];
    std::string text = Describe(instance, question_.port);
    if (!is_large && std::ranges::count(everyone.positions(), i) == 0) {
      absl::StrAppendFormat(&text, ": excluded, does not have the tag \"%s\"", question_.tag);
    } else if (!registry::IsIncluded(instance.health, candidates.include)) {
      absl::StrAppend(&text, ": excluded, ", FailingChecks(snapshot_, instance));
    } else if (query_.qtype == RrType::kSrv
                   ? instance.srv_target == registry::SrvTarget::kNone
                   : KindFor(instance.dns, query_.qtype) == registry::AddressKind::kNone) {
      absl::StrAppend(&text, ": healthy, but has no address for this record type");
    } else {
      absl::StrAppend(&text, ": included");
    }
    Tell("instance", std::move(text));
  }
  if (explained < listed) Tell("instance", absl::StrFormat("and %d more", listed - explained));
  ExplainOrder(candidates);
  Tell("ttl", absl::StrFormat("the answer's TTL is %d s", candidates.ttl_s));
}

void Answerer::ExplainOrder(const Candidates& candidates) const {
  std::string text = candidates.records->everyone.weighted() ? "weighted random" : "random";
  if (candidates.nearest != nullptr) {
    absl::StrAppendFormat(&text, "; instances on node %s first%s", candidates.nearest->name,
                          config_.round_trips == nullptr ? "" : ", then the nearest ones");
  }
  if (config_.locality == LocalityPreference::kPrefer) {
    absl::StrAppendFormat(
        &text, "; instances in zone \"%s\" of region \"%s\" first, then the rest of the region",
        config_.zone_in_region, config_.region);
  }
  Tell("order", std::move(text));
}

void Answerer::ExplainCut(size_t shown, size_t available, size_t count_limit) const {
  if (shown == available) {
    return Tell("limit", available == 1
                             ? "the only record is returned"
                             : absl::StrFormat("all %d records are returned", available));
  }
  std::string why = absl::StrFormat("the response is limited to %d bytes", limits_.octets_max);
  if (shown >= count_limit) {
    why = limits_.plain_udp
              ? absl::StrFormat("the limit for UDP without EDNS is %d (udp_answer_limit %d)",
                                count_limit, config_.udp_answer_limit)
              : absl::StrFormat("the limit is %d (a_record_limit %d)", count_limit,
                                config_.a_record_limit);
  }
  Tell("limit", absl::StrFormat("%d of %d records are returned: %s", shown, available, why));
}

void Answerer::ExplainTarget(const Name& target) const {
  NameQuestion question;
  ParseNameQuestion(target, query_.qtype, config_, question);
  const std::string_view source = question.zone != nullptr ? "is resolved locally"
                                  : config_.recursion_available
                                      ? "is resolved through the recursors"
                                      : "is external, and no recursors are configured";
  Tell("chain",
       absl::StrFormat("the address is the host name %s, which %s", target.ToText(), source));
}

void Answerer::ExplainReply(Rcode rcode, bool truncated, const ExtendedError* why) const {
  std::string text = rcode == Rcode::kNxDomain ? "NXDOMAIN: no such name"
                     : rcode != Rcode::kNoError
                         ? absl::StrCat(RcodeText(rcode), ": ", why == nullptr ? "" : WhyText(*why))
                     : writer_.answer_count() == 0
                         ? std::string("NODATA: the name exists but has no records of this type")
                         : absl::StrFormat("NOERROR with %d answer%s", writer_.answer_count(),
                                           writer_.answer_count() == 1 ? "" : "s");
  if (rcode == Rcode::kNxDomain || (rcode == Rcode::kNoError && writer_.answer_count() == 0)) {
    absl::StrAppendFormat(&text, "; may be cached for %d s (soa.min_ttl)", config_.soa.minimum_s);
  }
  if (truncated) {
    text += "; truncated (TC), so the client retries over TCP";
  } else if (cut_) {
    text += "; records were omitted without setting TC because enable_truncate is off";
  }
  Tell("reply", std::move(text));
}

}  // namespace pharos::dns
