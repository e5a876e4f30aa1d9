#include "cli/sync/catalog_writer.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "base/text/url.h"
#include "base/text/utf8.h"
#include "cli/client/key_client.h"
#include "cli/sync/json_fields.h"

namespace pharos::agent::k8s {
namespace {

constexpr size_t kBatchOperationsMax = 127;  // And the fence.

absl::StatusOr<ApiReply> ReadOfNode(const ApiClient& client, const char* route,
                                    const std::string& node, const char* filter = nullptr) {
  QueryPairs query = {{"consistent", ""}};
  if (filter != nullptr) query.emplace_back("filter", filter);
  return client.Get(route + EncodePathPart(node), query);
}

absl::Status TransactionStatus(const ApiReply& reply) {
  if (reply.status == 200) return absl::OkStatus();
  std::string message = absl::StrFormat("status %d: %s", reply.status, ToUtf8(reply.body, 300));
  if (reply.status == 403) return absl::PermissionDeniedError(message);
  if (!IsOneOf(reply.status, {400, 409, 413})) return absl::UnavailableError(message);
  try {
    const Json body = Json::parse(reply.body);
    const Json& first = body.at("Errors").at(0);
    message = Text(first, "What");
    if (Number(first, "OpIndex") == 0) return absl::AbortedError(message);
  } catch (const Json::exception&) {
    return absl::InvalidArgumentError(message);  // Only a 409 has JSON.
  }
  return absl::InvalidArgumentError(message);
}

}  // namespace

absl::StatusOr<Json> ReadSyncNode(const ApiClient& client, const std::string& node) {
  ASSIGN_OR_RETURN(const ApiReply checks,
                   ReadOfNode(client, "health/node/", node, "CheckID == \"serfHealth\""));
  ASSIGN_OR_RETURN(const ApiReply services,
                   ReadOfNode(client, "catalog/node-services/", node, "ID == \"\""));
  try {
    if (Json::parse(checks.body).empty()) {
      Json record = Json::parse(services.body).at("Node");
      ReadOwner(Field(record, "Meta"));  // So that callers need not expect an exception.
      return record;
    }
  } catch (const Json::exception& error) {
    return absl::DataLossError(absl::StrCat("malformed response from the agent: ", error.what()));
  }
  return absl::AlreadyExistsError(absl::StrFormat(
      "-consul-node-name is \"%s\", the node of an agent; expected a node without one", node));
}

absl::Status WriteSyncNode(const ApiClient& client, const std::string& node, const Json& before,
                           const Owner& owner) {
  Json after = before.is_null() ? Json{{"Node", node}, {"Address", "127.0.0.1"}} : before;
  after["Meta"][kSourceKey] = kSourceValue;
  WriteOwner(owner, after["Meta"]);
  if (after == before) return absl::OkStatus();
  Json operations;
  operations[0]["Node"] = {{"Verb", "cas"}, {"Node", std::move(after)}};
  ASSIGN_OR_RETURN(const ApiReply reply, client.Ask("PUT", "txn", {}, operations.dump()));
  absl::Status status = TransactionStatus(reply);
  if (status.ok()) return status;
  return {status.code(),
          absl::StrFormat("registering the node \"%s\": %s", node, status.message())};
}

absl::StatusOr<NodeContents> ReadNodeContents(const ApiClient& client, const std::string& node) {
  ASSIGN_OR_RETURN(const ApiReply services, ReadOfNode(client, "catalog/node-services/", node));
  ASSIGN_OR_RETURN(const ApiReply checks, ReadOfNode(client, "health/node/", node));
  ASSIGN_OR_RETURN(NodeContents contents, ParseNodeContents(services.body, checks.body));
  if (services.is_filtered()) contents.has_foreign = true;
  return contents;
}

void CatalogWriter::Messages::Set(const std::string& key, const std::string& message) {
  if (message.empty() || !current.emplace(key, message).second) return;
  if (const auto old = previous.find(key); old != previous.end() && old->second == message) return;
  PHAROS_LOG(kWarn, "sync", "%s: service=%s reason=%s", heading, key, message);
}

void CatalogWriter::Messages::Reset(const std::string& key) {
  previous.erase(key);
  previous.insert(current.extract(key));
}

absl::Status CatalogWriter::Read() {
  ASSIGN_OR_RETURN(NodeContents contents, ReadNodeContents(client_, node_));
  if (is_known_ && contents.services != contents_.services) {
    ++counters_.repairs;
    PHAROS_LOG(kWarn, "sync", "Another writer has changed the instances, repairing: node=%s",
               node_);
  }
  contents_ = std::move(contents);
  instance_count_ = 0;
  for (const auto& [key, records] : contents_.services) instance_count_ += records.size();
  return absl::OkStatus();
}

absl::Status CatalogWriter::Reconcile(std::set<std::string> keys, const Source& source) {
  RETURN_IF_ERROR(Read());
  for (const auto& [key, records] : contents_.services) keys.insert(key);
  for (const auto& [key, message] : failures_.current) keys.insert(key);
  for (const auto& [key, message] : warnings_.current) keys.insert(key);
  return Update(keys, source);
}

absl::Status CatalogWriter::Update(const std::set<std::string>& keys, const Source& source) {
  is_known_ = false;
  std::vector<std::pair<std::string, Change>> removals;
  const Records none;
  for (const std::string& key : keys) {
    failures_.Reset(key);
    warnings_.Reset(key);
    excluded_.erase(key);
    const absl::StatusOr<Registration> wanted = source(key);
    if (!wanted.ok()) {
      failures_.Set(key, std::string(wanted.status().message()));
      continue;
    }
    warnings_.Set(key, wanted->warning);
    failures_.Set(key, wanted->refusal);
    if (!wanted->refusal.empty()) excluded_.insert(key);
    const auto found = contents_.services.find(key);
    for (Change& change :
         Difference(*wanted, found == contents_.services.end() ? none : found->second)) {
      if (!change.after) {
        removals.emplace_back(key, std::move(change));
      } else if (!failures().contains(key)) {
        RETURN_IF_ERROR(Add(key, std::move(change), *wanted));
      }
    }
  }
  // An instance of consul-k8s may belong to any Service, so it stays until all are registered.
  if (keys.contains("")) RETURN_IF_ERROR(Flush());
  const bool is_complete = failures().size() == excluded_.size();
  for (auto& [key, change] : removals) {
    if (!key.empty() || is_complete) RETURN_IF_ERROR(Add(key, std::move(change), {}));
  }
  RETURN_IF_ERROR(Flush());
  failures_.previous.clear();
  warnings_.previous.clear();
  is_known_ = true;
  return absl::OkStatus();
}

absl::Status CatalogWriter::Add(const std::string& key, Change change, const Registration& wanted) {
  const std::vector<std::string> operations = OperationsFor(change, wanted, node_);
  std::string text;
  for (const std::string& operation : operations) absl::StrAppend(&text, ",", operation);
  if (batch_operations_ + operations.size() > kBatchOperationsMax ||
      batch_bytes_ + text.size() > kBatchBytesMax) {
    RETURN_IF_ERROR(Flush());
  }
  batch_operations_ += operations.size();
  batch_bytes_ += text.size();
  batch_.push_back({key, std::move(change), std::move(text)});
  return absl::OkStatus();
}

absl::Status CatalogWriter::Flush() {
  std::vector<Write> writes = std::exchange(batch_, {});
  batch_operations_ = batch_bytes_ = 0;
  absl::Status status = writes.empty() ? absl::OkStatus() : Commit(writes);
  if (!absl::IsInvalidArgument(status)) return status;
  // Tries each Service alone, and its deregistrations apart.
  std::map<std::pair<bool, std::string>, std::vector<Write>> groups;
  for (Write& write : writes) {
    std::vector<Write>& group = groups[{!write.change.after, write.key}];
    group.push_back(std::move(write));
  }
  for (const auto& [name, group] : groups) {
    if (groups.size() > 1) status = Commit(group);
    if (status.ok()) continue;
    if (!absl::IsInvalidArgument(status)) return status;
    failures_.Set(name.second, std::string(status.message()));
  }
  return absl::OkStatus();
}

absl::Status CatalogWriter::Commit(const std::vector<Write>& writes) {
  std::string body = "[" + fence_;
  for (const Write& write : writes) body += write.operations;
  body += ']';
  ASSIGN_OR_RETURN(const ApiReply reply, client_.Ask("PUT", "txn", {}, body));
  RETURN_IF_ERROR(TransactionStatus(reply));
  ++counters_.transactions;
  counters_.changes += writes.size();
  for (const Write& write : writes) {
    Records& records = contents_.services[write.key];
    instance_count_ -= records.erase(write.change.id);
    if (write.change.after) {
      records[write.change.id] = *write.change.after;
      ++instance_count_;
    }
    if (records.empty()) contents_.services.erase(write.key);
  }
  PHAROS_LOG(kDebug, "sync", "Wrote a transaction: instances=%d", writes.size());
  return absl::OkStatus();
}

}  // namespace pharos::agent::k8s
