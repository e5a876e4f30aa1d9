// /v1/dns/explain: why DNS answers a question as it does.

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "acl/sees.h"
#include "agent/api/agent_api.h"
#include "agent/api/catalog_state.h"
#include "agent/api/lookup_message.h"
#include "agent/api/service_elsewhere.h"
#include "agent/dnssec/signing_status.h"
#include "agent/listen/visible_catalog.h"
#include "agent/local/leases/leases.h"
#include "agent/local/standing.h"
#include "agent/pool/wan_watch.h"
#include "base/random.h"
#include "base/sockets/ip_address.h"
#include "base/status_macros.h"
#include "base/threads/loop_mailbox.h"
#include "cluster/parts/part_cache.h"
#include "dns/answer/answer.h"
#include "dns/answer/explanation.h"
#include "dns/answer/names/name_question.h"
#include "dns/forward/upstreams/upstream_message.h"
#include "dns/pending_queries.h"
#include "dns/querylog/query_log_line.h"
#include "dns/wire/query.h"
#include "dns/wire/type_names.h"
#include "http/api/forward.h"
#include "http/server/errors.h"
#include "http/ui/in_dns.h"
#include "http/ui/row_parts.h"
#include "registry/records/records.h"

namespace pharos::agent {
namespace {

using Shared = std::shared_ptr<http::Exchange>;

constexpr uint32_t kUdpOctetsMax = 65535;
constexpr size_t kExplainedAddressesMax = 64;

// One question as somebody would ask it.
struct Asked {
  std::string name, type;
  Transport transport = Transport::kUdp;
  uint32_t edns_octets = 1232;  // 0: without EDNS.
  IpAddress client = *IpAddress::Parse("127.0.0.1");
};

absl::StatusOr<Asked> ReadAsked(const http::Request& request) {
  Asked asked;
  asked.name = request.Parameter("name").value_or("");
  if (asked.name.empty()) {
    return absl::InvalidArgumentError(
        "name is missing; expected ?name=NAME and optionally &type=TYPE");
  }
  asked.type = request.Parameter("type").value_or("");
  const std::string_view transport = request.Parameter("transport").value_or("udp");
  if (transport == "tcp") asked.transport = Transport::kTcp;
  if (transport != "udp" && transport != "tcp") {
    return absl::InvalidArgumentError(
        absl::StrFormat("transport is \"%s\"; expected udp or tcp", transport.substr(0, 32)));
  }
  if (const auto edns = request.Parameter("edns")) {
    if (!absl::SimpleAtoi(absl::string_view(edns->data(), edns->size()), &asked.edns_octets) ||
        asked.edns_octets > kUdpOctetsMax) {
      return absl::InvalidArgumentError(
          absl::StrFormat("edns is \"%s\"; expected a UDP payload size from 0 to 65535 bytes",
                          edns->substr(0, 32)));
    }
  }
  if (const auto client = request.Parameter("client")) {
    const std::optional<IpAddress> address = IpAddress::Parse(*client);
    if (!address) {
      return absl::InvalidArgumentError(
          absl::StrFormat("client is \"%s\"; expected an IP address", client->substr(0, 64)));
    }
    asked.client = *address;
  }
  return asked;
}

// An upstream and whether it answers, as /v1/dns/cache says.
using UpstreamStates = std::map<std::string, std::string>;

UpstreamStates ReadUpstreamStates(const std::string& stats) {
  UpstreamStates states;
  const nlohmann::json read = nlohmann::json::parse(stats, nullptr, false);
  if (!read.is_object()) return states;
  for (const nlohmann::json& upstream : read.value("Upstreams", nlohmann::json::array())) {
    states[upstream.value("Address", "")] = upstream.value("State", "");
  }
  return states;
}

// Those that are asked about the name and do not answer: `: 10.0.0.2:53 is down`; empty: none.
std::string DownText(const dns::Name& name, const DnsConfig& config, const UpstreamStates& states) {
  const std::vector<dns::Upstream>* asked = &config.recursors;
  size_t zone_octets = 0;
  for (const dns::ForwardZone& zone : config.forward_zones) {
    if (!name.IsAtOrBelow(zone.domain) || zone.domain.size() < zone_octets) continue;
    asked = &zone.upstreams;
    zone_octets = zone.domain.size();
  }
  std::vector<std::string> down;
  bool is_any_failing = false;
  for (const dns::Upstream& upstream : *asked) {
    const auto found = states.find(upstream.ToString());
    if (found == states.end() || found->second == "up") continue;
    down.push_back(absl::StrFormat("%s is %s", found->first, found->second));
    is_any_failing = is_any_failing || found->second == "failing";
  }
  if (down.empty()) return {};
  const char* const none = is_any_failing ? "; none is working: " : "; none is responding: ";
  return (down.size() == asked->size() ? none : ": ") + absl::StrJoin(down, ", ");
}

// The name that selects the upstreams. A DS query goes to those of the parent, if it has any.
dns::Name NameForUpstreams(const dns::Query& query, const dns::AnswerConfig& config) {
  const bool asks_parent = query.qtype == dns::kTypeDs && config.CanForward(query.qname.Parent());
  return asks_parent ? query.qname.Parent() : query.qname;
}

// What becomes of a question that is not ours.
std::string ForwardingText(const Asked& asked, const dns::Name& name,
                           const dns::AnswerConfig& config, const std::string& down) {
  if (!config.MayRecurse(asked.client)) {
    return absl::StrFormat("REFUSED: %s is not in dns_config.allow_recursion",
                           asked.client.ToString());
  }
  const std::string_view whom = config.forward_zones.Find(name) != nullptr
                                    ? "forwarded to the servers of its forward zone"
                                    : "forwarded to the recursors";
  return absl::StrFormat("%s, unless the answer is cached%s", whom, down);
}

using DownOf = std::function<std::string(const dns::Name& name)>;

void TellOutcome(const dns::Handled& handled, const Asked& asked, const dns::Query& query,
                 const dns::AnswerConfig& config, const DownOf& down_of,
                 dns::Explanation& explanation) {
  if (handled.outcome == dns::Outcome::kForward && !handled.from_records) {
    const dns::Name name = NameForUpstreams(query, config);
    explanation.Add("reply", ForwardingText(asked, name, config, down_of(name)));
  }
  for (const dns::UpstreamQuestion& needed : handled.needed) {
    explanation.Add("chain",
                    absl::StrFormat("%s is resolved through the recursors before responding%s",
                                    needed.qname.ToText(), down_of(needed.qname)));
  }
}

// A question on its way to its explanation: parts of catalogs may have to be had first.
struct Job {
  Shared exchange;
  Asked asked;
  std::vector<dns::NeededPart> unavailable;
  int rounds = 0;
  CatalogState catalog;
  std::string other_clusters;     // As in ConsensusStatus.
  std::vector<std::string> lost;  // Servers that the pool holds for dead.
  std::string node, standing;     // This node, and what the catalog has against it; empty: nothing.
  // Services that are registered here, and that the asker may read, by name in lower case.
  struct Registered {
    std::string id, why_missing;
  };
  std::map<std::string, Registered> here;
  // How those with a lease got their addresses, if the name mentions them.
  std::multimap<std::string, std::string> addresses;
  // What keeps the servers from other datacenters: by datacenter, `10.0.0.1:8300 no answer`.
  std::map<std::string, std::string> unreached;
  bool knows_unreached = false;
  UpstreamStates upstreams;
  // The other datacenters that have the missing service, once they were asked.
  std::optional<std::set<std::string>> elsewhere;
};

// The explanation, or the part that is needed for it.
struct Explained {
  std::string json;
  std::unique_ptr<dns::NeededPart> needed;
  std::string missing_service = {};  // The queried one, if this datacenter has none of that name.
};

// While the catalog is not as new as it gets, that is the likeliest cause of all.
void TellCatalog(const CatalogState& catalog, const std::vector<std::string>& lost,
                 dns::Explanation& explanation) {
  if (catalog.is_fresh()) return;
  const std::string age = catalog.age == absl::InfiniteDuration()
                              ? ""
                              : absl::StrFormat(", %d s old", absl::ToInt64Seconds(catalog.age));
  explanation.Add("catalog", absl::StrFormat("%s%s: %s", catalog.word, age, catalog.why));
  if (!lost.empty()) {
    explanation.Add("servers", absl::StrFormat("failed: %s", absl::StrJoin(lost, ", ")));
  }
}

// Whether the answer is about nothing but a service that the asker sees, with all nodes.
bool SeesServiceAsked(const dns::NameQuestion& question, const registry::Snapshot& catalog,
                      const http::Access& asker) {
  const registry::ServiceEntry* const service =
      question.form == dns::NameForm::kService ? catalog.FindService(question.name) : nullptr;
  const bool sees_service =
      service == nullptr ? asker.SeesAll(acl::Resource::kService)
                         : std::ranges::all_of(service->instances, [&asker](const auto& instance) {
                             return asker.May(acl::Resource::kService, acl::Level::kRead,
                                              instance->service->name.str());
                           });
  return sees_service && asker.SeesAll(acl::Resource::kNode);
}

// The answer is worked out with the token of DNS. Of its steps the asker gets those that say no
// more than the reply's code, and the others as far as its own token may read what they are about.
std::vector<dns::Explanation::Step> StepsFor(const http::Access& asker,
                                             const dns::NameQuestion& question, bool sees_records,
                                             const dns::Explanation& explanation) {
  constexpr std::string_view kWithoutRecords[] = {"catalog", "servers", "this node", "datacenter",
                                                  "access",  "name",    "reply"};
  const bool sees_query = asker.May(acl::Resource::kQuery, acl::Level::kRead, question.name);
  std::vector<dns::Explanation::Step> steps;
  bool has_cut = false;
  for (const dns::Explanation::Step& step : explanation.steps()) {
    const bool is_seen = step.topic == "query" ? sees_records && sees_query : sees_records;
    if (is_seen || std::ranges::count(kWithoutRecords, step.topic) > 0) {
      steps.push_back(step);
    } else {
      has_cut = true;
    }
    // What follows is about another name.
    if (step.topic == "chain" && !acl::SeesAll(asker.authorizer())) sees_records = false;
  }
  if (has_cut) {
    steps.push_back({"access",
                     "some steps are hidden: your token needs service:read and node:read, plus "
                     "query:read for a prepared query"});
  }
  return steps;
}

// What somebody may see, and questions may not: the answer does not tell that it is there.
void TellHidden(const dns::NameQuestion& question, const registry::Snapshot& catalog,
                const http::Access& asker, const acl::Authorizer& questions,
                dns::Explanation& explanation) {
  constexpr std::string_view kToken = "the agent's DNS token (acl.tokens.dns, or default)";
  const registry::NodeEntry* const node =
      question.form == dns::NameForm::kNode ? catalog.FindNode(question.name) : nullptr;
  if (node != nullptr && asker.May(acl::Resource::kNode, acl::Level::kRead, node->node->name) &&
      !questions.May(acl::Resource::kNode, acl::Level::kRead, node->node->name)) {
    explanation.AddCause("access",
                         absl::StrFormat("the node exists, but %s lacks node:read on it", kToken));
  }
  const registry::ServiceEntry* const service =
      question.form == dns::NameForm::kService ? catalog.FindService(question.name) : nullptr;
  if (service == nullptr) return;
  const auto hidden = std::ranges::count_if(service->instances, [&](const auto& instance) {
    return acl::Sees(asker.authorizer(), *instance) && !acl::Sees(questions, *instance);
  });
  if (hidden == 0) return;
  std::string text = absl::StrFormat(
      "%d of %d instances are hidden: %s needs service:read on \"%s\" "
      "and node:read on their nodes",
      hidden, service->instances.size(), kToken, service->name);
  if (std::cmp_less(hidden, service->instances.size()))
    return explanation.Add("access", std::move(text));
  explanation.AddCause("access", std::move(text));
}

// The instances of the service that is asked for, as far as `asker` sees them, and whether DNS
// answers with each.
void WriteInstances(const dns::NameQuestion& question, const dns::AnswerConfig& config,
                    const registry::Snapshot& snapshot, const http::Access& asker,
                    const acl::Authorizer& questions, JsonWriter& json) {
  constexpr size_t kInstancesMax = 64;
  json.BeginArray("Instances");
  const bool here = question.datacenter.empty() || question.datacenter == config.datacenter;
  const registry::ServiceEntry* service = question.form == dns::NameForm::kService && here
                                              ? snapshot.FindService(question.name)
                                              : nullptr;
  const registry::RecordSet* records = service == nullptr     ? nullptr
                                       : question.tag.empty() ? &service->all
                                                              : service->FindTag(question.tag);
  // The instances of a steered name are those of its targets, which the steps list.
  if (records != nullptr && !snapshot.entries().Steers(question.name)) {
    const http::InDns in_dns(config, http::SeenService(*service), &questions);
    // Those left out are last, and tell more.
    const registry::Selection& everyone = records->everyone;
    for (size_t i = 0; i < std::min(everyone.size(), kInstancesMax); ++i) {
      const registry::Instance& instance =
          everyone.Nth(registry::InstanceList(service->instances), everyone.size() - 1 - i);
      if (!asker.Sees(instance)) continue;
      const registry::HealthCheck* worst = http::WorstOf(snapshot, instance);
      json.BeginObject();
      json.Field("ID", instance.service->id);
      json.Field("Node", instance.node->name);
      json.BoolField("Taken", in_dns.Has(instance));
      json.Field("Check", worst == nullptr ? "" : worst->id);
      json.Field("Output", worst == nullptr ? std::string(in_dns.WhyHidden(instance))
                                            : http::CauseOf(*worst));
      json.EndObject();
    }
  }
  json.EndArray();
}

std::vector<std::string> LabelsOf(const std::string& name) {
  return absl::StrSplit(registry::LowerCase(name), '.', absl::SkipEmpty());
}

// What is wrong with this node, or with what is registered on it.
void TellNode(const Job& job, const registry::Snapshot& catalog, dns::Explanation& explanation) {
  if (!job.other_clusters.empty()) explanation.Add("servers", job.other_clusters);
  if (!job.standing.empty()) {
    return explanation.Add("this node",
                           absl::StrCat("unhealthy, so its services are excluded: ", job.standing));
  }
  const registry::NodeEntry* const node = catalog.FindNode(job.node);
  for (const std::string& label : LabelsOf(job.asked.name)) {
    const auto here = job.here.find(std::string(absl::StripPrefix(label, "_")));
    if (here == job.here.end()) continue;
    const bool known =
        node != nullptr && std::ranges::any_of(node->services, [&](const auto& each) {
          return each->id == here->second.id;
        });
    if (known) continue;
    explanation.AddCause(
        "this node",
        absl::StrFormat(
            "\"%s\" is registered locally but missing from the catalog: %s", here->second.id,
            here->second.why_missing.empty() ? "sync is pending" : here->second.why_missing));
  }
}

void TellDatacenters(const Job& job, dns::Explanation& explanation) {
  const std::vector<std::string> labels = LabelsOf(job.asked.name);
  for (const auto& [name, why] : job.unreached) {
    const auto is_of_it = [&name = name](const auto& part) { return part.datacenter == name; };
    if (std::ranges::find(labels, name) == labels.end() &&
        std::ranges::none_of(job.unavailable, is_of_it)) {
      continue;
    }
    explanation.Add("datacenter", absl::StrFormat("\"%s\" is unreachable: %s", name, why));
  }
}

void TellElsewhere(const Job& job, const dns::NameQuestion& question,
                   const dns::AnswerConfig& config, dns::Explanation& explanation) {
  if (!job.elsewhere || job.elsewhere->empty() || question.zone == nullptr) return;
  const std::string service(question.name);
  const std::string tag = question.tag.empty() ? "" : std::string(question.tag) + ".";
  explanation.AddCause(
      "datacenter",
      absl::StrFormat("\"%s\" is registered in %s, but not in %s; query %s%s.service.%s.%s",
                      service, absl::StrJoin(*job.elsewhere, ", "), config.datacenter, tag, service,
                      *job.elsewhere->begin(), question.zone->name.ToText()));
}

// The first step that says why the reply has no records; empty if it has some.
std::string FindCause(const std::vector<dns::Explanation::Step>& steps, Octets reply) {
  const auto cause = std::ranges::find(steps, true, &dns::Explanation::Step::is_cause);
  const bool has_records = reply.size() < dns::kHeaderOctets || LoadU16(&reply[6]) > 0;
  return has_records || cause == steps.end() ? "" : cause->text;
}

// The query as a stub resolver sends it: with its EDNS size, if any, and without options.
std::vector<uint8_t> PlainMessageOf(const dns::Query& query) {
  const dns::UpstreamQuery plain{
      .question = dns::QuestionOf(query), .spelled = query.qname, .edns = query.edns.has_value()};
  std::vector<uint8_t> message(dns::kUpstreamQueryOctetsMax);
  message.resize(dns::WriteUpstreamQuery(plain, message));
  if (query.edns) StoreU16(&message[message.size() - 8], query.edns->udp_octets);
  return message;
}

absl::StatusOr<Explained> Explain(const http::ApiContext& api, const AgentApi& agent,
                                  const dns::AnswerConfig& config, const Job& job,
                                  JsonWriter json) {
  const Asked& asked = job.asked;
  ASSIGN_OR_RETURN(const std::vector<uint8_t> message, MakeLookupQuery(asked.name, asked.type, 0));
  dns::Query query;
  if (dns::ParseQuery(message, query) != dns::ParseResult::kQuery) {
    return absl::InvalidArgumentError("cannot encode the query as a DNS message");
  }
  if (asked.edns_octets == 0) query.edns.reset();
  if (query.edns) query.edns->udp_octets = static_cast<uint16_t>(asked.edns_octets);

  const Published<registry::RemoteCatalogs>::ReadGuard catalogs(api.remote->published());
  const Published<registry::Snapshot>::ReadGuard snapshot(api.catalog.published());
  // The request may have waited.
  RETURN_IF_ERROR(job.exchange->access()->Refresh(*snapshot));
  // What questions are answered from may be less than that.
  const VisibleCatalog::Source source =
      agent.visible == nullptr ? VisibleCatalog::Source{&api.catalog.published(), agent.freshness}
                               : agent.visible->source();
  const Published<registry::Snapshot>::ReadGuard seen(*source.catalog);
  const http::Access& asker = *job.exchange->access();
  const auto token = agent.access.ForQuestions(*snapshot, api.clock.Now());
  const acl::Authorizer& questions = *token;
  dns::NameQuestion question;
  dns::ParseNameQuestion(query.qname, query.qtype, config, question);

  const bool sees_service = SeesServiceAsked(question, *snapshot, asker);
  if (!sees_service) {
    RETURN_IF_ERROR(
        asker.Check(acl::Resource::kAgent, acl::Level::kRead, agent.access.options().node_name));
  }
  // An own record may lead to any service.
  const bool sees_records =
      sees_service || (question.form == dns::NameForm::kOutside && !config.HasRecords(query.qname));
  const bool sees_agent =
      asker.May(acl::Resource::kAgent, acl::Level::kRead, agent.access.options().node_name);

  std::map<std::string, std::shared_ptr<const dns::AnswerConfig>, std::less<>> configs;
  const dns::OtherDatacenters others{*catalogs, configs};
  dns::Explanation explanation;
  TellCatalog(job.catalog, sees_agent ? job.lost : std::vector<std::string>(), explanation);
  if (sees_agent) {
    TellNode(job, *snapshot, explanation);
    TellDatacenters(job, explanation);
  }
  const bool is_local = question.datacenter.empty() || question.datacenter == config.datacenter;
  if (is_local) {
    TellElsewhere(job, question, config, explanation);
    TellHidden(question, *snapshot, asker, questions, explanation);
    for (const auto& [service, text] : job.addresses) {
      if (question.form == dns::NameForm::kService && service == question.name)
        explanation.Add("address", text);
    }
  }
  dns::AnswerScratch scratch;
  Random random(SecureRandomU64());
  const std::vector<dns::ExternalAnswer> nothing;
  dns::AnswerContext context{.config = config,
                             .snapshot = *seen,
                             .transport = asked.transport,
                             .random = random,
                             .scratch = scratch,
                             .external = nothing,
                             .client = asked.client,
                             .others = &others,
                             .rights = source.rights,
                             .unavailable = &job.unavailable,
                             .explanation = &explanation};
  if (source.freshness != nullptr) context.freshness = source.freshness->load();
  const bool only_parts = api.answers == http::Answers::kOwnState;
  std::optional<dns::AnswerContext> of_parts;
  if (only_parts) of_parts.emplace(dns::WithOwnParts(context));
  const dns::AnswerContext& used = of_parts ? *of_parts : context;
  std::vector<uint8_t> reply(dns::kMessageOctetsMax);
  dns::Handled handled = dns::Answer(query, used, reply);
  if (handled.outcome == dns::Outcome::kNeedsPart) return Explained{{}, std::move(handled.part)};
  const auto down_of = [&](const dns::Name& name) {
    return sees_agent ? DownText(name, agent.config.dns, job.upstreams) : std::string();
  };
  if (config.dnssec != nullptr && question.zone != nullptr) {
    explanation.Add("dnssec", DescribeSigning(*config.dnssec, WallTime::Now()));
  }
  TellOutcome(handled, asked, query, config, down_of, explanation);
  const bool is_refused =
      handled.outcome == dns::Outcome::kReply
          ? static_cast<dns::Rcode>(reply[3] & 0x0f) == dns::Rcode::kRefused
          : handled.outcome == dns::Outcome::kForward && !config.MayRecurse(asked.client);
  if (sees_agent && asked.transport == Transport::kUdp && !is_refused) {
    const std::string kernel = agent.dns_cache.ExplainKernel(PlainMessageOf(query));
    if (!kernel.empty()) explanation.Add("kernel", absl::StrCat("the kernel cache ", kernel));
  }
  if (handled.outcome == dns::Outcome::kResolve) {
    // Shown as it is without what the recursors would add.
    dns::AnswerContext alone = used;
    alone.may_resolve = false;
    alone.explanation = nullptr;
    handled = dns::Answer(query, alone, reply);
  }

  json.BeginObject();
  json.Field("Name", query.qname.ToText());
  const std::vector<dns::Explanation::Step> steps =
      StepsFor(asker, question, sees_records, explanation);
  json.BeginArray("Steps");
  for (const dns::Explanation::Step& step : steps) {
    json.BeginObject();
    json.Field("Topic", step.topic);
    json.Field("Text", step.text);
    json.EndObject();
  }
  json.EndArray();
  WriteInstances(question, config, *snapshot, asker, questions, json);
  if (handled.outcome == dns::Outcome::kForward && !config.MayRecurse(asked.client)) {
    json.Field("Rcode", dns::RcodeName(dns::Rcode::kRefused));
  }
  std::string missing_service;
  if (handled.outcome == dns::Outcome::kReply) {
    const auto rcode = dns::ReadRcode(Octets(reply).first(handled.reply_octets));
    json.Field("Rcode", rcode ? dns::RcodeName(*rcode) : "");
    if (rcode != dns::Rcode::kServFail)
      json.Field("Cause", FindCause(steps, Octets(reply).first(handled.reply_octets)));
    // A token that cannot read everything must not learn that nothing is registered here.
    if (rcode == dns::Rcode::kNxDomain && is_local && question.form == dns::NameForm::kService &&
        sees_records && snapshot->FindService(question.name) == nullptr &&
        used.snapshot.FindService(question.name) == nullptr) {
      missing_service = question.name;
    }
    ASSIGN_OR_RETURN(const LookupReply read,
                     ReadLookupReply(Octets(reply).first(handled.reply_octets), query.id, false));
    if (sees_records) json.Field("Reply", read.text);
  }
  json.EndObject();
  return Explained{json.Take(), nullptr, std::move(missing_service)};
}

void AnswerExplain(http::Api& api, const AgentApi& agent, const std::shared_ptr<Job>& job);

// As /v1/dns/datacenters says it.
void ReadUnreached(const std::string& body, Job& job) {
  const nlohmann::json read = nlohmann::json::parse(body, nullptr, false);
  if (!read.is_object()) return;
  for (const auto& [name, servers] : read.items()) {
    std::vector<std::string> unreached;
    for (const auto& [server, why] : servers.items()) {
      unreached.push_back(absl::StrCat(server, " ", why.is_string() ? why.get<std::string>() : ""));
    }
    if (!unreached.empty()) job.unreached[name] = absl::StrJoin(unreached, ", ");
  }
}

// Last, as servers of other datacenters may have been tried for this answer only. A client agent
// reaches them by way of its server, which knows.
void AskWhyUnreached(http::Api& api, const AgentApi& agent, const std::shared_ptr<Job>& job) {
  job->knows_unreached = true;
  cluster::PartCache& remote = *api.context().remote;
  if (agent.replica == nullptr) {
    for (const std::string& name : remote.paths().Datacenters()) {
      const auto unreached = remote.Unreached(name);
      if (unreached.empty()) continue;
      job->unreached[name] = absl::StrJoin(unreached, ", ", absl::PairFormatter(" "));
    }
    return AnswerExplain(api, agent, job);
  }
  if (!job->catalog.is_fresh()) return AnswerExplain(api, agent, job);
  // By the right of whoever asks here.
  peer::v1::HttpRequest request =
      http::ToMessage(job->exchange->request(), agent.config.datacenter, job->node);
  request.set_path("/v1/dns/datacenters");
  remote.Http(std::move(request), [&api, &agent, job, mailbox = api.mailbox()](
                                      const absl::StatusOr<peer::v1::HttpResponse>& response) {
    LoopMailbox::Post(mailbox, [&api, &agent, job, body = response.ok() ? response->body() : ""] {
      ReadUnreached(body, *job);
      AnswerExplain(api, agent, job);
    });
  });
}

void AnswerExplain(http::Api& api, const AgentApi& agent, const std::shared_ptr<Job>& job) {
  http::Exchange& exchange = *job->exchange;
  const std::shared_ptr<const dns::AnswerConfig> config = agent.answer_config();
  if (config == nullptr) {
    return exchange.Respond(http::ErrorResponse(
        absl::InternalError("this agent does not serve DNS (ports.dns is -1)")));
  }
  absl::StatusOr<Explained> explained =
      Explain(api.context(), agent, *config, *job, api.MakeJson(exchange.request()));
  if (!explained.ok()) return exchange.Respond(http::ErrorResponse(explained.status()));
  if (explained->needed == nullptr) {
    if (!job->knows_unreached) return AskWhyUnreached(api, agent, job);
    if (!explained->missing_service.empty() && !job->elsewhere) {
      return FindServiceElsewhere(api, job->exchange, explained->missing_service,
                                  [&api, &agent, job](const std::set<std::string>& found) {
                                    job->elsewhere = found;
                                    AnswerExplain(api, agent, job);
                                  });
    }
    return exchange.Respond(http::JsonResponse(explained->json));
  }
  const dns::NeededPart needed = *explained->needed;
  const bool last = ++job->rounds >= dns::PendingQueries::kPartRoundsMax;
  api.context().remote->Want(
      needed.datacenter, needed.part,
      [&api, &agent, job, needed, last, mailbox = api.mailbox()](const absl::Status& there) {
        LoopMailbox::Post(mailbox, [&api, &agent, job, needed, ok = there.ok() && !last] {
          if (!ok) job->unavailable.push_back(needed);
          AnswerExplain(api, agent, job);
        });
      });
}

std::vector<std::string> LostServers(const std::vector<gossip::Member>& members) {
  std::vector<std::string> lost;
  for (const gossip::Member& member : members) {
    if (member.status != gossip::MemberStatus::kFailed || !IsServer(member)) continue;
    lost.push_back(absl::StrFormat("%s at %s", member.name, member.address.ip.ToString()));
  }
  return lost;
}

void AddLostServers(http::Api& api, const AgentApi& agent, const std::shared_ptr<Job>& job) {
  agent.gossip->ReadMembers(*agent.gossip->lan(), [&api, &agent, job, mailbox = api.mailbox()](
                                                      const std::vector<gossip::Member>& members) {
    LoopMailbox::Post(mailbox, [&api, &agent, job, lost = LostServers(members)] {
      job->lost = lost;
      AnswerExplain(api, agent, job);
    });
  });
}

// First what speaks against any answer: how the catalog is, the servers, and the recursors. The
// control loop does the waiting for the threads that know.
void BeginExplain(http::Api& api, const AgentApi& agent, const std::shared_ptr<Job>& job) {
  LoopMailbox::Post(agent.to_control, [&api, &agent, job, mailbox = api.mailbox()] {
    const cluster::ConsensusStatus status = api.context().catalog.status();
    const CatalogState catalog = ReadCatalogState(agent, api.context().catalog, status);
    const std::string stats = agent.dns_cache.Stats(JsonWriter());
    // Nobody else looks at it before it is posted back.
    job->node = registry::LowerCase(agent.local.node_name());
    job->other_clusters = status.other_clusters;
    const std::string asked = registry::LowerCase(job->asked.name);
    for (const auto& [id, service] : agent.local.state().services) {
      const std::string& name = service.definition.name;
      if (!job->exchange->access()->May(acl::Resource::kService, acl::Level::kRead, name)) continue;
      if (service.source == Source::kLease &&
          asked.find(registry::LowerCase(name)) != std::string::npos &&
          job->addresses.count(registry::LowerCase(name)) < kExplainedAddressesMax) {
        job->addresses.emplace(registry::LowerCase(name), agent.local.addresses().Explain(id));
      }
      const std::string refused = agent.local.tokens().WhyRefused(id);
      job->here[registry::LowerCase(name)] = {id,
                                              refused.empty() ? agent.local.sync_error() : refused};
    }
    {
      const Published<registry::Snapshot>::ReadGuard snapshot(api.context().catalog.published());
      job->standing = WhyNotInStanding(*snapshot, agent.local.node());
    }
    LoopMailbox::Post(mailbox, [&api, &agent, job, catalog, stats] {
      job->catalog = catalog;
      job->upstreams = ReadUpstreamStates(stats);
      if (catalog.is_fresh() || agent.gossip == nullptr) return AnswerExplain(api, agent, job);
      AddLostServers(api, agent, job);
    });
  });
}

}  // namespace

void AddExplainRoute(http::Api& api, const AgentApi& agent) {
  api.router().Add(http::Method::kGet, "/v1/dns/explain", http::Right::Known(),
                   [&api, &agent](const Shared& exchange, const std::string&) {
                     absl::StatusOr<Asked> asked = ReadAsked(exchange->request());
                     if (!asked.ok()) {
                       return exchange->Respond(http::ErrorResponse(asked.status()));
                     }
                     auto job = std::make_shared<Job>();
                     job->exchange = exchange;
                     job->asked = *std::move(asked);
                     BeginExplain(api, agent, job);
                   });
}

}  // namespace pharos::agent
