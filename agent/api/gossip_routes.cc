// The routes about the members of the pools: listing, joining and leaving.

#include "agent/api/gossip_routes.h"

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/filter/schema.h"
#include "base/json/json_body.h"
#include "base/lifecycle/timeout_factor.h"
#include "base/text/text.h"
#include "cluster/members/gossip_tags.h"
#include "cluster/members/node_claims.h"
#include "http/api/flag_parameter.h"
#include "http/server/room.h"

namespace pharos::agent {
namespace {

using gossip::Member;
using gossip::Pool;
using http::JsonResponse;
using http::Response;
using Shared = std::shared_ptr<http::Exchange>;

absl::StatusOr<bool> ReadWanFlag(const http::Request& request) {
  // As in Consul, a bare `wan` is not enough.
  return request.Parameter("wan") == "" ? false : http::ReadFlagParameter(request, "wan");
}

bool WantsWan(const http::Request& request) { return ReadWanFlag(request).value_or(true); }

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
  tags.erase(cluster::kClusterIdTag);
  tags.erase(cluster::kConfirmedTag);
  tags[cluster::kSegmentTag] = "";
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

void WriteMembers(const gossip::Serf& serf, const http::ReadFilter<MemberView>& filter,
                  const http::Access& access, JsonWriter& json) {
  json.BeginArray();
  for (const auto& [name, member] : serf.members()) {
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
  const auto write = [filter = *std::move(filter), access = exchange->access(),
                      empty = api.MakeLargeJson(*exchange)](const gossip::Serf& serf) {
    JsonWriter json = empty;
    WriteMembers(serf, filter, *access, json);
    Response response = JsonResponse(json);
    if (access->TakeHasCut()) response.headers.emplace_back(http::kCutHeader, "true");
    return response;
  };
  const auto make = [&agent, pool, write, mailbox = api.mailbox()](size_t,
                                                                   const http::Responder& respond) {
    const auto run = [pool, write, mailbox, respond] {
      LoopMailbox::Post(mailbox, [respond, response = write(pool->serf())] { respond(response); });
    };
    LoopMailbox::Dispatch(agent.to_gossip, run,
                          [pool] { return pool->serf().members().size() <= http::kFewRecords; });
  };
  http::RespondWithRoom(api.mailbox(), exchange, make);
}

void AnswerJoin(http::Api& api, const AgentApi& agent, const Shared& exchange,
                const std::string& address) {
  const absl::Status valid = ReadWanFlag(exchange->request()).status();
  if (!valid.ok()) return exchange->Respond(http::ErrorResponse(valid));
  Pool* const pool = ChoosePool(agent, exchange);
  if (pool == nullptr) return;
  LoopMailbox::Post(agent.to_gossip, [pool, address, answer = Answer(api, exchange)] {
    const auto done = [answer, address](int joined, const auto& errors) {
      if (joined > 0) return answer(http::EmptyResponse(200));
      const std::string why(errors.empty() ? "no address" : errors.begin()->second.message());
      answer(http::TextResponse(
          500, absl::StrFormat("1 error occurred:\n\t* %s\n\n",
                               absl::StartsWith(why, "Failed to")
                                   ? why
                                   : absl::StrFormat("Failed to join %s: %s", address, why))));
    };
    pool->Join({address}, done, gossip::JoinReason::kCommand);
  });
}

absl::Status NoSuchMember(const std::string& node) {
  return absl::NotFoundError(absl::StrFormat("agent: No node found with name '%s'", node));
}

// The name as the catalog spells it.
absl::StatusOr<std::string> FindAgentNode(const cluster::CatalogAccess& catalog,
                                          const std::string& node) {
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog.published());
  const registry::NodeEntry* const entry = snapshot->FindNode(registry::LowerCase(node));
  if (entry == nullptr || cluster::FindSerfHealth(*entry) == nullptr) return NoSuchMember(node);
  return entry->node->name;
}

// An error if the node's agent still talks to a server, and so would stay in the catalog. `member`
// is null if the pool does not have it.
absl::Status CheckAgentIsGone(const cluster::CatalogAccess& catalog, const std::string& node,
                              const Member* member) {
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog.published());
  const registry::NodeEntry* const entry = snapshot->FindNode(registry::LowerCase(node));
  const registry::HealthCheck* const check =
      entry == nullptr ? nullptr : cluster::FindSerfHealth(*entry);
  if (check == nullptr || entry->node->name != node || !catalog.has_leader())
    return absl::OkStatus();
  const bool is_kept_alive = member != nullptr && member->status == gossip::MemberStatus::kFailed &&
                             entry->node->id == member->Tag("id") &&
                             check->status == registry::Health::kPassing;
  if (!is_kept_alive && !cluster::SaysAgentIsRunning(*check)) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrFormat("agent: Node '%s' is still in contact with the cluster, and would register "
                      "again. Stop its agent first. Its check %s says: %s",
                      node, cluster::kSerfHealth, check->output.get()));
}

// On the HTTP thread. A refusal is sent only after `deadline`.
void TryForceLeave(http::Api& api, const AgentApi& agent, const Shared& exchange,
                   const std::string& node, MonotonicTime deadline) {
  Pool* const pool = ChoosePool(agent, exchange);
  if (pool == nullptr) return;
  cluster::CatalogAccess& catalog = api.context().catalog;
  const bool is_wan = WantsWan(exchange->request());
  const auto retry = [&api, &agent, exchange, node, deadline] {
    api.After(exchange, absl::Milliseconds(100), [&api, &agent, exchange, node, deadline] {
      TryForceLeave(api, agent, exchange, node, deadline);
    });
  };
  const auto remove = [=, &catalog, prune = *http::ReadFlagParameter(exchange->request(), "prune"),
                       to_http = api.mailbox(),
                       answer = Answer(api, exchange)](const absl::Status& fetched) {
    const auto found = pool->serf().members().find(node);
    const Member* const member = found == pool->serf().members().end() ? nullptr : &found->second;
    absl::StatusOr<std::string> name = node;
    // An agent does not learn of the members that failed before its start.
    if (member == nullptr)
      name = is_wan ? NoSuchMember(node) : fetched.ok() ? FindAgentNode(catalog, node) : fetched;
    const absl::Status status =
        name.ok() && !is_wan ? CheckAgentIsGone(catalog, *name, member) : name.status();
    if (name.ok() && !status.ok() && MonotonicTime::Now() < deadline) {
      LoopMailbox::Post(to_http, retry);
      return;
    }
    if (!status.ok()) return answer(http::TextResponse(500, std::string(status.message())));
    pool->Run([&](gossip::Serf& serf, MonotonicTime now) { serf.ForceLeave(*name, prune, now); });
    answer(http::EmptyResponse(200));
  };
  LoopMailbox::Post(agent.to_gossip, [=, &catalog, to_gossip = agent.to_gossip] {
    if (is_wan || (!catalog.has_leader() && pool->serf().members().contains(node)))
      return remove(absl::OkStatus());
    catalog.Fetch({registry::Topic::WholeNode(registry::LowerCase(node))},
                  [to_gossip, remove](const absl::Status& fetched) {
                    LoopMailbox::Post(to_gossip, [remove, fetched] { remove(fetched); });
                  });
  });
}

void AnswerForceLeave(http::Api& api, const AgentApi& agent, const Shared& exchange,
                      const std::string& node) {
  absl::Status valid = ReadWanFlag(exchange->request()).status();
  valid.Update(http::ReadFlagParameter(exchange->request(), "prune").status());
  if (!valid.ok()) return exchange->Respond(http::ErrorResponse(valid));
  // The catalog shows within this time that an agent has stopped.
  constexpr absl::Duration kNoticedWithin = absl::Milliseconds(4500);
  TryForceLeave(api, agent, exchange, node,
                MonotonicTime::Now() + kNoticedWithin * TimeoutFactor());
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
}

}  // namespace pharos::agent
