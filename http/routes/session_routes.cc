// /v1/session: creating, renewing, destroying and listing sessions.

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "cluster/catalog/key_access.h"
#include "http/api/key_requests.h"
#include "http/json/key_shapes.h"
#include "http/json/session_body.h"
#include "http/routes/routes.h"
#include "http/server/errors.h"
#include "kv/operations.h"
#include "registry/records/records.h"

namespace pharos::http {
namespace {

using kv::v1::Session;
using SessionExchange = std::shared_ptr<Exchange>;

// A program that starts together with its agent may ask before the agent has registered its node.
constexpr absl::Duration kRegistrationPoll = absl::Milliseconds(100);
constexpr int kRegistrationPolls = 50;

absl::StatusOr<std::string> ReadSessionId(const std::string& given) {
  if (given.empty()) return absl::InvalidArgumentError("Missing session");
  RETURN_IF_ERROR(CheckSessionId(given));
  return registry::LowerCase(given);
}

// The node's name as the catalog spells it; `name` if it is not registered.
std::string SpelledInCatalog(const Api& api, const std::string& name) {
  const Published<registry::Snapshot>::ReadGuard catalog(api.context().catalog.published());
  const registry::NodeEntry* const entry = catalog->FindNode(registry::LowerCase(name));
  return entry == nullptr ? name : entry->node->name;
}

absl::Status CheckMayWrite(const Api& api, const Access& access, const std::string& node) {
  absl::Status may = access.Check(acl::Resource::kSession, acl::Level::kWrite, node);
  may.Update(
      access.Check(acl::Resource::kSession, acl::Level::kWrite, SpelledInCatalog(api, node)));
  return may;
}

bool AwaitsRegistration(const Api& api, const Session& session) {
  Session of_agent;
  of_agent.set_node(session.node());
  if (std::ranges::count(session.node_checks(), kNodeAliveCheck) > 0) {
    of_agent.add_node_checks(kNodeAliveCheck);
  }
  const Published<registry::Snapshot>::ReadGuard catalog(api.context().catalog.published());
  return kv::WhyInvalid(*catalog, of_agent).has_value();
}

bool HasSessionChecks(const Api& api, const Session& session) {
  const Published<registry::Snapshot>::ReadGuard catalog(api.context().catalog.published());
  return !kv::SessionChecks(*catalog, session).empty();
}

void CreateSession(Api& api, const SessionExchange& exchange, int polls_left) {
  const Request& request = exchange->request();
  const ApiContext& context = api.context();
  const std::string asked_node = context.forwarded
                                     ? std::string(request.Header(kAskedNodeHeader).value_or(""))
                                     : context.node_name;
  const bool is_remote =
      context.forwarded && request.Header(kAskedDatacenterHeader) != context.defaults.datacenter;
  absl::StatusOr<Session> session = ParseSessionBody(
      request.body, SpelledInCatalog(api, asked_node), context.keys.session_ttl_min);
  const absl::Status may =
      session.ok() ? CheckMayWrite(api, *exchange->access(), session->node()) : session.status();
  if (!may.ok()) return exchange->Respond(ErrorResponse(may));
  const bool is_own_node = registry::LowerCase(session->node()) == asked_node;
  if (is_own_node && !is_remote && polls_left > 0 && AwaitsRegistration(api, *session)) {
    api.After(exchange, kRegistrationPoll,
              [&api, exchange, polls_left] { CreateSession(api, exchange, polls_left - 1); });
    return;
  }
  const std::string id = NewUuid();
  session->set_id(id);
  session->set_updates_checks(HasSessionChecks(api, *session));
  kv::v1::Request create;
  *create.mutable_create_session() = *std::move(session);
  const char* const hint = is_own_node && is_remote
                               ? ": Node must name a node in the session's datacenter, and it "
                                 "defaults to the node of the agent that was asked"
                               : "";
  SubmitKeyRequest(api, exchange, std::move(create),
                   [id, hint, json = api.MakeJson(request)](const kv::v1::Result& result) mutable {
                     if (!result.errors().empty()) {
                       return TextResponse(500, result.errors(0).what() + hint);
                     }
                     json.BeginObject();
                     json.Field("ID", id);
                     json.EndObject();
                     return JsonResponse(json.Take());
                   });
}

// Calls `then` with the session's ID if the token may change that session. It also may if there is
// none: IDs are never used twice.
void WhenMayChange(Api& api, const SessionExchange& exchange, const std::string& given,
                   std::function<void(const std::string& id)> then) {
  const absl::StatusOr<std::string> id = ReadSessionId(given);
  if (!id.ok()) return exchange->Respond(ErrorResponse(id.status()));
  if (exchange->access()->authorizer().MayAll(acl::Resource::kSession, acl::Level::kWrite)) {
    return then(*id);
  }
  const auto check = [&api, exchange, id = *id, then = std::move(then)](const kv::Store& store) {
    const Session* const session = store.FindSession(id);
    const absl::Status may = session != nullptr
                                 ? CheckMayWrite(api, *exchange->access(), session->node())
                                 : absl::OkStatus();
    if (!may.ok()) return exchange->Respond(ErrorResponse(may));
    then(id);
  };
  api.WhenReadable(exchange, {}, {}, [&api, check] { api.key_watchers()->WithStore(check); });
}

void DestroySession(Api& api, const SessionExchange& exchange, const std::string& given) {
  WhenMayChange(api, exchange, given, [&api, exchange](const std::string& id) {
    kv::v1::Request request;
    request.mutable_end_sessions()->add_ids(id);
    SubmitKeyRequest(api, exchange, std::move(request), [&api, exchange](const kv::v1::Result&) {
      return BoolResponse(api, exchange->request(), true);
    });
  });
}

void RenewSession(Api& api, const SessionExchange& exchange, const std::string& given) {
  WhenMayChange(api, exchange, given, [&api, exchange](const std::string& id) {
    kv::v1::Request request;
    request.set_renew_session(id);
    SubmitKeyRequest(
        api, exchange, std::move(request),
        [id, json = api.MakeJson(exchange->request())](const kv::v1::Result& result) mutable {
          if (!result.has_session()) {
            return TextResponse(404, absl::StrFormat("Session id '%s' not found", id));
          }
          json.BeginArray();
          WriteSession(result.session(), json);
          json.EndArray();
          return JsonResponse(json.Take());
        });
  });
}

// An empty `id` or `node` (in lower case) matches all.
void ForEachSession(const kv::Store& store, const std::string& id, const std::string& node,
                    const std::function<void(const Session&)>& visit) {
  for (auto at = store.sessions.From(kv::LowerBound(store.sessions, id).position);
       at != store.sessions.end() && (id.empty() || (*at)->definition.id() == id); ++at) {
    const Session& session = (*at)->definition;
    if (node.empty() || registry::CompareIgnoringCase(session.node(), node) == 0) visit(session);
  }
}

void ListSessions(Api& api, const SessionExchange& exchange, const std::string& id,
                  const std::string& node) {
  const auto respond = [id, node, empty = api.MakeLargeJson(*exchange)](const kv::Store& store,
                                                                        const Access& access) {
    JsonWriter json = empty;
    json.BeginArray();
    ForEachSession(store, id, node, [&](const Session& session) {
      if (access.Sees(acl::Resource::kSession, session.node())) WriteSession(session, json);
    });
    json.EndArray();
    return JsonResponse(json);
  };
  KeyReading reading{KeyReading::Kind::kSessions, "", respond};
  reading.is_one_session = !id.empty();
  if (!id.empty() || !node.empty()) {
    reading.digest = [id, node](const kv::Store& store) {
      uint64_t sum = 0;  // A session never changes.
      ForEachSession(store, id, node,
                     [&sum](const Session& each) { sum += StableHash(each.id()); });
      return sum;
    };
  }
  AnswerKeyRead(api, exchange, std::move(reading));
}

}  // namespace

void AddSessionRoutes(Api& api) {
  AddKeyRoute(api, Method::kPut, "/v1/session/create",
              [](Api& on, const SessionExchange& exchange, const std::string&) {
                // This server must know a check of type `session` that was just registered.
                on.WhenReadable(exchange, {}, {}, [&on, exchange] {
                  CreateSession(on, exchange, kRegistrationPolls);
                });
              });
  AddKeyRoute(api, Method::kPut, "/v1/session/destroy/", DestroySession);
  AddKeyRoute(api, Method::kPut, "/v1/session/renew/", RenewSession);
  AddKeyRoute(api, Method::kGet, "/v1/session/info/",
              [](Api& on, const SessionExchange& exchange, const std::string& given) {
                const absl::StatusOr<std::string> id = ReadSessionId(given);
                if (!id.ok()) return exchange->Respond(ErrorResponse(id.status()));
                ListSessions(on, exchange, *id, "");
              });
  AddKeyRoute(api, Method::kGet, "/v1/session/node/",
              [](Api& on, const SessionExchange& exchange, const std::string& node) {
                if (node.empty()) return exchange->Respond(TextResponse(400, "Missing node name"));
                ListSessions(on, exchange, "", node);
              });
  AddKeyRoute(api, Method::kGet, "/v1/session/list",
              [](Api& on, const SessionExchange& exchange, const std::string&) {
                ListSessions(on, exchange, "", "");
              });
}

}  // namespace pharos::http
