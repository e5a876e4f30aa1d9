// /v1/txn: several operations on keys, nodes, services and checks, all or none.

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "cluster/catalog/key_access.h"
#include "http/api/key_requests.h"
#include "http/json/key_shapes.h"
#include "http/json/transaction_body.h"
#include "http/routes/routes.h"
#include "http/routes/txn_reads.h"
#include "http/server/errors.h"
#include "http/server/room.h"
#include "kv/operations.h"

namespace pharos::http {
namespace {

using kv::v1::Result;

// A transaction with what its response depends on.
struct PendingTransaction {
  std::shared_ptr<Exchange> exchange;
  TransactionBody body;
  JsonWriter json;
};

// Any thread. `write_records` is called if `result` has no errors.
Response ResultResponse(const cluster::CatalogAccess& catalog, const PendingTransaction& pending,
                        const Result& result, JsonWriter json,
                        absl::FunctionRef<void(JsonWriter&)> write_records) {
  const Exchange& exchange = *pending.exchange;
  const Access& access = *exchange.access();
  const bool failed = !result.errors().empty(), only_reads = pending.body.only_reads;
  json.BeginObject();
  json.Key("Results");
  if (failed) {
    json.Null();
    json.Key("Errors");
  }
  json.BeginArray();
  for (const Result::Error& error : result.errors()) {
    json.BeginObject();
    json.UintField("OpIndex", error.operation());
    const auto explained = pending.body.failures.find(error.operation());
    json.Field("What", explained == pending.body.failures.end() ? error.what() : explained->second);
    json.EndObject();
  }
  if (!failed) write_records(json);
  json.EndArray();
  if (!failed) json.RawField("Errors", "null");
  const absl::Duration age =
      exchange.request().HasParameter("stale") ? catalog.last_contact() : absl::ZeroDuration();
  if (only_reads) {
    json.UintField("Index", 0);
    json.IntField("LastContact", absl::ToInt64Nanoseconds(age));
    json.BoolField("KnownLeader", catalog.has_leader());
    json.Field("ConsistencyLevel", "");
  }
  json.EndObject();
  Response response = JsonResponse(json);
  if (response.needed_bytes > 0) return response;
  if (failed) response.status = 409;
  if (only_reads) {
    response.headers = {{"X-Consul-Knownleader", catalog.has_leader() ? "true" : "false"},
                        {"X-Consul-Lastcontact", absl::StrCat(absl::ToInt64Milliseconds(age))}};
  }
  if (access.TakeHasCut() && !failed) response.headers.emplace_back(kCutHeader, "true");
  return response;
}

absl::Status CheckOperation(const Api& api, const Access& access,
                            const kv::v1::Operation& operation) {
  if (access.everything()) return absl::OkStatus();
  if (operation.target() == kv::v1::Operation::TARGET_KEY) {
    const bool lists = operation.verb() == kv::v1::Operation::VERB_GET_TREE &&
                       api.context().keys.lists_need_permission;
    return lists ? access.Check(acl::Resource::kKey, acl::Level::kList, operation.key())
                 : CheckKeyPermission(access, operation);
  }
  if (kv::IsRead(operation)) return absl::OkStatus();
  const Published<registry::Snapshot>::ReadGuard catalog(api.context().catalog.published());
  // CheckRights allows a node's record to be written unchanged, and a `cas` would tell its index.
  if (operation.target() == kv::v1::Operation::TARGET_NODE) {
    absl::Status may =
        access.Check(acl::Resource::kNode, acl::Level::kWrite, operation.record().node().name());
    if (!may.ok()) return may;
  }
  const std::shared_ptr<const acl::Authorizer> borrowed(std::shared_ptr<void>(),
                                                        &access.authorizer());
  return acl::CheckRights(*catalog, {borrowed}, kv::CommandFor(operation));
}

Response ResultResponse(const cluster::CatalogAccess& catalog, const PendingTransaction& pending,
                        const Result& result) {
  return ResultResponse(catalog, pending, result, pending.json, [&](JsonWriter& json) {
    // A leader of an older version returns all records.
    for (const Result::Record& record : result.records()) {
      if (SeesRecord(*pending.exchange->access(), record)) WriteTransactionRecord(record, json);
    }
  });
}

// Any thread. Nothing if the server has begun to load a snapshot.
std::optional<Response> ReadAll(cluster::CatalogAccess& source, const PendingTransaction& pending,
                                const std::shared_ptr<MemoryShare>& share) {
  const Published<kv::Store>::Pin store{
      Published<kv::Store>::ReadGuard(source.keys()->published())};
  if (store->is_loading) return std::nullopt;
  const Published<registry::Snapshot>::Pin catalog{
      Published<registry::Snapshot>::ReadGuard(source.published())};
  const Access& access = *pending.exchange->access();
  const kv::v1::Transaction& transaction = pending.body.transaction;
  const Result errors = FindReadErrors(*store, *catalog, transaction);
  // The writer would find that out too, but only by encoding all of it.
  const size_t bytes = errors.errors().empty() ? MeasureKeyReads(*store, access, transaction) : 0;
  if (bytes > kSmallMessageBytes && bytes > share->budget().LargestShare())
    return NoRoomResponse(bytes);
  JsonWriter json = pending.json;
  json.DrawOn(share);
  return ResultResponse(source, pending, errors, json, [&](JsonWriter& to) {
    WriteReadRecords(*store, *catalog, access, transaction, to);
  });
}

void AnswerReads(Api& api, const std::shared_ptr<PendingTransaction>& pending) {
  const auto read = [&api, pending](const kv::Store& store) {
    api.large_reads().Respond(
        pending->exchange, CostOfReads(store, pending->body.transaction),
        [&catalog = api.context().catalog, pending, share = pending->exchange->response_share()] {
          return ReadAll(catalog, *pending, share);
        },
        [&api, pending] { AnswerReads(api, pending); });
  };
  WhenKeysReadable(api, pending->exchange,
                   [&api, read](const ReadOptions&) { api.key_watchers()->WithStore(read); });
}

// Nothing can be refused once it is applied, so the room for its result is taken first.
void SubmitWrites(Api& api, const std::shared_ptr<PendingTransaction>& pending) {
  const auto submit = [&api, pending](const absl::Status& room) {
    if (!room.ok()) return pending->exchange->Respond(ErrorResponse(room));
    kv::v1::Request request;
    *request.mutable_transaction() = std::move(pending->body.transaction);
    SubmitKeyRequest(api, pending->exchange, std::move(request),
                     [&catalog = api.context().catalog, pending](const Result& result) {
                       return ResultResponse(catalog, *pending, result);
                     });
  };
  cluster::CatalogAccess& source = api.context().catalog;
  const size_t bytes = [&] {
    const Published<kv::Store>::Pin store{
        Published<kv::Store>::ReadGuard(source.keys()->published())};
    const Published<registry::Snapshot>::ReadGuard catalog(source.published());
    return MeasureWriteResult(*store, *catalog, *pending->exchange->access(),
                              pending->body.transaction);
  }();
  if (bytes <= kSmallMessageBytes) return submit(absl::OkStatus());
  WaitForRoom(api.mailbox(), pending->exchange->response_share(), kResultCopies * bytes, submit);
}

void RunTransaction(Api& api, const std::shared_ptr<Exchange>& exchange, const std::string&) {
  absl::StatusOr<TransactionBody> body = ParseTransactionBody(exchange->request().body);
  if (!body.ok()) {
    const int status = absl::IsOutOfRange(body.status()) ? 413 : 400;
    return exchange->Respond(TextResponse(status, std::string(body.status().message())));
  }
  const auto& operations = body->transaction.operations();
  const size_t value_bytes_max = api.context().keys.value_bytes_max;
  const bool is_valid = body->refused.errors().empty();
  for (int i = 0; i < operations.size(); ++i) {
    if (operations[i].value().size() > value_bytes_max) {
      return exchange->Respond(
          TextResponse(413, absl::StrFormat("Value for key %s is too large (%d > %d bytes)",
                                            kv::Quote(operations[i].key()),
                                            operations[i].value().size(), value_bytes_max)));
    }
    const absl::Status may =
        is_valid ? CheckOperation(api, *exchange->access(), operations[i]) : absl::OkStatus();
    if (may.ok()) continue;
    // Exactly Consul's text; OpIndex says which operation it is.
    const std::string what(absl::IsPermissionDenied(may) ? "Permission denied" : may.message());
    kv::AddError(i, {what}, body->refused);
  }
  const auto pending = std::make_shared<PendingTransaction>(
      PendingTransaction{exchange, *std::move(body), api.MakeJson(exchange->request())});
  if (const Result& refused = pending->body.refused; !refused.errors().empty())
    return exchange->Respond(ResultResponse(api.context().catalog, *pending, refused));
  pending->body.only_reads ? AnswerReads(api, pending) : SubmitWrites(api, pending);
}

}  // namespace

void AddTxnRoutes(Api& api) { AddKeyRoute(api, Method::kPut, "/v1/txn", RunTransaction); }

}  // namespace pharos::http
