// /v1/event: user events.

#include <algorithm>
#include <cstdint>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "agent/api/gossip_routes.h"
#include "base/random.h"

namespace pharos::agent {
namespace {

using gossip::Pool;
using http::JsonResponse;
using http::Response;
using Shared = std::shared_ptr<http::Exchange>;

void WriteEvent(const AgentEvent& event, JsonWriter& json) {
  json.BeginObject();
  json.Field("ID", event.id);
  json.Field("Name", event.name);
  json.Key("Payload");
  if (event.payload.empty()) {
    json.Null();
  } else {
    json.Base64(event.payload);
  }
  json.Field("NodeFilter", event.node_filter);
  json.Field("ServiceFilter", event.service_filter);
  json.Field("TagFilter", event.tag_filter);
  json.IntField("Version", 1);
  json.UintField("LTime", event.time);
  json.EndObject();
}

void FireEvent(http::Api& api, const AgentApi& agent, const Shared& exchange,
               const std::string& name) {
  const http::Request& request = exchange->request();
  if (agent.gossip == nullptr) return exchange->Respond(NoGossip());
  const AgentEvent event{.id = NewUuid(),
                         .name = name,
                         .payload = request.body,
                         .node_filter = TextParameter(request, "node"),
                         .service_filter = TextParameter(request, "service"),
                         .tag_filter = TextParameter(request, "tag")};
  absl::Status status = exchange->access()->Check(acl::Resource::kEvent, acl::Level::kWrite, name);
  if (status.ok()) status = CheckEvent(event);
  if (!status.ok()) return exchange->Respond(http::ErrorResponse(status));
  Pool* const pool = agent.gossip->lan();
  LoopMailbox::Dispatch(agent.to_gossip, [pool, event, answer = Answer(api, exchange),
                                          json = api.MakeJson(request)]() mutable {
    absl::Status fired;
    pool->Run([&](gossip::Serf& serf, MonotonicTime now) {
      fired = serf.FireEvent(EventNameInPool(event.name), PackEvent(event), false, now);
    });
    if (!fired.ok()) return answer(http::TextResponse(500, std::string(fired.message())));
    WriteEvent(event, json);
    answer(JsonResponse(json.Take()));
  });
}

// Those that the request asks for.
std::vector<AgentEvent> EventsFor(const AgentApi& agent, const http::Request& request,
                                  const http::Access& access) {
  const auto fits = [&request](const char* parameter, const std::string& has) {
    const std::string wanted = TextParameter(request, parameter);
    return wanted.empty() || wanted == has;
  };
  std::vector<AgentEvent> events = agent.events.List();
  std::erase_if(events, [&](const AgentEvent& event) {
    return !access.Sees(acl::Resource::kEvent, event.name) || !fits("name", event.name) ||
           !fits("node", event.node_filter) || !fits("service", event.service_filter) ||
           !fits("tag", event.tag_filter);
  });
  return events;
}

// What stands for the newest event, as events have no index in the catalog. Consul's clients make
// it from the ID of an event that they know: the one half of its UUID xor the other.
uint64_t IndexOf(const std::vector<AgentEvent>& events) {
  if (events.empty()) return 1;
  constexpr size_t kDigits = 32;
  const std::string hex = absl::StrReplaceAll(events.back().id, {{"-", ""}});
  uint64_t low = 0, high = 0;
  if (hex.size() != kDigits || !absl::SimpleHexAtoi(hex.substr(0, kDigits / 2), &low) ||
      !absl::SimpleHexAtoi(hex.substr(kDigits / 2), &high)) {
    return 1;
  }
  return std::max<uint64_t>(low ^ high, 1);
}

Response ListEvents(const std::vector<AgentEvent>& events, JsonWriter json) {
  json.BeginArray();
  for (const AgentEvent& event : events) WriteEvent(event, json);
  json.EndArray();
  Response response = JsonResponse(json.Take());
  response.headers.emplace_back("X-Consul-Index", absl::StrCat(IndexOf(events)));
  return response;
}

void AnswerEvents(http::Api& api, const AgentApi& agent, const Shared& exchange) {
  const absl::StatusOr<http::ReadOptions> options =
      http::ParseReadOptions(exchange->request(), api.context().defaults);
  if (!options.ok()) return exchange->Respond(http::ErrorResponse(options.status()));
  const auto answer = [&api, &agent](const Shared& asker) {
    asker->Respond(ListEvents(EventsFor(agent, asker->request(), *asker->access()),
                              api.MakeJson(asker->request())));
  };
  if (options->index == 0 ||
      options->index != IndexOf(EventsFor(agent, exchange->request(), *exchange->access()))) {
    return answer(exchange);
  }
  // The listener lasts as long as the held request, which owns this ID.
  const auto wait = std::make_shared<uint64_t>();
  *wait = api.After(exchange, options->wait, [wait, answer, exchange] { answer(exchange); });
  const uint64_t index = options->index;
  agent.events.Listen(wait, [mailbox = api.mailbox(), id = *wait, &api, &agent, index,
                             request = exchange->request(), access = exchange->access()] {
    if (IndexOf(EventsFor(agent, request, *access)) == index) return true;
    LoopMailbox::Post(mailbox, [&api, id] { api.EndDelay(id); });
    return false;
  });
}

}  // namespace

void AddEventRoutes(http::Api& api, const AgentApi& agent) {
  AddAgentRoute(api, agent, http::Method::kPut, "/v1/event/fire/", http::Right::Known(), FireEvent);
  AddAgentRoute(api, agent, http::Method::kGet, "/v1/event/list", http::Right::Known(),
                AnswerEvents);
}

}  // namespace pharos::agent
