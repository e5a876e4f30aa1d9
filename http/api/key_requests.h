// What the routes for keys, sessions and transactions have in common. Only on servers.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "http/api/api.h"
#include "http/api/key_watchers.h"
#include "proto/kv.pb.h"

namespace pharos::http {

// Adds a route whose handler may use CatalogAccess::keys(). Client agents forward such requests.
using KeyHandler = void (*)(Api&, const std::shared_ptr<Exchange>&, const std::string& argument);
void AddKeyRoute(Api& api, Method method, const std::string& path, KeyHandler handler);

// Calls `then` once the store is as new as the request asks, or else answers with the error. Never
// before this server has caught up with a leader, even for a stale read.
void WhenKeysReadable(Api& api, const std::shared_ptr<Exchange>& exchange,
                      std::function<void(const ReadOptions&)> then);
void AnswerKeyRead(Api& api, const std::shared_ptr<Exchange>& exchange, KeyReading reading);

// While a result is on its way, it exists as records, as a message between servers, and as JSON.
inline constexpr size_t kResultCopies = 3;

// Submits the request, and answers with what `respond` makes of its result, or with the error. The
// exchange's response share should have room for the records of a large result.
void SubmitKeyRequest(Api& api, const std::shared_ptr<Exchange>& exchange, kv::v1::Request request,
                      std::function<Response(const kv::v1::Result&)> respond);

// Whether the token may run an operation on keys. Operations that return values are always
// allowed; their results are filtered.
absl::Status CheckKeyPermission(const Access& access, const kv::v1::Operation& operation);

Response BoolResponse(const Api& api, const Request& request, bool value);

}  // namespace pharos::http
