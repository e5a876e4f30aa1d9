// /v1/coordinate: network coordinates.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <nlohmann/json.hpp>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "agent/api/gossip_routes.h"
#include "base/filter/schema.h"
#include "base/json/json_body.h"

namespace pharos::agent {
namespace {

using gossip::Pool;
using http::JsonResponse;
using http::Response;
using Shared = std::shared_ptr<http::Exchange>;

void WriteNodeCoordinate(const std::string& node, const gossip::Coordinate& coordinate,
                         JsonWriter& json) {
  json.BeginObject();
  json.Field("Node", node);
  json.Field("Segment", "");
  json.Key("Coord");
  WriteCoordinate(coordinate, json);
  json.EndObject();
}

// Under the name that the catalog has, which may differ in the case of letters.
std::string NodeName(http::Api& api, const std::string& lower_name) {
  const Published<registry::Snapshot>::ReadGuard snapshot(api.context().catalog.published());
  const registry::NodeEntry* const entry = snapshot->FindNode(lower_name);
  return entry == nullptr ? lower_name : entry->node->name;
}

std::shared_ptr<const Coordinates> ReadCoordinates(const AgentApi& agent) {
  static const auto kNone = std::make_shared<const Coordinates>();
  const auto coordinates = agent.gossip == nullptr ? nullptr : agent.gossip->coordinates();
  return coordinates == nullptr ? kNone : coordinates;
}

// What filters may name of a node's coordinate.
struct CoordinateView {
  std::string_view node, segment;
};
constexpr auto kCoordinateFields = FilterFields<CoordinateView>(
    FilterField<&CoordinateView::node>("Node"), FilterField<&CoordinateView::segment>("Segment"));
constexpr RecordSchema<CoordinateView> kCoordinateSchema(kCoordinateFields);

Response CoordinatesOfNodes(http::Api& api, const AgentApi& agent, const http::Request& request,
                            const http::Access& access) {
  const auto options = http::ParseReadOptions(request, api.context().defaults);
  if (!options.ok()) return http::ErrorResponse(options.status());
  const auto filter = http::ParseReadFilter(options->filter, kCoordinateSchema);
  if (!filter.ok()) return http::ErrorResponse(filter.status());
  // Segments are networks of an enterprise's; there is the one without a name.
  const bool any = TextParameter(request, "segment").empty();
  JsonWriter json = api.MakeJson(request);
  json.BeginArray();
  const auto coordinates = ReadCoordinates(agent);
  for (const auto& [name, coordinate] : *coordinates) {
    const std::string node = NodeName(api, name);
    if (any && access.SeesNode(node) && http::PassesFilter(*filter, CoordinateView{node, ""})) {
      WriteNodeCoordinate(node, coordinate, json);
    }
  }
  json.EndArray();
  return JsonResponse(json.Take());
}

Response CoordinatesOfNode(http::Api& api, const AgentApi& agent, const http::Request& request,
                           std::string node) {
  absl::AsciiStrToLower(&node);
  const auto coordinates = ReadCoordinates(agent);
  const auto found = coordinates->find(node);
  if (found == coordinates->end()) return http::EmptyResponse(404);
  JsonWriter json = api.MakeJson(request);
  json.BeginArray();
  WriteNodeCoordinate(NodeName(api, node), found->second, json);
  json.EndArray();
  return JsonResponse(json.Take());
}

using AnswerCoordinates = std::function<Response(const http::Request&)>;

// Coordinates are not in the catalog, so nothing announces their changes. A blocking query polls.
void PollCoordinates(http::Api& api, const AgentApi& agent, const Shared& exchange,
                     uint64_t known_index, MonotonicTime deadline, const AnswerCoordinates& make) {
  // Read first: what changes meanwhile is told by the next answer.
  const uint64_t index = agent.gossip == nullptr ? 1 : agent.gossip->coordinates_index();
  const absl::Duration left = deadline - MonotonicTime::Now();
  if (known_index != 0 && index == known_index && left > absl::ZeroDuration()) {
    api.After(exchange, std::min(left, absl::Milliseconds(500)), [=, &api, &agent] {
      PollCoordinates(api, agent, exchange, known_index, deadline, make);
    });
    return;
  }
  Response response = make(exchange->request());
  response.headers.emplace_back("X-Consul-Index", absl::StrCat(index));
  response.headers.emplace_back("X-Consul-Knownleader",
                                api.context().catalog.has_leader() ? "true" : "false");
  response.headers.emplace_back("X-Consul-Lastcontact", "0");
  exchange->Respond(std::move(response));
}

void WhenCoordinatesChange(http::Api& api, const AgentApi& agent, const Shared& exchange,
                           const AnswerCoordinates& make) {
  const absl::StatusOr<http::ReadOptions> options =
      http::ParseReadOptions(exchange->request(), api.context().defaults);
  if (!options.ok()) return exchange->Respond(http::ErrorResponse(options.status()));
  PollCoordinates(api, agent, exchange, options->index, MonotonicTime::Now() + options->wait, make);
}

void AnswerDatacenters(http::Api& api, const AgentApi& agent, const Shared& exchange) {
  JsonWriter json = api.MakeJson(exchange->request());
  Pool* const wan = agent.gossip == nullptr ? nullptr : agent.gossip->wan();
  if (wan == nullptr) {
    json.BeginArray();
    json.EndArray();
    return exchange->Respond(JsonResponse(json.Take()));
  }
  LoopMailbox::Post(agent.to_gossip, [wan, json, answer = Answer(api, exchange)]() mutable {
    const gossip::Serf& serf = wan->serf();
    std::map<std::string, std::vector<std::pair<std::string, gossip::Coordinate>>> datacenters;
    for (const auto& [name, member] : serf.members()) {
      const auto known = serf.member_coordinates().find(name);
      const bool self = name == serf.self().name;
      if (!self && known == serf.member_coordinates().end()) continue;
      datacenters[member.Tag("dc")].emplace_back(name, self ? serf.coordinate() : known->second);
    }
    json.BeginArray();
    for (const auto& [datacenter, nodes] : datacenters) {
      json.BeginObject();
      json.Field("Datacenter", datacenter);
      json.Field("AreaID", "wan");
      json.BeginArray("Coordinates");
      for (const auto& [name, coordinate] : nodes) WriteNodeCoordinate(name, coordinate, json);
      json.EndArray();
      json.EndObject();
    }
    json.EndArray();
    answer(JsonResponse(json.Take()));
  });
}

Response UpdateCoordinate(const AgentApi& agent, const http::Exchange& exchange) {
  const http::Request& request = exchange.request();
  if (agent.gossip == nullptr) return NoGossip();
  const absl::StatusOr<nlohmann::json> body = ParseJsonBody(request.body);
  if (!body.ok()) return http::ErrorResponse(body.status());
  std::string node, segment;
  gossip::Coordinate coordinate;
  bool given = false;
  ObjectReader reader(*body, "");
  const absl::Status status =
      reader.String("Node", node)
          .String("Segment", segment)
          .With("Coord",
                [&](const nlohmann::json& value) {
                  const auto number = [&value](const char* name, double otherwise) {
                    const auto found = value.is_object() ? value.find(name) : value.end();
                    return found != value.end() && found->is_number() ? found->get<double>()
                                                                      : otherwise;
                  };
                  given = value.is_object();
                  coordinate.error = number("Error", coordinate.error);
                  coordinate.adjustment = number("Adjustment", 0);
                  coordinate.height = number("Height", coordinate.height);
                  coordinate.vec.clear();
                  if (given && value.contains("Vec") && value["Vec"].is_array()) {
                    for (const nlohmann::json& part : value["Vec"]) {
                      coordinate.vec.push_back(part.is_number() ? part.get<double>() : 0);
                    }
                  }
                  return absl::OkStatus();
                })
          .IgnoreOthers()
          .Finish();
  if (!status.ok()) return http::ErrorResponse(status);
  if (!given || !coordinate.IsValid()) {
    return http::TextResponse(400, absl::StrFormat("Coord is not a valid coordinate; expected Vec "
                                                   "with %d numbers, Error, Adjustment and Height",
                                                   gossip::Coordinate::kDimensions));
  }
  if (node.empty()) return http::TextResponse(400, "Node is missing");
  const absl::Status may = exchange.access()->Check(acl::Resource::kNode, acl::Level::kWrite, node);
  if (!may.ok()) return http::ErrorResponse(may);
  agent.gossip->SetCoordinate(node, coordinate);
  return http::EmptyResponse(200);
}

void AnswerNodeCoordinates(http::Api& api, const AgentApi& agent, const Shared& exchange) {
  WhenCoordinatesChange(api, agent, exchange,
                        [&api, &agent, access = exchange->access()](const http::Request& request) {
                          return CoordinatesOfNodes(api, agent, request, *access);
                        });
}

void AnswerNodeCoordinate(http::Api& api, const AgentApi& agent, const Shared& exchange,
                          const std::string& node) {
  const absl::Status may =
      exchange->access()->Check(acl::Resource::kNode, acl::Level::kRead, NodeName(api, node));
  if (!may.ok()) return exchange->Respond(http::ErrorResponse(may));
  WhenCoordinatesChange(api, agent, exchange, [&api, &agent, node](const http::Request& request) {
    return CoordinatesOfNode(api, agent, request, node);
  });
}

}  // namespace

void WriteCoordinate(const gossip::Coordinate& coordinate, JsonWriter& json) {
  json.BeginObject();
  json.BeginArray("Vec");
  for (const double part : coordinate.vec) json.Double(part);
  json.EndArray();
  json.Key("Error");
  json.Double(coordinate.error);
  json.Key("Adjustment");
  json.Double(coordinate.adjustment);
  json.Key("Height");
  json.Double(coordinate.height);
  json.EndObject();
}

void AddCoordinateRoutes(http::Api& api, const AgentApi& agent) {
  using http::Method;
  using http::Right;
  AddAgentRoute(api, agent, Method::kGet, "/v1/coordinate/datacenters", Right::None(),
                AnswerDatacenters);
  AddAgentRoute(api, agent, Method::kGet, "/v1/coordinate/nodes", Right::Known(),
                AnswerNodeCoordinates);
  AddAgentRoute(api, agent, Method::kGet, "/v1/coordinate/node/", Right::Known(),
                AnswerNodeCoordinate);
  AddAgentRoute(api, agent, Method::kPut, "/v1/coordinate/update", Right::Known(),
                [](http::Api&, const AgentApi& its_agent, const Shared& exchange) {
                  exchange->Respond(UpdateCoordinate(its_agent, *exchange));
                });
}

}  // namespace pharos::agent
