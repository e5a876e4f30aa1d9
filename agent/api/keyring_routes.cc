// /v1/operator/keyring: lists and changes the gossip keys. This agent does so in its own pools, and
// asks a server for each of the others: the WAN pool, and the LAN pool of every other datacenter.

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "agent/api/gossip_routes.h"
#include "base/json/json_body.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "cluster/members/gossip_tags.h"
#include "http/api/forward.h"

namespace pharos::agent {
namespace {

using gossip::KeyOperation;
using gossip::KeyOutcome;
using gossip::Pool;
using Ring = nlohmann::ordered_json;  // One pool, as the API lists it.

constexpr int kRelayFactorMax = 5;
constexpr char kLanOnly[] = "local-only", kWanOnly[] = "wan-only";
constexpr char kNodeIsDown[] =
    "is down and was left out; it cannot rejoin without the key that the pool uses";

struct KeyRequest {
  KeyOperation operation = KeyOperation::kList;
  std::string key = {};
  uint8_t relay_factor = 0;
};

absl::StatusOr<KeyRequest> ReadKeyRequest(const http::Request& request, KeyOperation operation) {
  int relay_factor = 0;
  const std::string relay = TextParameter(request, "relay-factor");
  if (!relay.empty() && (!absl::SimpleAtoi(relay, &relay_factor) || relay_factor < 0 ||
                         relay_factor > kRelayFactorMax)) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "relay-factor is \"%s\"; expected a number from 0 to %d", relay, kRelayFactorMax));
  }
  KeyRequest read = {.operation = operation, .relay_factor = static_cast<uint8_t>(relay_factor)};
  if (operation == KeyOperation::kList) return read;
  ASSIGN_OR_RETURN(const nlohmann::json body, ParseJsonBody(request.body));
  std::string base64;
  RETURN_IF_ERROR(ObjectReader(body, "").String("Key", base64).IgnoreOthers().Finish());
  absl::StatusOr<std::string> key = gossip::ParseKey(base64);
  if (!key.ok())
    return absl::InternalError(absl::StrCat("illegal base64 data: ", key.status().message()));
  read.key = *std::move(key);
  return read;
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

// So that they are named, and not only counted.
KeyOutcome WithSilentNodes(KeyOutcome outcome, const Pool& pool) {
  if (outcome.responses >= outcome.nodes) return outcome;
  for (const auto& [name, member] : pool.serf().members()) {
    if (member.status != gossip::MemberStatus::kAlive || outcome.keys_by_node.contains(name))
      continue;
    outcome.messages.emplace(name, "no response");
  }
  return outcome;
}

Ring MakeRing(bool is_wan, const std::string& datacenter, const Pool& pool,
              const KeyOutcome& outcome) {
  std::map<std::string, std::string> messages = outcome.messages;
  for (const auto& [name, member] : pool.serf().members()) {
    if (member.status == gossip::MemberStatus::kFailed) messages.emplace(name, kNodeIsDown);
  }
  Ring ring = {{"WAN", is_wan}, {"Datacenter", datacenter}, {"Segment", ""}};
  if (!messages.empty()) ring["Messages"] = messages;
  ring["Keys"] = outcome.keys;
  ring["PrimaryKeys"] = outcome.primary_keys;
  ring["NumNodes"] = outcome.nodes;
  return ring;
}

// One request, on the API's thread.
class KeyJob : public std::enable_shared_from_this<KeyJob> {
 public:
  KeyJob(http::Api& api, const AgentApi& agent, std::shared_ptr<http::Exchange> exchange,
         KeyRequest request)
      : api_(api), agent_(agent), exchange_(std::move(exchange)), request_(std::move(request)) {}

  void Start() {
    LoopMailbox::Post(agent_.to_gossip, [self = shared_from_this()] {
      const Pool& lan = *self->agent_.gossip->lan();
      const bool knows_servers = std::ranges::any_of(lan.serf().members(), [](const auto& each) {
        return each.second.Tag(cluster::kServerTag) == "1" &&
               each.second.status != gossip::MemberStatus::kLeft;
      });
      LoopMailbox::Post(self->mailbox_,
                        [self, is_encrypted = !lan.keyring().empty(), knows_servers] {
                          if (is_encrypted) return self->StartPools(knows_servers);
                          self->errors_.emplace_back("Keyring is empty (encryption not enabled)");
                          self->Respond();
                        });
    });
  }

 private:
  bool Has(const char* flag) const {
    return ParseBool(TextParameter(exchange_->request(), flag)).value_or(false);
  }

  void StartPools(bool knows_servers) {
    const std::string& own = api_.context().defaults.datacenter;
    const bool covers_all = !Has(kLanOnly) && !Has(kWanOnly) && !api_.context().forwarded;
    open_ = 1;
    if (!Has(kWanOnly)) RunHere(*agent_.gossip->lan(), false);
    if (!Has(kLanOnly) && agent_.gossip->wan() != nullptr) RunHere(*agent_.gossip->wan(), true);
    if (covers_all && knows_servers) {
      if (agent_.replica != nullptr) AskServer(own, true);
      for (const std::string& datacenter : api_.context().datacenters()) {
        if (datacenter != own) AskServer(datacenter, false);
      }
    }
    is_without_servers_ = covers_all && !knows_servers && agent_.replica != nullptr;
    EndOne();
  }

  void RunHere(Pool& pool, bool is_wan) {
    ++open_;
    LoopMailbox::Post(agent_.to_gossip, [self = shared_from_this(), &pool, is_wan] {
      const auto on_outcome = [self, &pool, is_wan](const KeyOutcome& reported) {
        const KeyOutcome outcome = WithSilentNodes(reported, pool);
        LoopMailbox::Post(self->mailbox_, [self, is_wan, status = outcome.status(),
                                           ring = MakeRing(is_wan, self->agent_.config.datacenter,
                                                           pool, outcome)] {
          self->rings_.push_back(ring);
          if (!status.ok())
            self->errors_.push_back(absl::StrCat(is_wan ? "WAN: " : "LAN: ", status.message()));
          self->EndOne();
        });
      };
      const KeyRequest& request = self->request_;
      RunKeyOperation(self->agent_, pool, request.operation, request.key, request.relay_factor,
                      on_outcome);
    });
  }

  void AskServer(const std::string& datacenter, bool is_wan) {
    ++open_;
    peer::v1::HttpRequest request = api_.MakeForwarded(exchange_->request(), datacenter);
    auto& parameters = *request.mutable_parameters();
    parameters.erase(std::remove_if(parameters.begin(), parameters.end(),
                                    [](const peer::v1::HttpPair& pair) {
                                      return pair.name() == "dc" || pair.name() == kLanOnly ||
                                             pair.name() == kWanOnly;
                                    }),
                     parameters.end());
    peer::v1::HttpPair& scope = *parameters.Add();
    scope.set_name(is_wan ? kWanOnly : kLanOnly);
    scope.set_value("true");
    api_.context().forward(
        std::move(request), [self = shared_from_this(), datacenter,
                             is_wan](absl::StatusOr<peer::v1::HttpResponse> response) {
          LoopMailbox::Post(self->mailbox_,
                            [self, datacenter, is_wan, response = std::move(response)] {
                              self->OnServer(datacenter, is_wan, response);
                              self->EndOne();
                            });
        });
  }

  void OnServer(const std::string& datacenter, bool is_wan,
                const absl::StatusOr<peer::v1::HttpResponse>& response) {
    if (response.ok() && response->status() == 200) {
      const Ring rings = Ring::parse(response->body(), nullptr, false);
      if (!rings.is_array()) return;
      std::copy_if(rings.begin(), rings.end(), std::back_inserter(rings_),
                   [](const Ring& ring) { return ring.is_object(); });
      return;
    }
    std::string why = response.ok() ? response->body() : std::string(response.status().message());
    constexpr std::string_view kBullet = "\t* ";
    if (const size_t at = why.find(kBullet); at != std::string::npos)
      why.erase(0, at + kBullet.size());
    absl::StripTrailingAsciiWhitespace(&why);
    if (why.starts_with("WAN: ") || why.starts_with("LAN: ")) why.erase(0, why.find(' ') + 1);
    errors_.push_back(absl::StrCat(is_wan ? "WAN" : "datacenter " + datacenter, ": ", why));
    rings_.push_back({{"WAN", is_wan},
                      {"Datacenter", datacenter},
                      {"Segment", ""},
                      {"Messages", {{"servers", why}}},
                      {"Keys", Ring::object()},
                      {"PrimaryKeys", Ring::object()},
                      {"NumNodes", 0}});
  }

  void EndOne() {
    if (--open_ == 0) Respond();
  }

  // A list shows what is wrong with some nodes beside the keys of the others. A change that some
  // did not make has failed, and can be repeated.
  void Respond() {
    const auto any_has = [this](const char* member) {
      return std::ranges::any_of(
          rings_, [member](const Ring& ring) { return !ring.value(member, Ring()).empty(); });
    };
    if (is_without_servers_) {
      rings_[0]["Messages"]["servers"] =
          "none is in this agent's pool, so only the nodes that are there were reached";
    }
    const bool lists = request_.operation == KeyOperation::kList;
    if (!errors_.empty() && (!lists || !any_has("Keys"))) {
      return exchange_->Respond(http::TextResponse(
          500, absl::StrFormat("%d error%s occurred:\n\t* %s\n\n", errors_.size(),
                               errors_.size() == 1 ? "" : "s", absl::StrJoin(errors_, "\n\t* "))));
    }
    if (!lists && !any_has("Messages")) return exchange_->Respond(http::EmptyResponse(200));
    std::ranges::sort(rings_, {}, [](const Ring& ring) {
      return std::pair(!ring.value("WAN", false), ring.value("Datacenter", ""));
    });
    constexpr int kIndent = 4;
    const bool is_pretty = http::WantsPretty(exchange_->request(), api_.context().defaults);
    exchange_->Respond(http::JsonResponse(
        Ring(rings_).dump(is_pretty ? kIndent : -1, ' ', false, Ring::error_handler_t::replace) +
        (is_pretty ? "\n" : "")));
  }

  http::Api& api_;
  const std::shared_ptr<LoopMailbox> mailbox_ = api_.mailbox();
  const AgentApi& agent_;
  const std::shared_ptr<http::Exchange> exchange_;
  const KeyRequest request_;
  size_t open_ = 0;
  bool is_without_servers_ = false;
  std::vector<Ring> rings_;
  std::vector<std::string> errors_;
};

}  // namespace

void AddKeyringRoutes(http::Api& api, const AgentApi& agent) {
  using http::Method;
  constexpr std::pair<Method, KeyOperation> kOperations[] = {
      {Method::kGet, KeyOperation::kList},
      {Method::kPost, KeyOperation::kInstall},
      {Method::kPut, KeyOperation::kUse},
      {Method::kDelete, KeyOperation::kRemove}};
  for (const auto& [method, operation] : kOperations) {
    const acl::Level level =
        operation == KeyOperation::kList ? acl::Level::kRead : acl::Level::kWrite;
    api.router().Add(
        method, "/v1/operator/keyring", http::Right::To(level, acl::Resource::kKeyring),
        [&api, &agent, operation = operation](const auto& exchange, const std::string&) {
          if (agent.gossip == nullptr) return exchange->Respond(NoGossip());
          absl::StatusOr<KeyRequest> request = ReadKeyRequest(exchange->request(), operation);
          if (!request.ok()) return exchange->Respond(http::ErrorResponse(request.status()));
          std::make_shared<KeyJob>(api, agent, exchange, *std::move(request))->Start();
        });
  }
}

}  // namespace pharos::agent
