#include "http/api/api.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "base/json/json_size.h"
#include "cluster/parts/part_cache.h"
#include "cluster/peer/relay_link.h"
#include "http/api/forward.h"
#include "http/api/key_watchers.h"
#include "http/api/snapshot_transfer.h"
#include "http/api/token_lookup.h"
#include "http/server/errors.h"
#include "registry/records/records.h"

namespace pharos::http {
namespace {

std::string AccessorOf(const Response& login) {
  if (login.body == nullptr) return "";
  const nlohmann::json token = nlohmann::json::parse(login.body->plain(), nullptr, false);
  return token.is_object() ? token.value("AccessorID", "") : "";
}

size_t SizeOf(const Request& request) {
  constexpr size_t kPairBytes = 64;
  size_t bytes = request.path.size() + request.body.size();
  for (const TextPairs* pairs : {&request.query, &request.headers}) {
    for (const auto& [name, value] : *pairs) bytes += kPairBytes + name.size() + value.size();
  }
  return bytes;
}

}  // namespace

Distances ApiContext::DistancesFrom(const std::string& near) const {
  return Distances(near == "_agent" ? node_name : registry::LowerCase(near),
                   near.empty() ? nullptr : coordinates());
}

Api::Api(Loop& loop, const ApiContext& context)
    : loop_(loop),
      context_(context),
      mailbox_(std::make_shared<LoopMailbox>(loop)),
      random_(SecureRandomU64()),
      router_(context.router),
      large_reads_(std::make_unique<LargeReads>(loop, context.results)),
      watchers_(loop, context.catalog, context.cache_marks, *large_reads_, SecureRandomU64()),
      delays_(loop, SecureRandomU64(),
              {.expired =
                   [this](const std::vector<uint64_t>& ids) {
                     for (const uint64_t id : ids) delayed_.extract(id).mapped()();
                   },
               .gone = [this](uint64_t id) { delayed_.erase(id); }}) {
  if (context.catalog.keys() != nullptr) {
    key_watchers_ =
        std::make_unique<KeyWatchers>(loop, context.catalog, *large_reads_, context.keys.hold);
  }
  router_.SetGate(
      [this](const auto& exchange, const Right& right) { return Admit(exchange, right); });
  if (context_.access != nullptr && context_.access->may_be_enabled()) {
    open_ = std::make_unique<OpenRequests>(loop, context_.catalog.published(), *context_.access);
  }
}

Api::~Api() {
  mailbox_->Close();
  relay_.reset();
  large_reads_.reset();  // Its work may use any member.
}

// A client that is refused gives up its lock, so a restarted server must not go by old policies.
bool Api::MustCatchUpFor(const Request& request) const {
  return key_watchers_ != nullptr && context_.access != nullptr && context_.access->enabled() &&
         IsKeyPath(request.path) && !context_.catalog.freshness().was_current();
}

// A client agent has only the digests of the tokens of prepared queries.
bool Api::ReadsHiddenQueryToken(const Request& request) const {
  if (context_.answers != Answers::kCatalog || request.method != Method::kGet ||
      !request.path.starts_with("/v1/query") || request.path.ends_with("/execute")) {
    return false;
  }
  bool hidden = false;
  const Published<registry::Snapshot>::ReadGuard snapshot(context_.catalog.published());
  snapshot->ForEachQuery([&hidden](const registry::PreparedQuery& query) {
    hidden = hidden || !query.definition.token_digest().empty();
  });
  return hidden && (context_.catalog.has_leader() || !request.HasParameter("stale"));
}

void Api::Route(const std::shared_ptr<Exchange>& exchange) {
  if (!MustCatchUpFor(exchange->request())) return RouteNow(exchange);
  context_.catalog.WhenReadable(cluster::ReadMode::kDefault,
                                [this, mailbox = mailbox_, exchange](const absl::Status& status) {
                                  LoopMailbox::Post(mailbox, [this, exchange, status] {
                                    if (!status.ok())
                                      return exchange->Respond(ErrorResponse(status));
                                    if (!exchange->gone()) RouteNow(exchange);
                                  });
                                });
}

void Api::RouteNow(const std::shared_ptr<Exchange>& exchange) {
  const bool reads = exchange->request().method == Method::kGet;
  router_.Route(exchange);
  const bool needs_token = exchange->right().kind() != Right::Kind::kNone;
  if (open_ != nullptr && reads && needs_token && !exchange->gone()) open_->Add(exchange);
}

uint64_t Api::After(const std::shared_ptr<Exchange>& exchange, absl::Duration delay,
                    std::function<void()> then) {
  if (exchange->gone()) return UINT64_MAX;
  const uint64_t id = delays_.AddExactly(*exchange, delay);
  delayed_[id] = std::move(then);
  return id;
}

void Api::EndDelay(uint64_t id) {
  if (delays_.Remove(id)) delayed_.extract(id).mapped()();
}

// A thread parses one body at a time, so that needs no share.
bool Api::AdmitParsing(Exchange& exchange) {
  const Request& request = exchange.request();
  if (request.body.size() <= kSmallMessageBytes || request.path.starts_with("/v1/kv/")) return true;
  const size_t bytes = MeasureJson(request.body).parsed_bytes;
  if (bytes <= MemoryBudget::Shared().LargestShare()) return true;
  exchange.Respond(NoRoomResponse(bytes));
  return false;
}

std::optional<Response> Api::RefuseBody(const Request& head, size_t body_bytes) {
  if (context_.forwarded || body_bytes == 0 || !IsKeyPath(head.path)) return std::nullopt;
  return RefuseLargeBody(head.path, body_bytes, context_.keys);
}

void Api::Handle(std::shared_ptr<Exchange> exchange) {
  const Request& request = exchange->request();
  if (std::optional<Response> refusal = RefuseBody(request, request.body.size()))
    return exchange->Respond(*std::move(refusal));
  if (!AdmitParsing(*exchange)) return;
  if (context_.forward == nullptr) return Route(exchange);
  std::optional<std::string> datacenter =
      AnsweredElsewhere(request, context_.defaults.datacenter, context_.answers);
  if (!datacenter && ReadsHiddenQueryToken(request)) datacenter = context_.defaults.datacenter;
  if (!datacenter || IsKeptHere(request, *datacenter)) return Route(exchange);
  if (!router_.Admits(exchange)) return;
  if (request.path != kSnapshotPath) return Forward(exchange, *datacenter);
  ForwardSnapshot(*this, exchange, MakeForwarded(request, *datacenter));
}

peer::v1::HttpRequest Api::MakeForwarded(const Request& request,
                                         const std::string& datacenter) const {
  peer::v1::HttpRequest message = ToMessage(request, datacenter, context_.node_name);
  if (request.path == "/v1/session/create") {
    for (const auto& [name, value] :
         {std::pair(kAskedNodeHeader, context_.node_name),
          std::pair(kAskedDatacenterHeader, context_.defaults.datacenter)}) {
      peer::v1::HttpPair& header = *message.add_headers();
      header.set_name(name);
      header.set_value(value);
    }
  }
  if (context_.access != nullptr && TokenOf(request).empty()) {
    // Whoever answers knows nothing of the tokens that this agent has for such requests.
    peer::v1::HttpPair& header = *message.add_headers();
    header.set_name("x-consul-token");
    header.set_value(context_.access->own_token(acl::OwnToken::kDefault));
    message.add_headers()->set_name(kLentHeader);
  }
  if (context_.answers != Answers::kAll && context_.access != nullptr &&
      message.datacenter() == context_.defaults.datacenter &&
      context_.access->own_policy() == acl::Policy::kDeny) {
    message.add_headers()->set_name(kDefaultDenyHeader);
  }
  return message;
}

void Api::Forward(const std::shared_ptr<Exchange>& exchange, const std::string& datacenter) {
  const Request& request = exchange->request();
  const bool is_own = datacenter == context_.defaults.datacenter;
  // This agent's `translate_wan_addrs` decides, not the answering agent's.
  const bool translate = context_.defaults.translate && !is_own && !IsKeyPath(request.path);
  const auto send = [=, this](MemoryBudget::Granted share) {
    if (!share.ok()) return exchange->Respond(RelayErrorResponse(share.status()));
    if (exchange->gone()) return;
    peer::v1::HttpRequest message = MakeForwarded(exchange->request(), datacenter);
    if (exchange->IsNearConnectionLimit())
      message.add_headers()->set_name(kNearConnectionLimitHeader);
    const cluster::Hold hold = context_.prepare_forward(message);
    if (relay_ == nullptr)
      relay_ = std::make_unique<cluster::HttpRelay>(loop_, context_.remote->relay_setup());
    std::function<void()> give_up = relay_->Send(
        std::move(message),
        {.hold = hold, .streams = !translate, .client = exchange->request().client()},
        [=, this, held = *std::move(share)](absl::StatusOr<cluster::RelayedResponse> response) {
          if (!response.ok()) return exchange->Respond(RelayErrorResponse(response.status()));
          OnRelayed(exchange, is_own, translate, *std::move(response));
        });
    if (!exchange->gone()) exchange->OnGone(std::move(give_up));
  };
  const bool waits = request.method == Method::kGet && request.HasParameter("index");
  // The share of a large request already covers its copies.
  const size_t bytes = SizeOf(request);
  const bool is_covered = request.share != nullptr && bytes > kSmallMessageBytes;
  cluster::AwaitShare(mailbox_, waits ? cluster::kBlockingQueriesClient : request.client(),
                      is_covered ? 0 : cluster::RelayedRequestBytes(bytes), send);
}

void Api::OnRelayed(const std::shared_ptr<Exchange>& exchange, bool is_own, bool translate,
                    cluster::RelayedResponse response) {
  const Request& request = exchange->request();
  const peer::v1::HttpResponse& message = response.message;
  // A client would take a server's 404 for an unknown route to mean that the key is missing.
  if (IsKeyPath(request.path) && message.status() == 404 && message.headers().empty() &&
      message.body().empty()) {
    return exchange->Respond(TextResponse(
        500,
        "The server runs a version of Pharos without keys and sessions, or has no such "
        "route. Upgrade all servers first; nothing was changed"));
  }
  Response answer = FromRelayed(std::move(response));
  std::erase_if(answer.headers,
                [](const auto& header) { return header.first == kTranslateHeader; });
  if (translate) answer.headers.emplace_back(kTranslateHeader, "true");
  if (translate && answer.body != nullptr) {
    constexpr size_t kParsingCost = 8;  // Relative to encoding, in time and in memory.
    const size_t cost = kParsingCost * answer.body->plain().size();
    const auto run = [=, this](MemoryBudget::Granted share) {
      if (!share.ok()) return exchange->Respond(RelayErrorResponse(share.status()));
      large_reads_->Respond(exchange, cost, [answer, held = *std::move(share)] {
        Response translated = answer;
        translated.body =
            std::make_shared<const Body>(WithWanAddresses(answer.body->plain()), held);
        return translated;
      });
    };
    // Small responses are not refused because of large work.
    return cluster::AwaitShare(mailbox_, request.client(), answer.body->is_small() ? 0 : cost, run);
  }
  if (is_own && request.path == "/v1/acl/login" && answer.status == 200) {
    return RespondOnceTokenIsKnown(exchange, answer, AccessorOf(answer), absl::Milliseconds(2));
  }
  if (answer.body == nullptr || !exchange->accepts_gzip())
    return exchange->Respond(std::move(answer));
  // Forwarded responses arrive however busy this thread is, so blocking it would save no memory.
  large_reads_->Respond(exchange, answer.body->plain().size(), [answer] { return answer; });
}

// A workload uses its new token at once, and at this agent.
void Api::RespondOnceTokenIsKnown(const std::shared_ptr<Exchange>& exchange, const Response& login,
                                  const std::string& id, absl::Duration delay) {
  constexpr absl::Duration kDelayMax = absl::Seconds(2);
  const bool is_known =
      Published<registry::Snapshot>::ReadGuard(context_.catalog.published())->acl().FindToken(id) !=
      nullptr;
  if (is_known || delay > kDelayMax) return exchange->Respond(login);
  After(exchange, delay, [=, this] { RespondOnceTokenIsKnown(exchange, login, id, delay * 2); });
}

std::string Api::SecretOf(const Request& request) const {
  std::string secret = TokenOf(request);
  if (!secret.empty() || context_.forwarded) return secret;
  return context_.access->own_token(acl::OwnToken::kDefault);
}

// The exact permission depends on the body, but a token without any write permission needs none
// read.
absl::Status Api::CheckLargeRequest(const Request& head) {
  const acl::AccessControl* const control = context_.access;
  if (control == nullptr || !control->enabled()) return absl::OkStatus();
  const std::string secret = SecretOf(head);
  // Another datacenter has tokens and policies of its own.
  if (!secret.empty() && MayBeForAnotherDatacenter(head, context_.defaults.datacenter) &&
      context_.datacenters().size() > 1) {
    return absl::OkStatus();
  }
  const Published<registry::Snapshot>::ReadGuard snapshot(context_.catalog.published());
  const acl::AccessControl::Result authorizer =
      control->ResolveHere(*snapshot, secret, context_.clock.Now());
  // A client agent may not know the token yet; the server that it asks does.
  if (!authorizer.ok()) {
    return context_.answers == Answers::kAll ? authorizer.status() : absl::OkStatus();
  }
  if (head.path == kSnapshotPath) {
    return (*authorizer)->Check(acl::Resource::kAcl, acl::Level::kWrite);
  }
  if ((*authorizer)->MayWriteAnything()) return absl::OkStatus();
  return absl::PermissionDeniedError("Permission denied: the token has no write permission");
}

absl::Status Api::CountInvalidToken(const Request& request, absl::Status why) {
  if (failed_logins_.Add(request.client(), context_.clock.Monotonic())) return why;
  return absl::ResourceExhaustedError(
      "Too many requests with unknown tokens from this address; try again later");
}

bool Api::Admit(const std::shared_ptr<Exchange>& exchange, const Right& right) {
  const acl::AccessControl* const control = context_.access;
  const Request& request = exchange->request();
  const bool via_deny = context_.forwarded && request.Header(kDefaultDenyHeader);
  if (control == nullptr || (!control->may_be_enabled() && !via_deny)) {
    exchange->SetAccess(Access::Everything());
    return true;
  }
  if (right.kind() == Right::Kind::kNone) return true;
  // What is answered from this agent's own memory, whatever becomes of the servers.
  const bool here = request.path.starts_with("/v1/agent/") ||
                    request.path.starts_with("/v1/dns/") || request.path == "/v1/event/list";
  const Access::Lookup lookup = {.here = here && !via_deny,
                                 .at_least = via_deny ? acl::Policy::kDeny : acl::Policy::kOff};
  const auto access = std::make_shared<Access>(*control, context_.clock, SecretOf(request), lookup);
  exchange->SetAccess(access);
  exchange->SetRight(right);
  absl::Status may =
      access->Refresh(*Published<registry::Snapshot>::ReadGuard(context_.catalog.published()));
  const bool needs_token = right.kind() != Right::Kind::kAny;
  if (!may.ok() && needs_token && IsAboutUnknownToken(may)) {
    if (IsTokenKnown(context_, access->secret())) {
      // It has expired, or has arrived just now.
      may =
          access->Refresh(*Published<registry::Snapshot>::ReadGuard(context_.catalog.published()));
    } else if (!context_.forwarded &&
               failed_logins_.IsExhausted(request.client(), context_.clock.Monotonic())) {
      may = absl::PermissionDeniedError("ACL not found");  // The servers are spared a flood.
    } else {
      exchange->SetRight(Right::None());  // So that it is not checked again while it waits.
      LookUpToken(*this, exchange, access->secret(), [this, exchange](const absl::Status& found) {
        if (found.ok()) return RouteNow(exchange);
        exchange->Respond(ErrorResponse(
            absl::IsUnavailable(found) ? found : CountInvalidToken(exchange->request(), found)));
      });
      return false;
    }
  }
  if (absl::IsPermissionDenied(may)) may = CountInvalidToken(request, may);
  if (may.ok() || (!needs_token && !absl::IsResourceExhausted(may))) {
    may = CheckRouteRight(*exchange, *control);
  }
  if (!may.ok()) exchange->Respond(ErrorResponse(may));
  return may.ok();
}

bool Api::SeesThisAgent(const Access& access) const {
  const acl::AccessControl* const control = context_.access;
  return control == nullptr ||
         access.May(acl::Resource::kAgent, acl::Level::kRead, control->options().node_name);
}

bool Api::IsKeptHere(const Request& request, const std::string& datacenter) const {
  if (context_.answers != Answers::kOwnState || datacenter != context_.defaults.datacenter) {
    return false;
  }
  const bool of_one_service = request.path.starts_with("/v1/health/service/") ||
                              request.path.starts_with("/v1/catalog/service/");
  return of_one_service && context_.defaults.use_cache && request.HasParameter("cached") &&
         !request.HasParameter("consistent") && !request.Header("cache-control");
}

JsonWriter Api::MakeJson(const Request& request) const {
  return JsonWriter(WantsPretty(request, context_.defaults) ? JsonWriter::Style::kIndented
                                                            : JsonWriter::Style::kCompact);
}

JsonWriter Api::MakeLargeJson(Exchange& exchange) const {
  JsonWriter json = MakeJson(exchange.request());
  json.DrawOn(exchange.response_share());
  return json;
}

void Api::Propose(const std::shared_ptr<Exchange>& exchange, catalog::v1::Command command,
                  Response done) {
  context_.catalog.Propose(
      std::move(command), exchange->access()->author(),
      [mailbox = mailbox_, exchange,
       done = std::move(done)](const absl::StatusOr<uint64_t>& outcome) {
        LoopMailbox::Post(mailbox, [exchange, done, status = outcome.status()] {
          exchange->Respond(status.ok() ? done : ProposalErrorResponse(status));
        });
      });
}

void Api::WithStatus(std::function<void(cluster::ConsensusStatus)> then,
                     cluster::CatalogAccess::View view) {
  context_.catalog.WithStatus(
      view, [mailbox = mailbox_, then = std::move(then)](cluster::ConsensusStatus status) {
        LoopMailbox::Post(mailbox, [then, status = std::move(status)] { then(status); });
      });
}

void Api::WhenReadable(const std::shared_ptr<Exchange>& exchange, const ReadOptions& options,
                       const std::vector<Topic>& topics, std::function<void()> then) {
  cluster::CatalogAccess& catalog = context_.catalog;
  const absl::Duration age = catalog.has_leader() ? absl::ZeroDuration() : catalog.last_contact();
  const bool too_old =
      options.max_stale > absl::ZeroDuration() && catalog.last_contact() > options.max_stale;
  // The catalog here is what a cache would have.
  const bool cached = options.cached && !options.must_revalidate;
  const bool any_will_do = (options.consistency == Consistency::kStale && !too_old) ||
                           (cached && age <= options.max_age);
  const cluster::ReadMode mode = options.consistency == Consistency::kConsistent
                                     ? cluster::ReadMode::kConsistent
                                     : cluster::ReadMode::kDefault;
  if (any_will_do ? catalog.freshness().was_current() : catalog.IsReadable(mode)) {
    return then();
  }
  const bool even_old = cached && age <= options.max_age + options.stale_if_error;
  const auto answer = [this, &catalog, mailbox = mailbox_, exchange, even_old,
                       then = std::move(then)](const absl::Status& status) {
    const bool readable = status.ok() || (even_old && catalog.freshness().was_current());
    LoopMailbox::Post(mailbox, [this, exchange, then, readable, status] {
      if (!readable) return exchange->Respond(ErrorResponse(status));
      // The servers' policy may have arrived together with the catalog.
      const absl::Status may = open_ == nullptr ? absl::OkStatus() : open_->Recheck(*exchange);
      if (!may.ok()) return exchange->Respond(ErrorResponse(may));
      then();
    });
  };
  if (any_will_do) return catalog.Fetch(topics, answer);
  catalog.WhenReadable(mode, answer);
}

void Api::Answer(const std::shared_ptr<Exchange>& exchange, const ReadOptions& options,
                 const Reading& reading) {
  const auto is_ahead = [&catalog = context_.catalog, index = options.index] {
    const Published<registry::Snapshot>::ReadGuard snapshot(catalog.published());
    return index > std::max<uint64_t>(snapshot->index(), 1);
  };
  if (options.index == 0 || !is_ahead()) return watchers_.Answer(exchange, options, reading);
  // Either what is here is behind, as a stale read may find it, or the index is of another catalog,
  // and who waits with it would never be told. The leader knows.
  context_.catalog.WhenReadable(
      cluster::ReadMode::kDefault,
      [this, mailbox = mailbox_, exchange, options, reading, is_ahead](const absl::Status& status) {
        LoopMailbox::Post(mailbox, [this, exchange, options, reading, is_ahead, ok = status.ok()] {
          ReadOptions now = options;
          if (ok && is_ahead()) now.index = 0;
          watchers_.Answer(exchange, now, reading);
        });
      });
}

void Api::AddAdmin(Method method, const std::string& path, Right right, AdminHandler handler) {
  router_.Add(method, path, right,
              [this, handler](const std::shared_ptr<Exchange>& exchange, const std::string&) {
                if (context_.catalog.admin() != nullptr) return handler(*this, exchange);
                exchange->Respond(
                    TextResponse(500, "This agent is a client; send the request to a server"));
              });
}

void Api::AddRead(const std::string& path, Right right, MakeReading make) {
  router_.Add(Method::kGet, path, right,
              [this, make = std::move(make)](const std::shared_ptr<Exchange>& exchange,
                                             const std::string& argument) {
                const Request& request = exchange->request();
                absl::StatusOr<ReadOptions> options = ParseReadOptions(request, context_.defaults);
                if (!options.ok()) return exchange->Respond(ErrorResponse(options.status()));
                options->access = exchange->access();
                absl::StatusOr<Reading> reading = make(request, *options, argument);
                if (!reading.ok()) return exchange->Respond(ErrorResponse(reading.status()));
                const std::vector<Topic> topics = reading->topics;
                WhenReadable(exchange, *options, topics,
                             [this, exchange, options = *options, reading = *std::move(reading)] {
                               Answer(exchange, options, reading);
                             });
              });
}

}  // namespace pharos::http
