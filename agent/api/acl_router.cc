#include "agent/api/acl_router.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "acl/check_and_set.h"
#include "acl/names.h"
#include "agent/api/acl_body.h"
#include "http/api/forward.h"
#include "http/api/read_response.h"
#include "http/server/errors.h"

namespace pharos::agent {
namespace {

using AclCatalog = Published<registry::Snapshot>;

// Ends the chain if two datacenters name each other as their primary.
constexpr char kSentToPrimaryHeader[] = "x-pharos-sent-to-primary";

// Any thread.
http::Response MakeAclResponse(cluster::CatalogAccess& catalog, const AclRouter::Shared& exchange,
                               const AclRouter::Write& write, const std::string& argument,
                               JsonWriter json) {
  const AclCatalog::Pin snapshot{AclCatalog::ReadGuard(catalog.published())};
  const uint64_t index = std::max<uint64_t>(snapshot->acl().index(), 1);
  const absl::Status written = write(snapshot->acl(), *exchange, argument, json);
  // Clients read the headers of a 404 too.
  if (!written.ok() && !absl::IsNotFound(written)) return http::ErrorResponse(written);
  http::Response response = written.ok() ? http::JsonResponse(json) : http::ErrorResponse(written);
  http::ReadStyle style;
  if (exchange->request().HasParameter("stale")) style.consistency = http::Consistency::kStale;
  if (exchange->request().HasParameter("consistent")) {
    style.consistency = http::Consistency::kConsistent;
  }
  response.headers = http::ReadHeaders(style, index, catalog);
  return response;
}

void AnswerFromAclState(http::Api& api, const AclRouter::Shared& exchange,
                        const AclRouter::Write& write, const std::string& argument) {
  cluster::CatalogAccess& catalog = api.context().catalog;
  // Logins create tokens, so that list grows with the number of workloads.
  const size_t records = exchange->request().path == "/v1/acl/tokens"
                             ? AclCatalog::ReadGuard(catalog.published())->acl().token_count()
                             : 0;
  api.large_reads().Respond(
      exchange, records * http::kWrittenRecordBytes,
      [&catalog, exchange, write, argument, json = api.MakeLargeJson(*exchange)] {
        return MakeAclResponse(catalog, exchange, write, argument, json);
      });
}

catalog::v1::Command CommandOf(acl::v1::Change change) {
  catalog::v1::Command command;
  *command.mutable_acl() = std::move(change);
  return command;
}

// With `cas`, the leader refuses the command if the record changes after it was compared here.
absl::StatusOr<catalog::v1::Command> CheckedCommandOf(const acl::State& state,
                                                      acl::v1::Change change,
                                                      const std::optional<AclVersion>& expected) {
  acl::UseStoredNames(state, change);
  catalog::v1::Command command = CommandOf(std::move(change));
  if (!expected) return command;
  if (!ReplacesVersion(state, command.acl(), *expected)) return acl::ChangedSinceRead();
  command.set_cas(acl::ModifyIndexBefore(state, command.acl()));
  return command;
}

http::Response ChangeErrorResponse(const absl::Status& error) {
  return absl::IsAborted(error) ? http::TextResponse(409, std::string(error.message()))
                                : http::ProposalErrorResponse(error);
}

}  // namespace

void AclRouter::Add(http::Method method, const char* path, http::Right right, Handler handle) {
  api_.router().Add(method, path, right,
                    [&agent = agent_, handle = std::move(handle)](const Shared& exchange,
                                                                  const std::string& argument) {
                      if (agent.access.enabled()) return handle(exchange, argument);
                      exchange->Respond(http::TextResponse(401, "ACL support disabled"));
                    });
}

void AclRouter::Change(http::Method method, const char* path, http::Right right, Handler handle) {
  Add(method, path, right,
      [this, handle = std::move(handle)](const Shared& exchange, const std::string& argument) {
        if (!SendToPrimary(exchange)) handle(exchange, argument);
      });
}

void AclRouter::Read(const char* path, http::Right right, Write write) {
  Add(http::Method::kGet, path, right,
      [&api = api_, write = std::move(write)](const Shared& exchange, const std::string& argument) {
        const auto options = http::ParseReadOptions(exchange->request(), api.context().defaults);
        if (!options.ok()) return exchange->Respond(http::ErrorResponse(options.status()));
        api.WhenReadable(exchange, *options, {registry::Topic::Nodes()},
                         [&api, write, exchange, argument] {
                           AnswerFromAclState(api, exchange, write, argument);
                         });
      });
}

void AclRouter::Propose(const Shared& exchange, acl::v1::Change change, std::string argument,
                        Write write) {
  const absl::StatusOr<std::optional<AclVersion>> expected =
      ParseExpectedVersion(exchange->request().body, change);
  if (!expected.ok()) return exchange->Respond(http::ErrorResponse(expected.status()));
  if (!expected->has_value() && !acl::HasNamesToLookUp(change)) {
    return ProposeBy(exchange->access()->author(), exchange, CommandOf(std::move(change)),
                     std::move(argument), std::move(write));
  }
  // A follower must first have what was just written through another server.
  api_.WhenReadable(exchange, http::ReadOptions(), {},
                    [this, exchange, expected = *expected, change = std::move(change),
                     argument = std::move(argument), write = std::move(write)]() mutable {
                      absl::StatusOr<catalog::v1::Command> command = CheckedCommandOf(
                          AclCatalog::ReadGuard(api_.context().catalog.published())->acl(),
                          std::move(change), expected);
                      if (!command.ok())
                        return exchange->Respond(ChangeErrorResponse(command.status()));
                      ProposeBy(exchange->access()->author(), exchange, *std::move(command),
                                std::move(argument), std::move(write));
                    });
}

void AclRouter::ProposeUnchecked(const Shared& exchange, acl::v1::Change change,
                                 std::string argument, Write write) {
  ProposeBy(std::nullopt, exchange, CommandOf(std::move(change)), std::move(argument),
            std::move(write));
}

void AclRouter::ProposeBy(cluster::CatalogAccess::Author author, const Shared& exchange,
                          catalog::v1::Command command, std::string argument, Write write) {
  api_.context().catalog.Propose(
      std::move(command), std::move(author),
      [&api = api_, mailbox = api_.mailbox(), exchange, argument = std::move(argument),
       write = std::move(write)](const absl::StatusOr<uint64_t>& outcome) {
        LoopMailbox::Post(mailbox, [&api, exchange, argument, write, status = outcome.status()] {
          if (!status.ok()) return exchange->Respond(ChangeErrorResponse(status));
          AnswerFromAclState(api, exchange, write, argument);
        });
      });
}

bool AclRouter::SendToPrimary(const Shared& exchange) {
  const http::ApiContext& context = api_.context();
  if (!agent_.access.is_secondary()) return false;
  const std::string primary = agent_.access.primary_datacenter();
  peer::v1::HttpRequest request = http::ToMessage(exchange->request(), primary, context.node_name);
  if (!context.forwarded && http::TokenOf(exchange->request()).empty()) {
    peer::v1::HttpPair& lent = *request.add_headers();
    lent.set_name("x-consul-token");
    lent.set_value(agent_.access.own_token(acl::OwnToken::kDefault));
  }
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(context.catalog.published());
    if (!IsForPrimary(request, snapshot->acl())) return false;
    RemoveLocalToken(snapshot->acl(), request);
  }
  if (context.forwarded && exchange->request().Header(kSentToPrimaryHeader)) {
    exchange->Respond(http::TextResponse(
        500,
        absl::StrFormat("Nothing was changed: %s is not the primary datacenter, but replicates "
                        "from %s. Set the same primary_datacenter on all servers",
                        context.defaults.datacenter, primary)));
    return true;
  }
  request.add_headers()->set_name(kSentToPrimaryHeader);
  const cluster::Hold hold = http::HoldOf(request, context.defaults);
  context.remote->Http(
      std::move(request),
      [mailbox = api_.mailbox(), exchange](absl::StatusOr<peer::v1::HttpResponse> response) {
        LoopMailbox::Post(mailbox, [exchange, response = std::move(response)]() mutable {
          exchange->Respond(response.ok() ? http::FromMessage(*std::move(response))
                                          : http::RelayErrorResponse(response.status()));
        });
      },
      hold);
  return true;
}

absl::Status WriteTrue(const acl::State&, const http::Exchange&, const std::string&,
                       JsonWriter& json) {
  json.Raw("true");
  return absl::OkStatus();
}

void ProposeDeletion(AclRouter& routes, const AclRouter::Shared& exchange, const std::string& id,
                     acl::v1::Change change) {
  if (const absl::Status is_id = CheckId(id); !is_id.ok()) {
    return exchange->Respond(http::ErrorResponse(is_id));
  }
  routes.Propose(exchange, std::move(change), "", WriteTrue);
}

absl::Status TakePathId(const char* what, const std::string& path_id, std::string& id) {
  const std::string lower = absl::AsciiStrToLower(path_id);
  if (!id.empty() && absl::AsciiStrToLower(id) != lower) {
    return absl::InvalidArgumentError(
        absl::StrFormat("Bad request: %s ID in URL and payload do not match", what));
  }
  id = lower;
  return absl::OkStatus();
}

}  // namespace pharos::agent
