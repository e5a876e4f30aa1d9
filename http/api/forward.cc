#include "http/api/forward.h"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "base/text/utf8.h"
#include "cluster/relay/http_relay.h"

namespace pharos::http {
namespace {

Method MethodOf(const std::string& name) {
  constexpr std::array kMethods = {Method::kGet,    Method::kPut,  Method::kPost,
                                   Method::kDelete, Method::kHead, Method::kOptions};
  for (const Method method : kMethods) {
    if (MethodName(method) == name) return method;
  }
  return Method::kOther;
}

// The strings of a forwarded message must be UTF-8, and those of HTTP need not be (RFC 9110 section
// 5.5). A path is still percent-encoded, so encoding the remaining bytes loses nothing.
std::string EncodeNonAscii(std::string_view path) {
  std::string encoded;
  for (const char byte : path) {
    if (absl::ascii_isascii(static_cast<unsigned char>(byte))) {
      encoded += byte;
    } else {
      absl::StrAppendFormat(&encoded, "%%%02X", static_cast<unsigned char>(byte));
    }
  }
  return encoded;
}

void CopyPairs(const TextPairs& pairs, google::protobuf::RepeatedPtrField<peer::v1::HttpPair>& to) {
  for (const auto& [name, value] : pairs) {
    peer::v1::HttpPair& pair = *to.Add();
    pair.set_name(ToUtf8(name));
    pair.set_value(ToUtf8(value));
  }
}

TextPairs PairsOf(google::protobuf::RepeatedPtrField<peer::v1::HttpPair>& from) {
  TextPairs pairs;
  for (peer::v1::HttpPair& pair : from) {
    pairs.emplace_back(std::move(*pair.mutable_name()), std::move(*pair.mutable_value()));
  }
  return pairs;
}

// A Body by itself does not keep its share until it is sent.
struct RelayedWhole {
  RelayedWhole(std::string text, std::shared_ptr<MemoryShare> held)
      : share(std::move(held)), body(std::move(text), share) {}

  const std::shared_ptr<MemoryShare> share;
  const Body body;
};

class RelayedStream : public BodyStream {
 public:
  explicit RelayedStream(std::shared_ptr<cluster::RelayedBody> body) : body_(std::move(body)) {}
  void Next(std::function<void(Piece)> done) override { body_->Next(std::move(done)); }

 private:
  const std::shared_ptr<cluster::RelayedBody> body_;
};

using Json = nlohmann::ordered_json;

// By the names that a shape gives them: the tagged addresses, and what they stand in for.
void TakeWan(Json& object, const char* tagged, const char* address, const char* port) {
  const auto all = object.find(tagged);
  if (all == object.end() || !all->is_object()) return;
  const auto wan = all->find("wan");
  if (wan == all->end()) return;
  if (wan->is_string()) {
    if (object.contains(address)) object[address] = *wan;  // Of a node.
    return;
  }
  if (!wan->is_object()) return;
  if (wan->contains("Address") && object.contains(address)) object[address] = (*wan)["Address"];
  const auto given = wan->find("Port");
  if (given != wan->end() && given->is_number() && *given != 0 && object.contains(port)) {
    object[port] = *given;
  }
}

void TakeWan(Json& value) {
  if (value.is_object()) {
    TakeWan(value, "TaggedAddresses", "Address", "Port");
    TakeWan(value, "ServiceTaggedAddresses", "ServiceAddress", "ServicePort");
  }
  if (value.is_structured()) {
    for (Json& each : value) TakeWan(each);
  }
}

}  // namespace

namespace {

bool BodyNamesDatacenter(std::string_view path) {
  return path == "/v1/catalog/register" || path == "/v1/catalog/deregister";
}

// What a body says of where it belongs, in lower case; empty: nothing that can be read.
std::string DatacenterOf(const std::string& body) {
  if (!absl::StrContains(body, "atacenter")) return {};  // However it is written.
  const nlohmann::json json = nlohmann::json::parse(body, nullptr, false);
  if (!json.is_object()) return {};
  for (const auto& [key, value] : json.items()) {
    if (absl::EqualsIgnoreCase(key, "datacenter") && value.is_string()) {
      return absl::AsciiStrToLower(value.get<std::string>());
    }
  }
  return {};
}

}  // namespace

std::string WithWanAddresses(const std::string& body) {
  constexpr int kIndent = 4;
  Json json = Json::parse(body, nullptr, false);
  if (json.is_discarded()) return body;
  TakeWan(json);
  const bool pretty = body.find("\n    ") != std::string::npos;
  return json.dump(pretty ? kIndent : -1, ' ', false, Json::error_handler_t::replace);
}

bool MayBeForAnotherDatacenter(const Request& head, const std::string& own) {
  const std::string given(head.Parameter("dc").value_or(""));
  return given.empty() ? BodyNamesDatacenter(head.path) : !absl::EqualsIgnoreCase(given, own);
}

std::optional<std::string> AnsweredElsewhere(const Request& request, const std::string& own,
                                             Answers answers) {
  const std::string_view path = request.path;
  if (path == "/v1/agent/connect/ca/roots" && answers != Answers::kAll) return own;
  // Only servers are in the WAN pool.
  if (path == "/v1/coordinate/datacenters" && answers != Answers::kAll) return own;
  // It covers all datacenters by itself.
  if (path == "/v1/operator/keyring" && request.Parameter("local-only") != "true")
    return std::nullopt;
  // About this agent itself, whatever it says.
  if (!path.starts_with("/v1/") || path.starts_with("/v1/agent/") ||
      path == "/v1/catalog/datacenters" || path == "/v1/coordinate/datacenters" ||
      path == "/v1/event/list") {
    return std::nullopt;
  }
  const std::string_view given = request.Parameter("dc").value_or("");
  std::string datacenter = absl::AsciiStrToLower(absl::string_view(given.data(), given.size()));
  if (datacenter.empty() && BodyNamesDatacenter(path)) datacenter = DatacenterOf(request.body);
  if (!datacenter.empty() && datacenter != own) return datacenter;
  const bool servers_only = path.starts_with("/v1/snapshot") ||
                            (path.starts_with("/v1/operator/") && path != "/v1/operator/keyring") ||
                            path.starts_with("/v1/acl/") || path == "/v1/connect/ca/roots" ||
                            IsKeyPath(path);
  const bool of_catalog = servers_only || path.starts_with("/v1/catalog/") ||
                          path.starts_with("/v1/health/") || path.starts_with("/v1/query") ||
                          path.starts_with("/v1/config") || path.starts_with("/v1/internal/") ||
                          path == "/v1/peerings" || path.starts_with("/v1/prometheus/") ||
                          path.starts_with("/v1/ui/");
  if (answers == Answers::kCatalog && servers_only) return own;
  if (answers == Answers::kOwnState && of_catalog) return own;
  return std::nullopt;
}

cluster::Hold HoldOf(const peer::v1::HttpRequest& request, const ReadDefaults& defaults) {
  const std::string& path = request.path();
  const auto has = [&request](const char* name) {
    return std::ranges::count(request.parameters(), name, &peer::v1::HttpPair::name) > 0;
  };
  const bool is_own = absl::EqualsIgnoreCase(request.datacenter(), defaults.datacenter);
  // Probes and dashboards are there to report an outage.
  if (path.starts_with("/v1/status/") || path.starts_with("/v1/dns/") ||
      path.starts_with("/v1/ui/") || path == "/v1/internal/acl/authorize" ||
      path == "/v1/coordinate/datacenters" || path == "/v1/operator/autopilot/health" ||
      path == "/v1/operator/autopilot/state") {
    return {};
  }
  const bool is_discovery = path.starts_with("/v1/catalog/") || path.starts_with("/v1/health/") ||
                            path.starts_with("/v1/query");
  const bool is_stale =
      (request.method() == "GET" || path == "/v1/txn") &&
      (has("stale") || has("cached") || (defaults.stale && is_discovery && !has("consistent")));
  // An error can make a program give up its lock.
  const bool is_about_keys = is_own && IsKeyPath(path);
  const bool is_crowded = std::ranges::count(request.headers(), kNearConnectionLimitHeader,
                                             &peer::v1::HttpPair::name) > 0;
  return {.for_server = is_about_keys || (!is_stale && !is_crowded),
          .for_leader = is_own && !is_stale};
}

peer::v1::HttpRequest ToMessage(const Request& request, std::string datacenter,
                                const std::string& node_name) {
  peer::v1::HttpRequest message;
  message.set_datacenter(std::move(datacenter));
  message.set_method(std::string(request.method_name));
  message.set_path(IsUtf8(request.path) ? request.path : EncodeNonAscii(request.path));
  CopyPairs(request.query, *message.mutable_parameters());
  for (peer::v1::HttpPair& pair : *message.mutable_parameters()) {
    if (pair.name() == "near" && pair.value() == "_agent") pair.set_value(node_name);
  }
  CopyPairs(request.headers, *message.mutable_headers());
  // An empty token would hide the agent's default token, which is added behind it.
  auto& headers = *message.mutable_headers();
  const auto is_empty_token = [](const peer::v1::HttpPair& header) {
    return header.name() == "x-consul-token" && header.value().empty();
  };
  headers.erase(std::remove_if(headers.begin(), headers.end(), is_empty_token), headers.end());
  message.set_body(request.body);
  return message;
}

Request FromMessage(peer::v1::HttpRequest message) {
  Request request;
  request.method = MethodOf(message.method());
  request.method_name = MethodName(request.method);
  request.path = std::move(*message.mutable_path());
  request.query = PairsOf(*message.mutable_parameters());
  request.headers = PairsOf(*message.mutable_headers());
  request.body = std::move(*message.mutable_body());
  return request;
}

peer::v1::HttpResponse HeadOf(const Response& response) {
  peer::v1::HttpResponse message;
  message.set_status(response.status);
  message.set_content_type(response.content_type);
  CopyPairs(response.headers, *message.mutable_headers());
  return message;
}

Response FromMessage(peer::v1::HttpResponse message) {
  Response response;
  response.status = message.status();
  response.content_type = std::move(*message.mutable_content_type());
  response.headers = PairsOf(*message.mutable_headers());
  if (!message.body().empty()) {
    response.body = std::make_shared<const Body>(std::move(*message.mutable_body()));
  }
  return response;
}

Response FromRelayed(cluster::RelayedResponse relayed) {
  std::string body = std::exchange(*relayed.message.mutable_body(), {});
  Response response = FromMessage(std::move(relayed.message));
  if (relayed.stream != nullptr)
    response.stream = std::make_shared<RelayedStream>(std::move(relayed.stream));
  if (body.empty()) return response;
  const auto held = std::make_shared<RelayedWhole>(std::move(body), std::move(relayed.share));
  response.body = {held, &held->body};
  return response;
}

Response RelayErrorResponse(const absl::Status& error) {
  return TextResponse(absl::IsResourceExhausted(error) ? 429 : 500, std::string(error.message()));
}

}  // namespace pharos::http
