// /v1/txn: several operations on keys, nodes, services and checks, all or none.

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "cluster/catalog/key_access.h"
#include "http/api/key_requests.h"
#include "http/json/key_shapes.h"
#include "http/json/transaction_body.h"
#include "http/routes/routes.h"
#include "http/server/errors.h"
#include "kv/operations.h"

namespace pharos::http {
namespace {

using kv::v1::Result;

bool SeesRecord(const Access& access, const Result::Record& record) {
  const catalog::v1::ImageNode& node = record.node();
  if (record.target() == kv::v1::Operation::TARGET_KEY) {
    return access.Sees(acl::Resource::kKey, record.entry().key());
  }
  return node.services().empty() ? access.SeesNode(node.node().name())
                                 : access.SeesService(node.services(0).service().name());
}

Response ResultResponse(const Api& api, const Exchange& exchange, const Result& result,
                        bool only_reads) {
  const Access& access = *exchange.access();
  const cluster::CatalogAccess& catalog = api.context().catalog;
  const bool failed = !result.errors().empty();
  JsonWriter json = api.MakeJson(exchange.request());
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
    json.Field("What", error.what());
    json.EndObject();
  }
  for (const Result::Record& record : result.records()) {
    if (!failed && SeesRecord(access, record)) WriteTransactionRecord(record, json);
  }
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
  Response response = JsonResponse(json.Take());
  if (failed) response.status = 409;
  if (only_reads) {
    response.headers = {{"X-Consul-Knownleader", catalog.has_leader() ? "true" : "false"},
                        {"X-Consul-Lastcontact", absl::StrCat(absl::ToInt64Milliseconds(age))}};
  }
  if (access.TakeHasCut()) response.headers.emplace_back(kCutHeader, "true");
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

Result ReadAll(const kv::Store& store, const Published<registry::Snapshot>& published,
               const kv::v1::Transaction& transaction) {
  const Published<registry::Snapshot>::Pin catalog{
      Published<registry::Snapshot>::ReadGuard(published)};
  Result result;
  for (int i = 0; i < transaction.operations_size(); ++i) {
    const kv::Outcome failed = kv::Read(store, *catalog, transaction.operations(i), &result);
    if (failed) kv::AddError(i, *failed, result);
  }
  return result;
}

void RunTransaction(Api& api, const std::shared_ptr<Exchange>& exchange, const std::string&) {
  absl::StatusOr<TransactionBody> body = ParseTransactionBody(exchange->request().body);
  if (!body.ok()) {
    const int status = absl::IsOutOfRange(body.status()) ? 413 : 400;
    return exchange->Respond(TextResponse(status, std::string(body.status().message())));
  }
  const auto& operations = body->transaction.operations();
  const size_t value_bytes_max = api.context().keys.value_bytes_max;
  const bool only_reads = body->only_reads;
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
  const auto respond = [&api, exchange, only_reads,
                        failures = body->failures](const Result& result) {
    if (failures.empty()) return ResultResponse(api, *exchange, result, only_reads);
    Result explained = result;
    for (Result::Error& error : *explained.mutable_errors()) {
      if (failures.contains(error.operation())) error.set_what(failures.at(error.operation()));
    }
    return ResultResponse(api, *exchange, explained, only_reads);
  };
  if (!body->refused.errors().empty()) return exchange->Respond(respond(body->refused));
  if (!only_reads) {
    kv::v1::Request request;
    *request.mutable_transaction() = std::move(body->transaction);
    return SubmitKeyRequest(api, exchange, std::move(request), respond);
  }
  const auto read = [&catalog = api.context().catalog, exchange, respond,
                     transaction = std::move(body->transaction)](const kv::Store& store) {
    exchange->Respond(respond(ReadAll(store, catalog.published(), transaction)));
  };
  WhenKeysReadable(api, exchange,
                   [&api, read](const ReadOptions&) { api.key_watchers()->WithStore(read); });
}

}  // namespace

void AddTxnRoutes(Api& api) { AddKeyRoute(api, Method::kPut, "/v1/txn", RunTransaction); }

}  // namespace pharos::http
