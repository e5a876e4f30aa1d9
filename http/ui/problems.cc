// /v1/ui/problems

#include <algorithm>
#include <map>
#include <set>

#include "http/api/catalog_read.h"
#include "http/ui/row_parts.h"
#include "registry/records.h"

namespace pharos::http {
namespace {

// The worst first.
enum class Rank : uint8_t { kNotInDns, kNodeFailed, kPartly, kRecursor, kWarning };

struct Problem {
  Rank rank = Rank::kWarning;
  std::string kind = {}, name = {};
  size_t in_dns = 0, registered = 0, critical = 0, maintenance = 0, warning = 0, hidden = 0;
  std::string cause_kind = {}, cause_name = {};  // What takes it along; empty: itself.
  std::string output = {};
  std::vector<std::string> services = {};  // Of a node: what is left out with it.
  std::optional<absl::Time> since = {};
};

constexpr size_t kServicesNamed = 20;

bool HasFailed(const SeenNode& node) {
  return node.AnyCheck([](const registry::HealthCheck& check) {
    return check.id == "serfHealth" && check.service_id.empty() &&
           check.status == registry::Health::kCritical;
  });
}

// A node that failed, and whose services are left out with it.
using FailedNodes = std::map<const registry::Node*, Problem>;

FailedNodes FindFailedNodes(const RowSource& source) {
  FailedNodes failed;
  source.ForEachNode([&](const SeenNode& node) {
    if (!HasFailed(node)) return;
    Problem problem{.rank = Rank::kNodeFailed, .kind = "node", .name = node.node().name};
    problem.registered = node.service_count();
    node.ForEachCheck([&problem](const registry::HealthCheck& check) {
      if (check.id == "serfHealth") problem.output = check.output;
    });
    problem.since = source.history.CheckSince(node.node().name, "serfHealth");
    failed.emplace(&node.node(), std::move(problem));
  });
  return failed;
}

// What is wrong with a service; nullopt: nothing, or no more than that a node has failed.
std::optional<Problem> Judge(const RowSource& source, const SeenService& service,
                             FailedNodes& failed_nodes) {
  const InDns in_dns(source.config, service, source.questions);
  if (in_dns.count() == service.registered() && service.passing() == service.registered()) {
    return std::nullopt;
  }
  Problem problem{.kind = "service", .name = std::string(service.name())};
  problem.in_dns = in_dns.count();
  problem.registered = service.registered();
  problem.warning = service.healthy() - service.passing();
  problem.since = source.history.ServiceSince(service.entry().name);
  std::set<const registry::Node*> nodes;  // Failed ones that have instances of it.
  const registry::Instance* own = nullptr;
  in_dns.ForEachLeftOut([&](const registry::Instance& instance) {
    if (const std::string_view why = in_dns.WhyHidden(instance); !why.empty()) {
      ++problem.hidden;
      problem.output = why;
      return;
    }
    const auto node = failed_nodes.find(instance.node.get());
    if (node != failed_nodes.end()) {
      if (nodes.insert(instance.node.get()).second) node->second.services.push_back(problem.name);
    }
    if (StateOf(source.snapshot, instance) == RowState::kMaintenance) {
      ++problem.maintenance;
    } else {
      ++problem.critical;
      if (node == failed_nodes.end() && own == nullptr) own = &instance;
    }
  });
  const bool by_nodes_alone = own == nullptr && !nodes.empty() && problem.hidden == 0;
  if (problem.in_dns == 0) {
    problem.rank = Rank::kNotInDns;
  } else if (problem.critical + problem.maintenance + problem.hidden > 0) {
    if (by_nodes_alone) return std::nullopt;
    problem.rank = Rank::kPartly;
  }
  if (by_nodes_alone) {
    problem.cause_kind = "node";
    problem.cause_name = (*nodes.begin())->name;
    problem.output = failed_nodes.at(*nodes.begin()).output;
    return problem;
  }
  if (own == nullptr && problem.hidden == 0) {
    // In maintenance, or with warnings: the first that does not pass.
    own = service.FirstFailing();
  }
  const registry::HealthCheck* const worst =
      own == nullptr ? nullptr : WorstOf(source.snapshot, *own);
  if (worst != nullptr) problem.output = CauseOf(*worst);
  return problem;
}

void WriteProblem(const Problem& problem, JsonWriter& json) {
  json.BeginObject();
  json.Field("Kind", problem.kind);
  json.Field("Name", problem.name);
  json.Field("State", problem.rank <= Rank::kNodeFailed ? "critical" : "warning");
  json.UintField("InDns", problem.in_dns);
  json.UintField("Registered", problem.registered);
  json.UintField("Critical", problem.critical);
  json.UintField("Maintenance", problem.maintenance);
  json.UintField("Warning", problem.warning);
  json.UintField("Hidden", problem.hidden);
  json.Key("Cause");
  if (problem.cause_kind.empty()) {
    json.Null();
  } else {
    json.BeginObject();
    json.Field("Kind", problem.cause_kind);
    json.Field("Name", problem.cause_name);
    json.EndObject();
  }
  json.Key("Services");
  json.BeginArray();
  for (size_t i = 0; i < std::min(problem.services.size(), kServicesNamed); ++i) {
    json.String(problem.services[i]);
  }
  json.EndArray();
  json.Field("Output", problem.output);
  TimeField("Since", problem.since, json);
  json.EndObject();
}

}  // namespace

void WriteProblems(const RowSource& source, const std::vector<BadRecursor>& recursors, size_t limit,
                   JsonWriter& json) {
  FailedNodes failed_nodes = FindFailedNodes(source);
  std::vector<Problem> problems;
  size_t services = 0, instances = 0, not_in_dns = 0, nodes = 0;
  source.ForEachNode([&nodes](const SeenNode&) { ++nodes; });
  source.ForEachService([&](const SeenService& service) {
    ++services;
    instances += service.registered();
    std::optional<Problem> problem = Judge(source, service, failed_nodes);
    if (!problem) return;
    not_in_dns += problem->in_dns == 0 ? 1 : 0;
    problems.push_back(*std::move(problem));
  });
  for (auto& [node, problem] : failed_nodes) {
    std::ranges::sort(problem.services);
    problems.push_back(std::move(problem));
  }
  for (const BadRecursor& recursor : recursors) {
    Problem problem{.rank = Rank::kRecursor, .kind = "recursor", .name = recursor.address};
    problem.output = recursor.state;
    if (recursor.since != absl::InfinitePast()) problem.since = recursor.since;
    problems.push_back(std::move(problem));
  }
  std::ranges::sort(problems, [](const Problem& a, const Problem& b) {
    return a.rank != b.rank ? a.rank < b.rank : a.name < b.name;
  });
  json.BeginObject();
  json.Key("Services");
  json.BeginObject();
  json.UintField("Total", services);
  json.UintField("NotInDns", not_in_dns);
  json.EndObject();
  json.UintField("Instances", instances);
  json.UintField("Nodes", nodes);
  json.UintField("Total", problems.size());
  json.Key("Rows");
  json.BeginArray();
  for (size_t i = 0; i < std::min(problems.size(), limit); ++i) WriteProblem(problems[i], json);
  json.EndArray();
  json.EndObject();
}

}  // namespace pharos::http
