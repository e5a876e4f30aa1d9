#include "http/ui/routes.h"

#include <algorithm>
#include <array>
#include <string>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "acl/sees.h"
#include "base/status_macros.h"
#include "http/api/catalog_read.h"
#include "http/ui/targets.h"
#include "registry/records/records.h"

namespace pharos::http {
namespace {

using registry::Snapshot;

constexpr size_t kProblemsByDefault = 20;
constexpr size_t kFoundMax = 8;

// Writes one list; what the request says was read before.
using Write = std::function<void(const RowSource&, JsonWriter&)>;

// The value of a parameter if it is one of those; empty if it is not given.
template <size_t kCount>
absl::StatusOr<std::string> OneOf(const Request& request, std::string_view name,
                                  const std::array<std::string_view, kCount>& words) {
  std::string given(request.Parameter(name).value_or(""));
  if (given.empty() || std::ranges::find(words, given) != words.end()) return given;
  return absl::InvalidArgumentError(absl::StrFormat(
      "%s is \"%s\"; expected %s", name, given.substr(0, 64),
      absl::StrJoin(words, ", ",
                    [](std::string* text, std::string_view word) { text->append(word); })));
}

template <size_t kStates, size_t kSorts>
absl::StatusOr<ListQuery> ReadQuery(const Request& request,
                                    const std::array<std::string_view, kStates>& states,
                                    const std::array<std::string_view, kSorts>& sorts) {
  ListQuery query;
  query.words = ParseWords(request.Parameter("filter").value_or(""));
  ASSIGN_OR_RETURN(query.status, OneOf(request, "status", states));
  ASSIGN_OR_RETURN(query.sort, OneOf(request, "sort", sorts));
  ASSIGN_OR_RETURN(query.page, ParsePageOptions(request));
  return query;
}

constexpr std::array<std::string_view, 1> kStatusSort = {"status"};

// What may change any list of the whole catalog.
std::vector<Topic> AllTopics() {
  return {Topic::Services(), Topic::Checks(), Topic::Nodes(), Topic::Entries()};
}

// Of a whole catalog, or of what the request's token sees.
Reading MakeReading(const UiSources& sources, const std::shared_ptr<Access>& access, Write write) {
  return {
      .topics = AllTopics(),
      .index =
          [](const Snapshot& snapshot) {
            return std::max(snapshot.instances_index(), snapshot.entries_index());
          },
      .write =
          [&sources, access, write = std::move(write)](const Snapshot& snapshot, JsonWriter& json) {
            static const dns::AnswerConfig kUsual;
            const std::shared_ptr<const dns::AnswerConfig> config = sources.answer_config();
            const bool all =
                access->SeesAll(acl::Resource::kNode) && access->SeesAll(acl::Resource::kService);
            const auto questions = sources.questions(snapshot);
            sources.history.With([&](const History& history) {
              write({snapshot, config == nullptr ? kUsual : *config, history,
                     all ? nullptr : access.get(),
                     acl::SeesAll(*questions) ? nullptr : questions.get()},
                    json);
            });
            return absl::OkStatus();
          },
      // The same for all lists, so that none waits on the loop for the lock of the history.
      .cost = CostOfScan};
}

absl::StatusOr<Reading> ReadServices(const UiSources& sources, const Request& request,
                                     const ReadOptions& options) {
  constexpr std::array<std::string_view, 5> kStates = {"not-in-dns", "partly", "warning",
                                                       "maintenance", "critical"};
  constexpr std::array<std::string_view, 3> kSorts = {"status", "name", "changed"};
  ASSIGN_OR_RETURN(ListQuery query, ReadQuery(request, kStates, kSorts));
  return MakeReading(sources, options.access,
                     [query = std::move(query)](const RowSource& source, JsonWriter& json) {
                       WriteServices(source, query, json);
                     });
}

absl::StatusOr<Reading> ReadInstances(const UiSources& sources, const Request& request,
                                      const ReadOptions& options) {
  constexpr std::array<std::string_view, 5> kStates = {"left-out", "critical", "warning",
                                                       "maintenance", "passing"};
  constexpr std::array<std::string_view, 1> kGroups = {"output"};
  ASSIGN_OR_RETURN(ListQuery query, ReadQuery(request, kStates, kStatusSort));
  ASSIGN_OR_RETURN(const std::string group, OneOf(request, "group", kGroups));
  InstancesOf of{.service = registry::LowerCase(request.Parameter("service").value_or("")),
                 .node = registry::LowerCase(request.Parameter("node").value_or(""))};
  if (of.service.empty() == of.node.empty()) {
    return absl::InvalidArgumentError("expected either service=NAME or node=NAME");
  }
  if (!group.empty() && of.service.empty()) {
    return absl::InvalidArgumentError("group=output requires service=NAME");
  }
  Reading reading =
      MakeReading(sources, options.access,
                  [query = std::move(query), group, of](const RowSource& source, JsonWriter& json) {
                    if (!group.empty()) return WriteOutputGroups(source, of.service, json);
                    WriteInstanceRows(source, of, query, json);
                  });
  if (!of.service.empty()) {
    reading.topics = {Topic::Service(of.service), Topic::Entries()};
    reading.index = [name = of.service](const Snapshot& snapshot) {
      return std::max(snapshot.ServiceIndex(name), snapshot.entries_index());
    };
  }
  return reading;
}

absl::StatusOr<Reading> ReadNodes(const Api& api, const UiSources& sources, const Request& request,
                                  const ReadOptions& options) {
  constexpr std::array<std::string_view, 4> kStates = {"failed", "failing", "warning",
                                                       "maintenance"};
  constexpr std::array<std::string_view, 2> kSorts = {"status", "name"};
  ASSIGN_OR_RETURN(ListQuery query, ReadQuery(request, kStates, kSorts));
  return MakeReading(sources, options.access,
                     [&api, query = std::move(query)](const RowSource& source, JsonWriter& json) {
                       WriteNodes(source, query, api.context().DistancesFrom("_agent"), json);
                     });
}

absl::StatusOr<Reading> ReadChanges(const UiSources& sources, const Request& request,
                                    const ReadOptions& options) {
  constexpr std::array<std::string_view, 9> kStates = {
      "failed",  "registered", "changed",     "deregistered",     "critical",
      "warning", "passing",    "maintenance", "maintenance-ended"};
  ASSIGN_OR_RETURN(ListQuery query, ReadQuery(request, kStates, kStatusSort));
  return MakeReading(sources, options.access,
                     [query = std::move(query)](const RowSource& source, JsonWriter& json) {
                       WriteChanges(source, query, json);
                     });
}

absl::StatusOr<Reading> ReadMaintenance(const UiSources& sources, const Request& request,
                                        const ReadOptions& options) {
  constexpr std::array<std::string_view, 1> kStates = {"maintenance"};
  ASSIGN_OR_RETURN(ListQuery query, ReadQuery(request, kStates, kStatusSort));
  return MakeReading(sources, options.access,
                     [query = std::move(query)](const RowSource& source, JsonWriter& json) {
                       WriteMaintenance(source, query, json);
                     });
}

absl::StatusOr<Reading> ReadLoss(const UiSources& sources, const Request& request,
                                 const ReadOptions& options) {
  const std::string node = registry::LowerCase(request.Parameter("node").value_or(""));
  if (node.empty()) return absl::InvalidArgumentError("expected node=NAME");
  return MakeReading(
      sources, options.access,
      [node, id = std::string(request.Parameter("id").value_or(""))](
          const RowSource& source, JsonWriter& json) { WriteLoss(source, node, id, json); });
}

}  // namespace

void AddUiRoutes(Api& api, const UiSources& sources) {
  using Read = absl::StatusOr<Reading> (*)(const UiSources&, const Request&, const ReadOptions&);
  const auto add = [&api, &sources](const char* path, Read read) {
    api.AddRead(path, Right::Known(),
                [&sources, read](const Request& request, const ReadOptions& options,
                                 const std::string&) { return read(sources, request, options); });
  };
  add("/v1/ui/services", ReadServices);
  add("/v1/ui/instances", ReadInstances);
  add("/v1/ui/changes", ReadChanges);
  add("/v1/ui/maintenance", ReadMaintenance);
  add("/v1/ui/lost", ReadLoss);
  api.AddRead(
      "/v1/ui/nodes", Right::Known(),
      [&api, &sources](const Request& request, const ReadOptions& options, const std::string&) {
        return ReadNodes(api, sources, request, options);
      });
  api.router().Add(Method::kGet, "/v1/ui/targets", Right::Known(),
                   [&api, &sources](const std::shared_ptr<Exchange>& exchange, const std::string&) {
                     AnswerTargets(api, sources, exchange);
                   });
  api.AddRead("/v1/ui/problems", Right::Known(),
              [&api, &sources](const Request& request, const ReadOptions& options,
                               const std::string&) -> absl::StatusOr<Reading> {
                ASSIGN_OR_RETURN(const PageOptions page, ParsePageOptions(request));
                return MakeReading(
                    sources, options.access,
                    [&api, &sources, access = options.access,
                     limit = request.HasParameter("limit") ? page.limit : kProblemsByDefault](
                        const RowSource& source, JsonWriter& json) {
                      // Recursors are this agent's matter.
                      const bool sees_agent = api.SeesThisAgent(*access);
                      WriteProblems(
                          source, sees_agent ? sources.bad_recursors() : std::vector<BadRecursor>(),
                          limit, json);
                    });
              });
  api.AddRead("/v1/ui/find", Right::Known(),
              [&sources](const Request& request, const ReadOptions& options,
                         const std::string&) -> absl::StatusOr<Reading> {
                ASSIGN_OR_RETURN(const PageOptions page, ParsePageOptions(request));
                return MakeReading(sources, options.access,
                                   [text = std::string(request.Parameter("q").value_or("")),
                                    limit = request.HasParameter("limit") ? page.limit : kFoundMax](
                                       const RowSource& source, JsonWriter& json) {
                                     WriteFound(source, text, limit, json);
                                   });
              });
}

}  // namespace pharos::http
