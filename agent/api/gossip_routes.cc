// The routes about the members of the pools: listing, joining and leaving, and their keys.

#include "agent/api/gossip_routes.h"

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/filter/schema.h"
#include "base/json_body.h"
#include "base/text.h"
#include "cluster/members/gossip_tags.h"

namespace pharos::agent {
namespace {

using gossip::KeyOperation;
using gossip::KeyOutcome;
using gossip::Member;
using gossip::Pool;
using http::JsonResponse;
using http::Response;
using Shared = std::shared_ptr<http::Exchange>;

constexpr int kRelayFactorMax = 5;

bool WantsWan(const http::Request& request) {
  // As in Consul, a bare `wan` is not enough.
  return !request.Parameter("wan").value_or("").empty();
}

// The pool that is asked about; null, after answering, if there is none.
Pool* ChoosePool(const AgentApi& agent, const Shared& exchange) {
  const bool wan = WantsWan(exchange->request());
  Pool* const pool = agent.gossip == nullptr ? nullptr
                     : wan                   ? agent.gossip->wan()
                                             : agent.gossip->lan();
  if (pool == nullptr) exchange->Respond(NoGossip());
  return pool;
}

// Clients tell servers from others by the role that Consul's agents have, which ours have not (see
// cluster/members/gossip_tags.h).
gossip::Tags ShownTags(const Member& member) {
  gossip::Tags tags = member.tags;
  const auto role = tags.find(cluster::kRoleTag);
  if (role == tags.end() || role->second != cluster::kRole) return tags;
  const auto server = tags.find(cluster::kServerTag);
  role->second = server != tags.end() && server->second == "1" ? "consul" : "node";
  if (server != tags.end()) tags.erase(server);
  return tags;
}

// What filters may name of a member.
struct MemberView {
  std::string_view name;
  std::string address;
  TextPairs tags;
  int port = 0, status = 0;
};
constexpr auto kMemberFields = FilterFields<MemberView>(
    FilterField<&MemberView::name>("Name"), FilterField<&MemberView::address>("Addr"),
    FilterField<&MemberView::port>("Port"), FilterField<&MemberView::tags>("Tags"),
    FilterField<&MemberView::status>("Status"));
constexpr RecordSchema<MemberView> kMemberSchema(kMemberFields);

MemberView ViewOf(const Member& member) {
  const gossip::Tags tags = ShownTags(member);
  return {.name = member.name,
          .address = member.address.ip.ToString(),
          .tags = TextPairs(tags.begin(), tags.end()),
          .port = member.address.port,
          .status = static_cast<int>(member.status)};
}

void WriteMembers(const std::vector<Member>& members, const http::ReadFilter<MemberView>& filter,
                  const http::Access& access, JsonWriter& json) {
  json.BeginArray();
  for (const Member& member : members) {
    if (!access.SeesNode(member.name)) continue;
    if (filter == nullptr || filter->Matches(ViewOf(member))) WriteMember(member, json);
  }
  json.EndArray();
}

void AnswerMembers(http::Api& api, const AgentApi& agent, const Shared& exchange) {
  const bool wan = WantsWan(exchange->request());
  auto filter = http::ParseReadFilter(TextParameter(exchange->request(), "filter"), kMemberSchema);
  if (!filter.ok()) return exchange->Respond(http::ErrorResponse(filter.status()));
  if (agent.gossip != nullptr && wan && agent.gossip->wan() == nullptr) {
    return exchange->Respond(JsonResponse("[]\n"));  // That pool has servers only.
  }
  Pool* const pool = ChoosePool(agent, exchange);
  if (pool == nullptr) return;
  agent.gossip->ReadMembers(
      *pool,
      [answer = Answer(api, exchange), filter = *std::move(filter), access = exchange->access(),
       json = api.MakeJson(exchange->request())](const auto& members) mutable {
        WriteMembers(members, filter, *access, json);
        http::Response response = JsonResponse(json.Take());
        if (access->TakeHasCut()) response.headers.emplace_back(http::kCutHeader, "true");
        answer(std::move(response));
      });
}

void AnswerJoin(http::Api& api, const AgentApi& agent, const Shared& exchange,
                const std::string& address) {
  Pool* const pool = ChoosePool(agent, exchange);
  if (pool == nullptr) return;
  LoopMailbox::Post(agent.to_gossip, [pool, address, answer = Answer(api, exchange)] {
    pool->Join({address}, [answer, address](int joined, const auto& errors) {
      if (joined > 0) return answer(http::EmptyResponse(200));
      const std::string why = errors.empty() ? "no address" : errors.begin()->second;
      answer(http::TextResponse(
          500, absl::StrFormat("1 error occurred:\n\t* %s\n\n",
                               absl::StartsWith(why, "Failed to")
                                   ? why
                                   : absl::StrFormat("Failed to join %s: %s", address, why))));
    });
  });
}

void AnswerForceLeave(http::Api& api, const AgentApi& agent, const Shared& exchange,
                      const std::string& node) {
  Pool* const pool = ChoosePool(agent, exchange);
  if (pool == nullptr) return;
  const bool prune = exchange->request().HasParameter("prune");
  LoopMailbox::Post(agent.to_gossip, [pool, node, prune, answer = Answer(api, exchange)] {
    absl::Status status;
    pool->Run(
        [&](gossip::Serf& serf, MonotonicTime now) { status = serf.ForceLeave(node, prune, now); });
    answer(status.ok() ? http::EmptyResponse(200)
                       : http::TextResponse(500, std::string(status.message())));
  });
}

// Keys.

// A request about keys goes to each pool that is encrypted, and is answered with all of them.
struct KeyJob {
  struct Ring {
    bool wan;
    KeyOutcome outcome;
  };
  std::vector<Ring> rings;
  size_t open = 0;
};

void WriteCounts(const std::map<std::string, size_t>& counts, JsonWriter& json) {
  json.BeginObject();
  for (const auto& [key, count] : counts) json.UintField(key, count);
  json.EndObject();
}

void WriteRings(const std::string& datacenter, const std::vector<KeyJob::Ring>& rings,
                JsonWriter& json) {
  json.BeginArray();
  for (const auto& [wan, outcome] : rings) {
    json.BeginObject();
    json.BoolField("WAN", wan);
    json.Field("Datacenter", datacenter);
    json.Field("Segment", "");
    if (!outcome.messages.empty()) {
      json.PairsField("Messages", outcome.messages);
    }
    json.Key("Keys");
    WriteCounts(outcome.keys, json);
    json.Key("PrimaryKeys");
    WriteCounts(outcome.primary_keys, json);
    json.UintField("NumNodes", outcome.nodes);
    json.EndObject();
  }
  json.EndArray();
}

Response KeysResponse(const AgentApi& agent, KeyOperation operation, const KeyJob& job,
                      JsonWriter json) {
  std::vector<std::string> errors;
  for (const auto& [wan, outcome] : job.rings) {
    if (outcome.status().ok()) continue;
    errors.push_back(
        absl::StrFormat("%s: %s", wan ? "WAN" : "LAN", std::string(outcome.status().message())));
  }
  // A list that some nodes gave is shown with what is wrong with the others; a change that some did
  // not make has failed, and can be repeated.
  const bool none = std::all_of(job.rings.begin(), job.rings.end(),
                                [](const auto& ring) { return ring.outcome.keys.empty(); });
  if (!errors.empty() && (operation != KeyOperation::kList || none)) {
    return http::TextResponse(
        500, absl::StrFormat("%d error%s occurred:\n\t* %s\n\n", errors.size(),
                             errors.size() == 1 ? "" : "s", absl::StrJoin(errors, "\n\t* ")));
  }
  if (operation != KeyOperation::kList) return http::EmptyResponse(200);
  WriteRings(agent.config.datacenter, job.rings, json);
  return JsonResponse(json.Take());
}

// On the thread `gossip`: `use` only where every node that is alive has the key, as the others
// would no longer understand anybody.
void RunKeyOperation(const AgentApi& agent, Pool& pool, KeyOperation operation,
                     const std::string& key, uint8_t relay_factor,
                     std::function<void(const KeyOutcome&)> done) {
  const auto start = [&pool, key, relay_factor](KeyOperation what, auto then) {
    pool.Run([&](gossip::Serf& serf, MonotonicTime now) {
      serf.StartKeyOperation(what, key, relay_factor, then, now);
    });
  };
  if (operation != KeyOperation::kUse) return start(operation, std::move(done));
  start(KeyOperation::kList, [&agent, start, key, done](const KeyOutcome& listed) {
    const auto having = listed.keys.find(gossip::FormatKey(key));
    const size_t count = having == listed.keys.end() ? 0 : having->second;
    if (count == listed.nodes) {
      // Not from within the call that ended the query before.
      LoopMailbox::Post(agent.to_gossip, [start, done] { start(KeyOperation::kUse, done); });
      return;
    }
    KeyOutcome refused = listed;
    refused.errors.push_back("");
    refused.messages["the key"] = absl::StrFormat(
        "is installed on %d of %d nodes; install it on all of them first", count, listed.nodes);
    done(refused);
  });
}

void AnswerKeys(http::Api& api, const AgentApi& agent, const Shared& exchange,
                KeyOperation operation) {
  const http::Request& request = exchange->request();
  if (agent.gossip == nullptr) return exchange->Respond(NoGossip());
  int relay_factor = 0;
  const std::string relay = TextParameter(request, "relay-factor");
  if (!relay.empty() && (!absl::SimpleAtoi(relay, &relay_factor) || relay_factor < 0 ||
                         relay_factor > kRelayFactorMax)) {
    return exchange->Respond(http::TextResponse(
        400, absl::StrFormat("relay-factor is \"%s\"; expected a number from 0 to %d", relay,
                             kRelayFactorMax)));
  }
  std::string key;
  if (operation != KeyOperation::kList) {
    const absl::StatusOr<nlohmann::json> body = ParseJsonBody(request.body);
    if (!body.ok()) return exchange->Respond(http::ErrorResponse(body.status()));
    std::string base64;
    ObjectReader reader(*body, "");
    if (const absl::Status status = reader.String("Key", base64).IgnoreOthers().Finish();
        !status.ok()) {
      return exchange->Respond(http::ErrorResponse(status));
    }
    absl::StatusOr<std::string> parsed = gossip::ParseKey(base64);
    if (!parsed.ok()) {
      return exchange->Respond(http::TextResponse(
          500, absl::StrCat("illegal base64 data: ", std::string(parsed.status().message()))));
    }
    key = *std::move(parsed);
  }
  const auto local_only = ParseBool(TextParameter(request, "local-only"));
  Pool* const lan = agent.gossip->lan();
  Pool* const wan = local_only.value_or(false) ? nullptr : agent.gossip->wan();
  LoopMailbox::Post(
      agent.to_gossip, [lan, wan, operation, key, relay_factor, &agent,
                        answer = Answer(api, exchange), json = api.MakeJson(request)] {
        const auto job = std::make_shared<KeyJob>();
        std::vector<std::pair<bool, Pool*>> pools;
        if (wan != nullptr) pools.emplace_back(true, wan);
        pools.emplace_back(false, lan);
        job->open = pools.size();
        if (lan->keyring().empty()) {
          return answer(http::TextResponse(
              500, "1 error occurred:\n\t* Keyring is empty (encryption not enabled)\n\n"));
        }
        for (const auto& [is_wan, pool] : pools) {
          RunKeyOperation(
              agent, *pool, operation, key, static_cast<uint8_t>(relay_factor),
              [job, is_wan = is_wan, answer, &agent, operation, json](const KeyOutcome& outcome) {
                job->rings.push_back({is_wan, outcome});
                if (--job->open > 0) return;
                std::stable_sort(job->rings.begin(), job->rings.end(),
                                 [](const auto& a, const auto& b) { return a.wan > b.wan; });
                answer(KeysResponse(agent, operation, *job, json));
              });
        }
      });
}

}  // namespace

void WriteMember(const Member& member, JsonWriter& json) {
  json.BeginObject();
  json.Field("Name", member.name);
  json.Field("Addr", member.address.ip.ToString());
  json.IntField("Port", member.address.port);
  json.PairsField("Tags", ShownTags(member));
  json.IntField("Status", static_cast<int>(member.status));
  json.IntField("ProtocolMin", member.versions.protocol_min);
  json.IntField("ProtocolMax", member.versions.protocol_max);
  json.IntField("ProtocolCur", member.versions.protocol_current);
  json.IntField("DelegateMin", member.versions.delegate_min);
  json.IntField("DelegateMax", member.versions.delegate_max);
  json.IntField("DelegateCur", member.versions.delegate_current);
  json.EndObject();
}

void AddGossipRoutes(http::Api& api, const AgentApi& agent) {
  using http::Method;
  using http::Right;
  AddAgentRoute(api, agent, Method::kGet, "/v1/agent/members", Right::Known(), AnswerMembers);
  AddAgentRoute(api, agent, Method::kPut, "/v1/agent/join/", http::kWriteAgent, AnswerJoin);
  AddAgentRoute(api, agent, Method::kPut, "/v1/agent/force-leave/", http::kWriteOperator,
                AnswerForceLeave);
  const std::pair<Method, KeyOperation> kOperations[] = {{Method::kGet, KeyOperation::kList},
                                                         {Method::kPost, KeyOperation::kInstall},
                                                         {Method::kPut, KeyOperation::kUse},
                                                         {Method::kDelete, KeyOperation::kRemove}};
  for (const auto& [method, operation] : kOperations) {
    const acl::Level level =
        operation == KeyOperation::kList ? acl::Level::kRead : acl::Level::kWrite;
    AddAgentRoute(api, agent, method, "/v1/operator/keyring",
                  Right::To(level, acl::Resource::kKeyring),
                  [operation = operation](http::Api& its_api, const AgentApi& its_agent,
                                          const Shared& exchange) {
                    AnswerKeys(its_api, its_agent, exchange, operation);
                  });
  }
}

}  // namespace pharos::agent
