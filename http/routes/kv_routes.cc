// /v1/kv: reading, writing, locking and deleting keys.

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "base/text/url.h"
#include "base/text/utf8.h"
#include "http/api/flag_parameter.h"
#include "http/api/key_requests.h"
#include "http/json/key_shapes.h"
#include "http/json/session_body.h"
#include "http/routes/routes.h"
#include "http/server/errors.h"
#include "kv/import_faults.h"
#include "kv/operations.h"

namespace pharos::http {
namespace {

using kv::v1::Operation;

absl::Status MissingKey() { return absl::InvalidArgumentError("Missing key name"); }

Response ReadKey(const kv::Store& store, const Access& access, const std::string& key, bool raw,
                 JsonWriter json) {
  const absl::Status may = access.Check(acl::Resource::kKey, acl::Level::kRead, key);
  if (!may.ok()) return ErrorResponse(may);
  const kv::Entry* const entry = store.keys.Find(key);
  if (entry == nullptr) return EmptyResponse(404);
  if (raw) {
    JsonWriter text;
    text.DrawOn(json.share());
    text.Raw(entry->value());
    Response response = JsonResponse(text);
    if (response.status != 200) return response;
    // A browser must not run what a user has stored.
    response.content_type = "text/plain";
    response.headers = {{"X-Content-Type-Options", "nosniff"},
                        {"Content-Security-Policy", "sandbox"}};
    return response;
  }
  json.BeginArray();
  WriteEntry(entry->fields(), json);
  json.EndArray();
  return JsonResponse(json);
}

Response ReadList(const kv::Store& store, const Access& access, const KeyList& list,
                  JsonWriter json) {
  KeyListWriter writer(list, store, access);
  writer.Write(json);
  const bool is_found = list.only_names
                            ? list.prefix.empty() || store.keys.WithPrefix(list.prefix).size() > 0
                            : writer.has_entries();
  return is_found ? JsonResponse(json) : EmptyResponse(404);
}

void GetKeys(Api& api, const std::shared_ptr<Exchange>& exchange, const std::string& key) {
  const Request& request = exchange->request();
  const bool names = ReadFlagParameter(request, "keys").value_or(true);
  const JsonWriter json = api.MakeLargeJson(*exchange);
  if (!names && !ReadFlagParameter(request, "recurse").value_or(true)) {
    if (key.empty()) return exchange->Respond(ErrorResponse(MissingKey()));
    // Now, so that a request without permission does not wait.
    const absl::Status may = exchange->access()->Check(acl::Resource::kKey, acl::Level::kRead, key);
    if (!may.ok()) return exchange->Respond(ErrorResponse(may));
    const bool raw = ReadFlagParameter(request, "raw").value_or(true);
    const auto respond = [key, json, raw](const kv::Store& store, const Access& access) {
      return ReadKey(store, access, key, raw, json);
    };
    return AnswerKeyRead(api, exchange, {KeyReading::Kind::kKey, key, respond});
  }
  const std::string separator(
      request.Parameter("separator").value_or(request.Parameter("seperator").value_or("")));
  const KeyList list{.prefix = key, .only_names = names, .separator = separator};
  const auto respond = [=, needs_list = api.context().keys.lists_need_permission](
                           const kv::Store& store, const Access& access) {
    const absl::Status may =
        needs_list ? access.Check(acl::Resource::kKey, acl::Level::kList, key) : absl::OkStatus();
    if (!may.ok()) return ErrorResponse(may);
    return ReadList(store, access, list, json);
  };
  AnswerKeyRead(api, exchange,
                {.kind = KeyReading::Kind::kPrefix, .name = key, .respond = respond, .list = list});
}

absl::Status CheckAtMostOne(const Request& request, std::initializer_list<std::string_view> names) {
  if (std::ranges::count_if(names, [&](auto name) { return request.HasParameter(name); }) <= 1) {
    return absl::OkStatus();
  }
  std::vector<std::string> pairs;
  for (const auto& [name, value] : request.query) {
    if (name != "token") pairs.push_back(EncodePathPart(name) + "=" + EncodePathPart(value));
  }
  std::ranges::sort(pairs);
  return absl::InvalidArgumentError("Conflicting flags: " + absl::StrJoin(pairs, "&") + "\n");
}

absl::StatusOr<uint64_t> ReadNumber(const Request& request, std::string_view name) {
  const std::string_view text = request.Parameter(name).value_or("0");
  uint64_t number = 0;
  if (ParseInteger(text, number)) return number;
  return absl::InvalidArgumentError(absl::StrFormat(
      "%s is %s; expected an integer from 0 to 2^64-1", name, kv::Quote(ToUtf8(text))));
}

// Proxies and client libraries clean such paths, and would then read or delete another key.
absl::Status CheckNewKey(const std::string& key, bool checks_names) {
  if (!IsUtf8(key)) return absl::InvalidArgumentError("the key is invalid; expected UTF-8");
  const std::vector<absl::string_view> parts = absl::StrSplit(key, '/');
  const bool is_unclean = key.starts_with('/') || key.find("//") != std::string::npos ||
                          std::ranges::count(parts, ".") + std::ranges::count(parts, "..") > 0;
  if (!checks_names || !(is_unclean || key.starts_with(' ') || key.ends_with(' '))) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(absl::StrFormat(
      "invalid key name %s; expected no leading or doubled slash, no \".\" or \"..\" between "
      "slashes, and no space at either end (see disable_kv_key_validation)",
      kv::Quote(key)));
}

absl::StatusOr<Operation> ReadPut(const Request& request, const std::string& key,
                                  bool checks_names) {
  if (key.empty()) return MissingKey();
  RETURN_IF_ERROR(CheckAtMostOne(request, {"cas", "acquire", "release"}));
  RETURN_IF_ERROR(CheckNewKey(key, checks_names));
  Operation operation;
  operation.set_verb(request.HasParameter("cas") ? Operation::VERB_CAS : Operation::VERB_SET);
  for (const auto& [name, verb] :
       {std::pair("acquire", Operation::VERB_LOCK), std::pair("release", Operation::VERB_UNLOCK)}) {
    const std::optional<std::string_view> session = request.Parameter(name);
    if (!session) continue;
    if (verb == Operation::VERB_LOCK && !session->empty())
      RETURN_IF_ERROR(CheckSessionId(*session));
    operation.set_verb(verb);
    operation.set_session(absl::AsciiStrToLower(ToUtf8(*session)));
  }
  ASSIGN_OR_RETURN(const uint64_t flags, ReadNumber(request, "flags"));
  operation.set_flags(flags);
  operation.set_value(request.body);
  return operation;
}

absl::StatusOr<Operation> ReadDelete(const Request& request, const std::string& key) {
  ASSIGN_OR_RETURN(const bool recurses, ReadFlagParameter(request, "recurse"));
  Operation operation;
  if (recurses) {
    RETURN_IF_ERROR(CheckAtMostOne(request, {"recurse", "cas"}));
    operation.set_verb(Operation::VERB_DELETE_TREE);
    return operation;
  }
  if (key.empty()) return MissingKey();
  operation.set_verb(request.HasParameter("cas") ? Operation::VERB_DELETE_CAS
                                                 : Operation::VERB_DELETE);
  return operation;
}

absl::StatusOr<kv::v1::Request> ReadWrite(const Api& api, const Exchange& exchange,
                                          const std::string& key) {
  const Request& request = exchange.request();
  ASSIGN_OR_RETURN(Operation operation, request.method == Method::kPut
                                            ? ReadPut(request, key, api.context().keys.checks_names)
                                            : ReadDelete(request, key));
  ASSIGN_OR_RETURN(const uint64_t index, ReadNumber(request, "cas"));
  operation.set_index(index);
  operation.set_key(key);
  RETURN_IF_ERROR(CheckKeyPermission(*exchange.access(), operation));
  kv::v1::Request write;
  *write.mutable_transaction()->add_operations() = std::move(operation);
  return write;
}

void WriteKeys(Api& api, const std::shared_ptr<Exchange>& exchange, const std::string& key) {
  absl::StatusOr<kv::v1::Request> write = ReadWrite(api, *exchange, key);
  if (!write.ok()) return exchange->Respond(ErrorResponse(write.status()));
  SubmitKeyRequest(api, exchange, *std::move(write),
                   [&api, exchange](const kv::v1::Result& result) {
                     if (result.errors().empty() || result.errors(0).is_conflict()) {
                       return BoolResponse(api, exchange->request(), result.errors().empty());
                     }
                     return TextResponse(500, result.errors(0).what());
                   });
}

void RaiseKeyIndex(Api& api, const std::shared_ptr<Exchange>& exchange, const std::string&) {
  constexpr uint64_t kIndexMax = uint64_t{1} << 52;  // JavaScript counts exactly up to twice this.
  const absl::Status may = exchange->access()->Check(acl::Resource::kOperator, acl::Level::kWrite);
  if (!may.ok()) return exchange->Respond(ErrorResponse(may));
  const std::string_view text = exchange->request().Parameter("minimum").value_or("");
  uint64_t minimum = 0;
  if (!ParseInteger(text, minimum) || minimum > kIndexMax) {
    return exchange->Respond(
        TextResponse(400, absl::StrFormat("minimum is %s; expected an integer from 0 to 2^52",
                                          kv::Quote(ToUtf8(text)))));
  }
  kv::v1::Request raise;
  raise.set_raise_index(minimum);
  SubmitKeyRequest(api, exchange, std::move(raise), [&api, exchange](const kv::v1::Result&) {
    return BoolResponse(api, exchange->request(), true);
  });
}

// It needs no permission, so that `pharos status` sees it with any token.
void GetImportFaults(Api& api, const std::shared_ptr<Exchange>& exchange, const std::string&) {
  const auto respond = [&api, empty = api.MakeJson(exchange->request())](const kv::Store& store,
                                                                         const Access&) {
    const Published<registry::Snapshot>::ReadGuard catalog(api.context().catalog.published());
    JsonWriter json = empty;
    json.BeginObject();
    for (const kv::ImportFault& fault : kv::FindImportFaults(store, *catalog)) {
      json.Field(fault.name, fault.text);
    }
    json.EndObject();
    return JsonResponse(json.Take());
  };
  AnswerKeyRead(api, exchange, {KeyReading::Kind::kPrefix, kv::kImportStopsFolder, respond});
}

}  // namespace

void AddKvRoutes(Api& api) {
  AddKeyRoute(api, Method::kGet, "/v1/operator/import", GetImportFaults);
  AddKeyRoute(api, Method::kPut, "/v1/operator/kv-index", RaiseKeyIndex);
  AddKeyRoute(api, Method::kGet, "/v1/kv/", GetKeys);
  AddKeyRoute(api, Method::kPut, "/v1/kv/", WriteKeys);
  AddKeyRoute(api, Method::kDelete, "/v1/kv/", WriteKeys);
}

}  // namespace pharos::http
