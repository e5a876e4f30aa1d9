// /v1/query: prepared queries, kept and executed.

#include <algorithm>
#include <limits>
#include <string>

#include "absl/strings/numbers.h"
#include "base/random.h"
#include "base/sockets/ip_address.h"
#include "base/status_macros.h"
#include "cluster/parts/part_cache.h"
#include "http/api/api.h"
#include "http/api/catalog_read.h"
#include "http/json/query_body.h"
#include "http/json/shapes.h"
#include "http/routes/routes.h"
#include "http/server/errors.h"
#include "http/server/room.h"
#include "registry/records/records.h"
#include "registry/snapshot/prepared_query.h"

namespace pharos::http {
namespace {

using registry::Instance;
using registry::Snapshot;

constexpr std::string_view kPath = "/v1/query/";
constexpr std::string_view kExecute = "/execute";
constexpr std::string_view kExplain = "/explain";

absl::Status NotFound() { return absl::NotFoundError("Query not found"); }

using SharedAccess = std::shared_ptr<Access>;

// A query without a name is found by its id alone, and whoever knows that may see it; a list would
// tell it to all.
bool MaySee(const Access& access, const registry::PreparedQuery& query) {
  const std::string& name = query.definition.name();
  return name.empty() || access.May(acl::Resource::kQuery, acl::Level::kRead, name);
}
bool IsListed(const Access& access, const registry::PreparedQuery& query) {
  return query.definition.name().empty()
             ? access.May(acl::Resource::kAcl, acl::Level::kWrite)
             : access.Sees(acl::Resource::kQuery, query.definition.name());
}

absl::Status Denied(const Access& access, const registry::PreparedQuery& query) {
  return access.Check(acl::Resource::kQuery, acl::Level::kRead, query.definition.name());
}

// Tokens are for those who could make them.
void WriteTo(const Access& access, const registry::PreparedQuery& query,
             catalog::v1::PreparedQuery definition, JsonWriter& json) {
  if (!definition.token_digest().empty() ||
      (!definition.token().empty() && !access.May(acl::Resource::kAcl, acl::Level::kWrite))) {
    definition.set_token(kHidden);
  }
  WriteQuery(definition, query.create_index, query.modify_index, json);
}

Reading ReadQueries(const SharedAccess& access) {
  return {.topics = {Topic::Queries()},
          .index = [](const Snapshot& snapshot) { return snapshot.queries_index(); },
          .write =
              [access](const Snapshot& snapshot, JsonWriter& json) {
                std::map<std::string, const registry::PreparedQuery*> by_id;
                snapshot.ForEachQuery([&](const registry::PreparedQuery& query) {
                  if (IsListed(*access, query)) by_id.emplace(query.definition.id(), &query);
                });
                json.BeginArray();
                for (const auto& [id, query] : by_id) {
                  WriteTo(*access, *query, query->definition, json);
                }
                json.EndArray();
                return absl::OkStatus();
              }};
}

Reading ReadQuery(const SharedAccess& access, const std::string& id) {
  return {.topics = {Topic::Queries()},
          .index = [](const Snapshot& snapshot) { return snapshot.queries_index(); },
          .write = [access, id](const Snapshot& snapshot, JsonWriter& json) -> absl::Status {
            const auto* query = snapshot.FindQueryById(registry::LowerCase(id));
            if (query == nullptr) return NotFound();
            if (!MaySee(*access, *query)) return Denied(*access, *query);
            json.BeginArray();
            WriteTo(*access, *query, query->definition, json);
            json.EndArray();
            return absl::OkStatus();
          }};
}

// What one execution is told besides the query's own rules.
struct Execution {
  std::string name_or_id;
  std::string near;  // Goes before the query's own.
  std::string peer;  // Whom `_ip` means.
  SharedAccess access;
  size_t limit = std::numeric_limits<size_t>::max();
  bool connect = false;
  ReadStyle style;
};

// The name of the node that `near` means, in lower case; empty: none.
std::string NearNode(const Snapshot& snapshot, const std::string& near, const std::string& peer,
                     const std::string& agent_node) {
  if (near == "_agent") return agent_node;
  if (near != "_ip") return registry::LowerCase(near);
  const absl::StatusOr<SocketAddress> client = ParseSocketAddress(peer, 0);
  if (!client.ok()) return {};
  const auto nodes = snapshot.FindAddress(client->ip).nodes;
  return nodes.empty() ? std::string() : registry::LowerCase(nodes.front()->name);
}

// Nearest first, and at random among those that are equally near.
void Arrange(std::vector<const Instance*>& instances, const Distances& distances, Random& random) {
  for (size_t i = instances.size(); i > 1; --i) {
    std::swap(instances[i - 1], instances[random.Below(static_cast<uint32_t>(i))]);
  }
  distances.Sort(
      instances, [](const Instance* instance) -> const auto& { return *instance->node; });
}

std::string_view ConsistencyName(Consistency consistency) {
  if (consistency == Consistency::kStale) return "stale";
  return consistency == Consistency::kConsistent ? "consistent" : "leader";
}

// `snapshot` has the query, `from` the instances that it chooses from: of this datacenter, or of
// the one that is asked after so many others had none.
absl::Status WriteExecution(Api& api, const Execution& execution, const Snapshot& snapshot,
                            const Snapshot& from, int failovers, Random random, JsonWriter& json) {
  const auto resolved = registry::ResolveQuery(snapshot, execution.name_or_id);
  if (absl::IsNotFound(resolved.status())) return NotFound();
  // The words are the server's, which come with 500.
  if (!resolved.ok()) return absl::InternalError(resolved.status().message());
  catalog::v1::PreparedQuery::Selection selection = resolved->definition().service();
  if (execution.connect) selection.set_connect(true);
  std::vector<const Instance*> instances = registry::SelectInstances(from, selection);
  std::erase_if(instances, [&execution](const Instance* instance) {
    return !execution.access->Sees(*instance);
  });
  const std::string& near = execution.near.empty() ? selection.near() : execution.near;
  const std::string near_node = NearNode(from, near, execution.peer, api.context().node_name);
  Arrange(instances, api.context().DistancesFrom(near_node), random);
  instances.resize(std::min(instances.size(), execution.limit));

  json.BeginObject();
  json.Field("Service", selection.service());
  json.BeginArray("Nodes");
  for (const Instance* instance : instances) {
    WriteHealthEntry(EntryOf(from, *instance->node), *instance->service, json);
  }
  json.EndArray();
  json.BeginObject("DNS");
  json.Field("TTL", resolved->definition().dns_ttl());
  json.EndObject();
  json.Field("Datacenter", from.datacenter());
  json.IntField("Failovers", failovers);
  json.UintField("Index", from.ServiceIndex(registry::LowerCase(selection.service())));
  json.IntField("LastContact", 0);
  json.BoolField("KnownLeader", true);
  json.Field("ConsistencyLevel", ConsistencyName(execution.style.consistency));
  json.EndObject();
  return absl::OkStatus();
}

absl::StatusOr<Execution> MakeExecution(const Request& request, const ReadOptions& options,
                                        const std::string& name_or_id) {
  Execution execution{.name_or_id = name_or_id,
                      .near = options.near,
                      .peer = request.peer,
                      .access = options.access,
                      .connect = request.HasParameter("connect"),
                      .style = options};
  if (const auto limit = request.Parameter("limit"); limit && !limit->empty()) {
    uint32_t count = 0;
    if (!absl::SimpleAtoi(absl::string_view(limit->data(), limit->size()), &count)) {
      return absl::InvalidArgumentError("Bad limit");
    }
    if (count > 0) execution.limit = count;
  }
  return execution;
}

absl::StatusOr<Reading> ReadExecution(Api& api, const Request& request, const ReadOptions& options,
                                      const std::string& name_or_id) {
  ASSIGN_OR_RETURN(const Execution execution, MakeExecution(request, options, name_or_id));
  return Reading{
      .topics = {},
      .index =
          [execution](const Snapshot& snapshot) {
            return std::max(snapshot.queries_index(), snapshot.services_index());
          },
      .write =
          [execution, &api, seed = api.random().Next()](const Snapshot& snapshot,
                                                        JsonWriter& json) {
            return WriteExecution(api, execution, snapshot, snapshot, 0, Random(seed), json);
          },
      .cost = [name_or_id, limit = execution.limit](const Snapshot& snapshot) -> size_t {
        const auto resolved = registry::ResolveQuery(snapshot, name_or_id);
        if (!resolved.ok()) return 0;
        const auto* const service =
            snapshot.FindService(registry::LowerCase(resolved->definition().service().service()));
        const size_t count = service == nullptr ? 0 : service->instances.size();
        return count * kExaminedRecordBytes + std::min(count, limit) * kWrittenRecordBytes;
      }};
}

Reading ReadExplanation(const SharedAccess& access, const std::string& name_or_id) {
  return {
      .topics = {},
      .index = [](const Snapshot& snapshot) { return snapshot.queries_index(); },
      .write = [access, name_or_id](const Snapshot& snapshot, JsonWriter& json) -> absl::Status {
        const auto resolved = registry::ResolveQuery(snapshot, name_or_id);
        if (absl::IsNotFound(resolved.status())) return NotFound();
        if (!resolved.ok()) return absl::InternalError(resolved.status().message());
        if (!MaySee(*access, *resolved->query)) return Denied(*access, *resolved->query);
        json.BeginObject();
        json.Key("Query");
        WriteTo(*access, *resolved->query, resolved->definition(), json);
        json.EndObject();
        return absl::OkStatus();
      }};
}

// Takes the ending off the argument if it is there.
bool TakeEnding(std::string_view ending, std::string& argument) {
  if (!argument.ends_with(ending)) return false;
  argument.resize(argument.size() - ending.size());
  return true;
}

// An execution that finds nothing here, as it asks one datacenter after the other.
struct FailOver {
  std::shared_ptr<Exchange> exchange;
  ReadOptions options;
  Reading reading;  // What is answered when nobody has anything.
  Execution execution;
  Topic part;
  catalog::v1::PreparedQuery::Selection selection;
  std::vector<std::string> order;  // Of datacenters.
  size_t at = 0;
  // Why a datacenter may have instances although none were found; OK if all have said so.
  absl::Status doubt;
};

absl::Status NoInstancesKnown(const std::string& why) {
  return absl::UnavailableError("No instances found, and " + why);
}

// The instances in a datacenter that was found to have some.
Response FailOverResponse(Api& api, const FailOver& job, const std::string& datacenter) {
  const Published<registry::RemoteCatalogs>::ReadGuard catalogs(api.context().remote->published());
  const auto* const known = catalogs->Find(datacenter);
  // It may have been evicted during a wait for memory.
  if (known == nullptr || known->snapshot == nullptr ||
      known->FreshnessOf(job.part) == registry::Freshness::kAbsent) {
    return ErrorResponse(NoInstancesKnown("datacenter \"" + datacenter + "\" is unreachable"));
  }
  JsonWriter json = api.MakeLargeJson(*job.exchange);
  const Published<Snapshot>::ReadGuard snapshot(api.context().catalog.published());
  const absl::Status written =
      WriteExecution(api, job.execution, *snapshot, *known->snapshot, static_cast<int>(job.at),
                     Random(api.random().Next()), json);
  if (!written.ok()) return ErrorResponse(written);
  Response response = JsonResponse(json);
  response.headers.emplace_back("X-Consul-Index", "1");
  response.headers.emplace_back("X-Consul-Knownleader", "true");
  response.headers.emplace_back("X-Consul-Lastcontact", "0");
  return response;
}

// Asks the next one. On the API's thread.
void AskNext(Api& api, const std::shared_ptr<FailOver>& job) {
  if (job->at == job->order.size()) {
    if (!job->doubt.ok()) return job->exchange->Respond(ErrorResponse(job->doubt));
    return api.watchers().Answer(job->exchange, job->options, job->reading);
  }
  const std::string datacenter = job->order[job->at++];
  cluster::PartCache& remote = *api.context().remote;
  remote.Want(datacenter, job->part,
              [&api, &remote, job, datacenter, mailbox = api.mailbox()](const absl::Status& there) {
                LoopMailbox::Post(mailbox, [&api, &remote, job, datacenter, ok = there.ok()] {
                  const Published<registry::RemoteCatalogs>::ReadGuard catalogs(remote.published());
                  const auto* const known = catalogs->Find(datacenter);
                  using registry::Freshness;
                  const Freshness freshness = ok && known != nullptr && known->snapshot != nullptr
                                                  ? known->FreshnessOf(job->part)
                                                  : Freshness::kAbsent;
                  if (freshness != Freshness::kFresh) {
                    job->doubt =
                        NoInstancesKnown("datacenter \"" + datacenter + "\" is unreachable");
                  }
                  const bool has_any =
                      freshness != Freshness::kAbsent && freshness != Freshness::kExpired &&
                      !registry::SelectInstances(*known->snapshot, job->selection).empty();
                  if (!has_any) return AskNext(api, job);
                  RespondWithRoom(api.mailbox(), job->exchange,
                                  [&api, job, datacenter](size_t, const Responder& respond) {
                                    respond(FailOverResponse(api, *job, datacenter));
                                  });
                });
              });
}

// Nothing: the query has instances here, or no other datacenter is to be asked.
std::shared_ptr<FailOver> MakeFailOver(Api& api, const std::string& name_or_id, bool connect) {
  if (api.context().remote == nullptr) return nullptr;
  const Published<Snapshot>::ReadGuard snapshot(api.context().catalog.published());
  const auto resolved = registry::ResolveQuery(*snapshot, name_or_id);
  if (!resolved.ok()) return nullptr;
  auto job = std::make_shared<FailOver>();
  job->selection = resolved->definition().service();
  if (connect) job->selection.set_connect(true);
  const auto& rules = job->selection.failover();
  if (rules.nearest_n() == 0 && rules.datacenters_size() == 0) return nullptr;
  if (!registry::SelectInstances(*snapshot, job->selection).empty()) return nullptr;
  const bool is_complete =
      api.context().remote->is_complete();  // Before the list that it is about.
  const std::vector<std::string> known = api.context().remote->paths().Datacenters();
  const std::string& own = api.context().defaults.datacenter;
  for (const std::string& name : known) {
    if (name == own) continue;
    if (static_cast<int>(job->order.size()) >= rules.nearest_n()) break;
    job->order.push_back(name);
  }
  bool lacks_some = static_cast<int>(job->order.size()) < rules.nearest_n();
  // Those that nobody knows are passed over, and do not count.
  const auto has = [](const std::vector<std::string>& names, const std::string& name) {
    return std::find(names.begin(), names.end(), name) != names.end();
  };
  for (const std::string& given : rules.datacenters()) {
    const std::string name = registry::LowerCase(given);
    if (name != own && has(known, name) && !has(job->order, name)) job->order.push_back(name);
    lacks_some = lacks_some || (name != own && !has(known, name));
  }
  if (lacks_some && !is_complete) {
    job->doubt = NoInstancesKnown("not all datacenters are known yet");
  }
  const std::string service = registry::LowerCase(job->selection.service());
  job->part = job->selection.connect() ? Topic::Connect(service) : Topic::Service(service);
  return job;
}

// A query with a token of its own sees what that does, whoever executes it.
void TakeQueryToken(Api& api, Exchange& exchange, const std::string& name_or_id) {
  const acl::AccessControl* const control = api.context().access;
  if (control == nullptr || !control->enabled()) return;
  const Published<Snapshot>::ReadGuard snapshot(api.context().catalog.published());
  const auto resolved = registry::ResolveQuery(*snapshot, name_or_id);
  std::string digest = resolved.ok() ? acl::TokenDigestOf(resolved->definition()) : "";
  if (digest.empty()) return;
  Access::Lookup lookup = exchange.access()->lookup();
  lookup.by_digest = true;
  exchange.SetAccess(
      std::make_shared<Access>(*control, api.context().clock, std::move(digest), lookup));
  // If that token does not exist, it sees nothing.
  exchange.SetRight(Right::Any());
  exchange.access()->Refresh(*snapshot).IgnoreError();
}

void Get(Api& api, const std::shared_ptr<Exchange>& exchange, ReadOptions options,
         std::string argument) {
  const Request& request = exchange->request();
  if (argument.ends_with(kExecute)) {
    TakeQueryToken(api, *exchange, argument.substr(0, argument.size() - kExecute.size()));
  }
  options.access = exchange->access();
  absl::StatusOr<Reading> reading = Reading();
  if (TakeEnding(kExecute, argument)) {
    options.index = 0;  // Never blocks.
    reading = ReadExecution(api, request, options, argument);
    if (reading.ok()) {
      const std::shared_ptr<FailOver> job =
          MakeFailOver(api, argument, request.HasParameter("connect"));
      if (job != nullptr) {
        job->exchange = exchange;
        job->options = options;
        job->reading = *std::move(reading);
        job->execution = *MakeExecution(request, options, argument);
        // All at once, so that of several lost ones only one is waited for.
        for (const std::string& datacenter : job->order) {
          api.context().remote->Want(datacenter, job->part, [](const absl::Status&) {});
        }
        return AskNext(api, job);
      }
    }
  } else if (TakeEnding(kExplain, argument)) {
    options.index = 0;
    reading = ReadExplanation(options.access, argument);
  } else {
    reading = ReadQuery(options.access, argument);
  }
  if (!reading.ok()) return exchange->Respond(ErrorResponse(reading.status()));
  api.watchers().Answer(exchange, options, *std::move(reading));
}

// What a read of a query needs to be there. A query that an old catalog lacks may exist by now.
std::vector<Topic> TopicsOf(const Api& api, std::string argument) {
  if (!TakeEnding(kExecute, argument)) TakeEnding(kExplain, argument);
  const Published<Snapshot>::ReadGuard snapshot(api.context().catalog.published());
  const auto resolved = registry::ResolveQuery(*snapshot, argument);
  if (!resolved.ok()) return {Topic()};
  return {Topic::Queries(),
          Topic::Service(registry::LowerCase(resolved->definition().service().service()))};
}

// Which datacenters a query is for is read from the catalog too, so only once it is new enough.
void AnswerGet(Api& api, const std::shared_ptr<Exchange>& exchange, const std::string& argument) {
  const absl::StatusOr<ReadOptions> options =
      ParseReadOptions(exchange->request(), api.context().defaults);
  if (!options.ok()) return exchange->Respond(ErrorResponse(options.status()));
  const std::vector<Topic> topics = api.context().catalog.freshness().was_current()
                                        ? std::vector<Topic>()
                                        : TopicsOf(api, argument);
  api.WhenReadable(exchange, *options, topics, [&api, exchange, options = *options, argument] {
    Get(api, exchange, options, argument);
  });
}

void Create(Api& api, const std::shared_ptr<Exchange>& exchange) {
  absl::StatusOr<catalog::v1::PreparedQuery> query = ParseQueryBody(exchange->request().body);
  if (query.ok() && !query->id().empty()) {
    query = absl::InternalError("ID must be empty when creating a new prepared query");
  }
  if (!query.ok()) return exchange->Respond(ErrorResponse(query.status()));
  const std::string id = NewUuid();
  query->set_id(id);
  catalog::v1::Command command;
  command.mutable_set_prepared_query()->set_create(true);
  *command.mutable_set_prepared_query()->mutable_query() = *std::move(query);
  JsonWriter json = api.MakeJson(exchange->request());
  json.BeginObject();
  json.Field("ID", id);
  json.EndObject();
  api.Propose(exchange, std::move(command), JsonResponse(json.Take()));
}

void Update(Api& api, const std::shared_ptr<Exchange>& exchange, const std::string& id) {
  absl::StatusOr<catalog::v1::PreparedQuery> query = ParseQueryBody(exchange->request().body);
  if (!query.ok()) return exchange->Respond(ErrorResponse(query.status()));
  query->set_id(id);  // The path says which, whatever the body says.
  catalog::v1::Command command;
  *command.mutable_set_prepared_query()->mutable_query() = *std::move(query);
  api.Propose(exchange, std::move(command), EmptyResponse(200));
}

void DeleteQuery(Api& api, const std::shared_ptr<Exchange>& exchange, const std::string& id) {
  catalog::v1::Command command;
  command.mutable_delete_prepared_query()->set_id(id);
  api.Propose(exchange, std::move(command), EmptyResponse(200));
}

}  // namespace

void AddQueryRoutes(Api& api) {
  const std::string path(kPath);
  api.AddRead("/v1/query", Right::Known(),
              [](const Request&, const ReadOptions& options, const std::string&) {
                return absl::StatusOr<Reading>(ReadQueries(options.access));
              });
  api.router().Add(Method::kPost, "/v1/query", Right::Known(),
                   [&api](const auto& exchange, const std::string&) { Create(api, exchange); });
  api.router().Add(Method::kGet, path, Right::Any(),
                   [&api](const auto& exchange, const std::string& argument) {
                     AnswerGet(api, exchange, argument);
                   });
  api.router().Add(Method::kPut, path, Right::Known(),
                   [&api](const auto& exchange, const std::string& argument) {
                     Update(api, exchange, argument);
                   });
  api.router().Add(Method::kDelete, path, Right::Known(),
                   [&api](const auto& exchange, const std::string& argument) {
                     DeleteQuery(api, exchange, argument);
                   });
}

}  // namespace pharos::http
