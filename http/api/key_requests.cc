#include "http/api/key_requests.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "cluster/catalog/key_access.h"
#include "cluster/raft/waiting_proposals.h"
#include "http/server/errors.h"
#include "kv/operations.h"

namespace pharos::http {
namespace {

// Other writes may have enlarged the result since its room was taken.
bool TakeRoomForRecords(const kv::v1::Result& result, MemoryShare& share) {
  const size_t bytes =
      result.ByteSizeLong() + kv::kRecordOverheadBytes * static_cast<size_t>(result.records_size());
  return bytes <= kSmallShareBytes + share.bytes() / kResultCopies ||
         share.TryResize(kResultCopies * bytes);
}

}  // namespace

void AddKeyRoute(Api& api, Method method, const std::string& path, KeyHandler handler) {
  api.router().Add(
      method, path, Right::Known(),
      [&api, handler](const std::shared_ptr<Exchange>& exchange, const std::string& argument) {
        if (api.context().catalog.keys() != nullptr) return handler(api, exchange, argument);
        exchange->Respond(
            TextResponse(500, "This agent is a client; send the request to a server"));
      });
}

void WhenKeysReadable(Api& api, const std::shared_ptr<Exchange>& exchange,
                      std::function<void(const ReadOptions&)> then) {
  ReadDefaults defaults = api.context().defaults;
  defaults.use_cache = defaults.stale = defaults.translate = false;  // These are for discovery.
  absl::StatusOr<ReadOptions> options = ParseReadOptions(exchange->request(), defaults);
  if (!options.ok()) return exchange->Respond(ErrorResponse(options.status()));
  ReadOptions needed = *options;
  if (needed.consistency == Consistency::kStale &&
      !api.context().catalog.freshness().was_current()) {
    needed.consistency = Consistency::kDefault;
  }
  api.WhenReadable(exchange, needed, {},
                   [then = std::move(then), options = *std::move(options)] { then(options); });
}

void AnswerKeyRead(Api& api, const std::shared_ptr<Exchange>& exchange, KeyReading reading) {
  WhenKeysReadable(api, exchange,
                   [&api, exchange, reading = std::move(reading)](const ReadOptions& options) {
                     api.key_watchers()->Answer(exchange, options, reading);
                   });
}

void SubmitKeyRequest(Api& api, const std::shared_ptr<Exchange>& exchange, kv::v1::Request request,
                      std::function<Response(const kv::v1::Result&)> respond) {
  const bool returns_records = request.transaction().returns_records();
  std::optional<acl::v1::Author> reader;
  if (!exchange->access()->everything() &&
      std::ranges::any_of(request.transaction().operations(), kv::IsRead)) {
    reader = exchange->access()->author();
  }
  api.context().catalog.keys()->Submit(
      std::move(request),
      [mailbox = api.mailbox(), exchange,
       share = returns_records ? exchange->response_share() : nullptr,
       respond = std::move(respond)](absl::StatusOr<kv::v1::Result> result) {
        if (result.ok() && share != nullptr && !TakeRoomForRecords(*result, *share))
          result = cluster::ResultTooLarge();
        LoopMailbox::Post(mailbox, [exchange, respond, result = std::move(result)] {
          if (result.ok()) return exchange->Respond(respond(*result));
          // Clients take 500 for "try again", also during an upgrade.
          const bool is_upgrading = absl::IsFailedPrecondition(result.status());
          exchange->Respond(ErrorResponse(
              is_upgrading ? absl::InternalError(result.status().message()) : result.status()));
        });
      },
      std::move(reader));
}

absl::Status CheckKeyPermission(const Access& access, const kv::v1::Operation& operation) {
  using kv::v1::Operation;
  switch (operation.verb()) {
    case Operation::VERB_GET:
    case Operation::VERB_GET_OR_EMPTY:
    case Operation::VERB_GET_TREE:
      return absl::OkStatus();
    case Operation::VERB_CHECK_INDEX:
    case Operation::VERB_CHECK_SESSION:
      return access.Check(acl::Resource::kKey, acl::Level::kRead, operation.key());
    case Operation::VERB_DELETE_TREE:
      if (access.authorizer().MayAllWithPrefix(acl::Resource::kKey, acl::Level::kWrite,
                                               operation.key())) {
        return absl::OkStatus();
      }
      return acl::Denied(access.authorizer().accessor_id(), acl::Resource::kKey, acl::Level::kWrite,
                         operation.key() + "*");
    default:
      return access.Check(acl::Resource::kKey, acl::Level::kWrite, operation.key());
  }
}

Response BoolResponse(const Api& api, const Request& request, bool value) {
  JsonWriter json = api.MakeJson(request);
  json.Bool(value);
  return JsonResponse(json.Take());
}

}  // namespace pharos::http
