// /v1/ui/problems: one row for each cause.

#include <algorithm>
#include <map>
#include <set>

#include "http/api/catalog_read.h"
#include "http/ui/lost_names.h"
#include "http/ui/row_parts.h"
#include "http/ui/steered_name.h"
#include "registry/records/records.h"

namespace pharos::http {
namespace {

// The worst first. Up to kNodeFailed they are critical.
enum class Rank : uint8_t {
  kNoRecursor,
  kNodeTakesNames,
  kNotInDns,
  kTagNotInDns,
  kNodeFailed,
  kPartly,
  kRecursor,
  kWarning,
  kNodeDrained,
};

struct Problem {
  Rank rank = Rank::kWarning;
  std::string kind = {}, name = {};
  size_t in_dns = 0, registered = 0, critical = 0, maintenance = 0, warning = 0, hidden = 0;
  bool is_api_only = false, is_steered = false;
  bool only_warns = false;                       // Of a node: none of its own checks is critical.
  std::string cause_kind = {}, cause_name = {};  // Of a node: gossip, check or maintenance.
  std::string output = {};
  std::set<std::string> services = {};       // Of a node: those that it takes instances from.
  std::set<std::string> not_resolving = {};  // SERVICE or TAG.SERVICE.
  std::set<std::string> checks = {};         // Of a node: its critical checks.
  std::optional<absl::Time> since = {};
};

constexpr size_t kNamesMax = 20;

std::string TitleOf(const registry::HealthCheck& check) {
  return check.name.empty() ? check.id : check.name;
}

// The nodes with a check of their own that does not pass.
using BadNodes = std::map<const registry::Node*, Problem>;

std::optional<Problem> JudgeNode(const RowSource& source, const SeenNode& node, LostNames& names) {
  const registry::HealthCheck *gossip = nullptr, *critical = nullptr, *drained = nullptr,
                              *warning = nullptr;
  for (const registry::HealthCheck* check : node.entry().ChecksOf("")) {
    if (check->status == registry::Health::kWarning) warning = check;
    if (check->status != registry::Health::kCritical) continue;
    (check->id == "serfHealth" ? gossip : IsMaintenance(*check) ? drained : critical) = check;
  }
  const registry::HealthCheck* cause = nullptr;
  for (const registry::HealthCheck* check : {warning, drained, critical, gossip}) {
    if (check != nullptr) cause = check;
  }
  if (cause == nullptr) return std::nullopt;
  Problem problem{.rank = Rank::kNodeFailed, .kind = "node", .name = node.node().name};
  problem.cause_kind = cause == gossip ? "gossip" : "check";
  if (cause == drained) {
    problem.rank = Rank::kNodeDrained;
    problem.cause_kind = "maintenance";
  }
  problem.only_warns = cause == warning;
  if (problem.only_warns) problem.rank = Rank::kWarning;
  problem.maintenance = drained == nullptr ? 0 : node.service_count();
  problem.cause_name = TitleOf(*cause);
  problem.output = CauseOf(*cause);
  problem.in_dns = problem.registered = node.service_count();
  problem.since = source.history.CheckSince(node.node().name, cause->id);
  if (problem.only_warns && !source.config.only_passing) return problem;
  problem.not_resolving = names.NotResolving(node);
  if (!problem.not_resolving.empty()) problem.rank = Rank::kNodeTakesNames;
  node.ForEachCheck([&](const registry::HealthCheck& check) {
    if (&check == cause || !IsCritical(check)) return;
    ++problem.critical;
    problem.checks.insert(TitleOf(check));
    problem.rank = std::min(problem.rank, Rank::kWarning);
  });
  return problem;
}

// Judges one service, and adds to `bad_nodes` what they alone cause.
class ServiceJudge {
 public:
  ServiceJudge(const RowSource& source, const SeenService& service, LostNames& names,
               BadNodes& bad_nodes)
      : source_(source),
        service_(service),
        names_(names),
        bad_nodes_(bad_nodes),
        in_dns_(source.config, service, source.questions),
        resolution_(ResolutionOf(source, service, in_dns_)) {}

  bool resolves() const { return resolution_ != Resolution::kNone; }
  bool is_elsewhere() const { return resolution_ == Resolution::kElsewhere; }
  bool is_api_only() const { return in_dns_.is_api_only(); }

  // nullopt: nothing is wrong, or only with nodes.
  std::optional<Problem> Judge() {
    if (resolves() && in_dns_.count() == service_.registered() &&
        service_.passing() == service_.registered()) {
      return std::nullopt;
    }
    problem_ = {.kind = "service", .name = std::string(service_.name())};
    problem_.in_dns = in_dns_.count();
    problem_.is_api_only = is_api_only();
    problem_.is_steered = IsSteered(source_, service_);
    problem_.registered = service_.registered();
    problem_.warning = service_.healthy() - service_.passing();
    in_dns_.ForEachLeftOut([this](const registry::Instance& instance) { Count(instance); });
    if (!resolves() && in_dns_.count() > 0) {
      has_own_cause_ = true;
      problem_.output = "No target of its resolver or splitter has a healthy instance";
    }
    if (!resolves() && has_own_cause_) Blame("", Rank::kNotInDns);
    for (const std::string& tag : tags_) {
      if (!names_.Resolves(service_.entry().name, tag)) Blame(tag, Rank::kTagNotInDns);
    }
    if (!has_own_cause_ && !FindFailingInDns()) return std::nullopt;
    if (problem_.rank == Rank::kWarning) {
      if (has_own_cause_) problem_.rank = Rank::kPartly;
      problem_.since = source_.history.DegradedSince(service_.entry().name);
    }
    if (shown_ != nullptr && problem_.hidden == 0) problem_.output = CauseOf(*shown_);
    if (shown_ != nullptr && problem_.output.empty()) problem_.output = TitleOf(*shown_);
    return std::move(problem_);
  }

 private:
  // The row of the instance's node, if that explains the instance's state. A warning on the node
  // explains nothing about an instance that has a failing check of its own.
  Problem* NodeToBlame(const registry::Instance& instance) const {
    const auto found = bad_nodes_.find(instance.node.get());
    if (found == bad_nodes_.end()) return nullptr;
    if (!found->second.only_warns) return &found->second;
    const registry::NodeEntry& node = EntryOf(source_.snapshot, *instance.node);
    for (const registry::HealthCheck* check : node.ChecksOf(instance.service->id)) {
      if (check->status != registry::Health::kPassing) return nullptr;
    }
    return &found->second;
  }

  void Show(const registry::HealthCheck* check) {
    const bool better =
        shown_ == nullptr || (check != nullptr && !IsCritical(*shown_) && IsCritical(*check));
    if (better) shown_ = check;
  }

  void Count(const registry::Instance& instance) {
    if (const std::string_view why = in_dns_.WhyHidden(instance); !why.empty()) {
      ++problem_.hidden;
      problem_.output = why;
      has_own_cause_ = true;
      return;
    }
    const std::vector<const registry::HealthCheck*> checks =
        ChecksOf(EntryOf(source_.snapshot, *instance.node), *instance.service);
    const auto critical = std::ranges::find_if(checks, [](const registry::HealthCheck* check) {
      return IsCritical(*check) && !check->service_id.empty();
    });
    const bool fails = critical != checks.end();
    const RowState state = StateOf(source_.snapshot, instance);
    // An instance that `only_passing` excludes is already counted as a warning.
    if (state != RowState::kWarning) {
      ++(state == RowState::kMaintenance && !fails ? problem_.maintenance : problem_.critical);
    }
    Problem* const node = NodeToBlame(instance);
    if (node != nullptr) {
      --node->in_dns;
      node->services.insert(problem_.name);
    }
    // On a failed or drained node, services are expected to fail; its row lists their checks.
    const bool own =
        node == nullptr || (fails && node->cause_kind == "check" && node->maintenance == 0);
    if (!own) return;
    Show(fails ? *critical : WorstOf(checks));
    has_own_cause_ = true;
    if (!resolves()) return;
    for (const std::string& tag : instance.service->tags) {
      if (names_.HasTagName(service_.entry(), tag)) tags_.insert(registry::LowerCase(tag));
    }
  }

  // The name with this tag, which may be empty, does not resolve.
  void Blame(const std::string& tag, Rank rank) {
    const std::optional<absl::Time> since =
        source_.history.OutageSince(service_.entry().name, tag, source_.config.only_passing);
    problem_.since = problem_.not_resolving.empty() ? since : std::min(problem_.since, since);
    problem_.not_resolving.insert(WithTag(tag, problem_.name));
    problem_.rank = rank;
  }

  // Whether there are warnings, or critical instances that `panic_threshold` keeps in DNS.
  bool FindFailingInDns() {
    bool found = false;
    service_.ForEachFailing([&](const registry::Instance& instance) {
      if (!in_dns_.Has(instance) || NodeToBlame(instance) != nullptr) return;
      found = true;
      Show(WorstOf(source_.snapshot, instance));
    });
    return found;
  }

  const RowSource& source_;
  const SeenService& service_;
  LostNames& names_;
  BadNodes& bad_nodes_;
  const InDns in_dns_;
  const Resolution resolution_;
  Problem problem_;
  bool has_own_cause_ = false;  // Some instance is excluded, and not because of its node.
  std::set<std::string> tags_;  // Of those instances.
  const registry::HealthCheck* shown_ = nullptr;
};

void WriteNames(std::string_view field, const std::set<std::string>& names, JsonWriter& json) {
  json.BeginArray(field);
  size_t written = 0;
  for (const std::string& name : names) {
    if (written++ == kNamesMax) break;
    json.String(name);
  }
  json.EndArray();
  json.UintField(std::string(field) + "Total", names.size());
}

void WriteProblem(const Problem& problem, JsonWriter& json) {
  json.BeginObject();
  json.Field("Kind", problem.kind);
  json.Field("Name", problem.name);
  json.Field("State", problem.rank <= Rank::kNodeFailed ? "critical" : "warning");
  ServedFields(problem.in_dns, problem.is_api_only, json);
  if (problem.is_steered) json.BoolField("Steered", true);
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
  WriteNames("Services", problem.services, json);
  json.StringsField("NotResolving", problem.not_resolving);
  json.UintField("NotResolvingTotal", problem.not_resolving.size());
  WriteNames("CriticalChecks", problem.checks, json);
  json.Field("Output", problem.output);
  TimeField("Since", problem.since, json);
  json.EndObject();
}

}  // namespace

void WriteProblems(const RowSource& source, const std::vector<BadRecursor>& recursors, size_t limit,
                   JsonWriter& json) {
  LostNames names(source);
  BadNodes bad_nodes;
  std::vector<Problem> problems;
  size_t services = 0, instances = 0, not_in_dns = 0, api_only = 0, elsewhere = 0, nodes = 0;
  const Access& viewer = source.viewer == nullptr ? *Access::Everything() : *source.viewer;
  for (const Positions& run : viewer.SeenIn(acl::Resource::kNode, source.snapshot.node_names()))
    nodes += run.size();
  source.ForEachFailingNode([&](const SeenNode& node) {
    if (auto problem = JudgeNode(source, node, names))
      bad_nodes.emplace(&node.node(), *std::move(problem));
  });
  const bool has_skipped = source.ForEachSuspectService([&](const SeenService& service) {
    ++services;
    instances += service.registered();
    ServiceJudge judge(source, service, names, bad_nodes);
    not_in_dns += judge.resolves() ? 0 : 1;
    api_only += judge.resolves() && judge.is_api_only() ? 1 : 0;
    elsewhere += judge.is_elsewhere() ? 1 : 0;
    if (std::optional<Problem> problem = judge.Judge()) problems.push_back(*std::move(problem));
  });
  if (has_skipped) {
    const auto& [passing, warning, critical] = source.snapshot.instance_counts();
    instances = passing + warning + critical;
    services = source.snapshot.service_count();
  }
  for (auto& [node, problem] : bad_nodes) problems.push_back(std::move(problem));
  for (const BadRecursor& recursor : recursors) {
    Problem problem{.rank = recursor.none_is_up ? Rank::kNoRecursor : Rank::kRecursor,
                    .kind = "recursor",
                    .name = recursor.address};
    problem.output = recursor.state;
    if (recursor.since != absl::InfinitePast()) problem.since = recursor.since;
    problems.push_back(std::move(problem));
  }
  std::ranges::sort(problems, [](const Problem& a, const Problem& b) {
    return a.rank != b.rank ? a.rank < b.rank : a.name < b.name;
  });
  json.BeginObject();
  json.BeginObject("Services");
  json.UintField("Total", services);
  json.UintField("NotInDns", not_in_dns);
  if (api_only > 0) json.UintField("ApiOnly", api_only);
  if (elsewhere > 0) json.UintField("Elsewhere", elsewhere);
  json.EndObject();
  json.UintField("Instances", instances);
  json.UintField("Nodes", nodes);
  json.UintField("Total", problems.size());
  json.UintField("Critical", std::ranges::count_if(problems, [](const Problem& problem) {
                   return problem.rank <= Rank::kNodeFailed;
                 }));
  json.BeginArray("Rows");
  for (size_t i = 0; i < std::min(problems.size(), limit); ++i) WriteProblem(problems[i], json);
  json.EndArray();
  json.EndObject();
}

}  // namespace pharos::http
