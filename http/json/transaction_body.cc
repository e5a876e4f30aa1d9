#include "http/json/transaction_body.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "base/json/json_body.h"
#include "base/status_macros.h"
#include "http/json/catalog_write.h"
#include "http/json/mesh_body.h"
#include "http/json/session_body.h"
#include "kv/operations.h"

namespace pharos::http {
namespace {

using kv::v1::Operation;

constexpr std::pair<std::string_view, Operation::Verb> kVerbs[] = {
    {"set", Operation::VERB_SET},
    {"cas", Operation::VERB_CAS},
    {"delete", Operation::VERB_DELETE},
    {"delete-cas", Operation::VERB_DELETE_CAS},
    {"get", Operation::VERB_GET},
    {"lock", Operation::VERB_LOCK},
    {"unlock", Operation::VERB_UNLOCK},
    {"delete-tree", Operation::VERB_DELETE_TREE},
    {"get-or-empty", Operation::VERB_GET_OR_EMPTY},
    {"get-tree", Operation::VERB_GET_TREE},
    {"check-index", Operation::VERB_CHECK_INDEX},
    {"check-session", Operation::VERB_CHECK_SESSION},
    {"check-not-exists", Operation::VERB_CHECK_NOT_EXISTS},
};

struct ReadOperation {
  Operation operation;
  std::string verb;
  std::string problem, failure;  // For TransactionBody::refused and TransactionBody::failures.
};

ObjectReader::ReadValue Unsigned(std::string_view name, uint64_t& target) {
  return [name, &target](const nlohmann::json& value) {
    if (!value.is_number_unsigned()) {
      return absl::InvalidArgumentError(absl::StrFormat(
          "%s has the type %s; expected an integer from 0 to 2^64-1", name, value.type_name()));
    }
    target = value.get<uint64_t>();
    return absl::OkStatus();
  };
}

// Reads the ModifyIndex of a node, service or check, and the name of its node if it has one.
absl::Status ReadRecordHead(const nlohmann::json& value, Operation& operation) {
  uint64_t index = 0;
  absl::Status read =
      ObjectReader(value, "TxnOp")
          .With("ModifyIndex", Unsigned("ModifyIndex", index))
          .String("Node", *operation.mutable_record()->mutable_node()->mutable_name())
          .IgnoreOthers()
          .Finish();
  operation.set_index(index);
  return read;
}

absl::Status ReadKeyOperation(const nlohmann::json& value, ReadOperation& read) {
  Operation& operation = read.operation;
  std::string encoded;
  uint64_t flags = 0, index = 0;
  RETURN_IF_ERROR(ObjectReader(value, "KVTxnOp")
                      .String("Verb", read.verb)
                      .String("Key", *operation.mutable_key())
                      .String("Value", encoded)
                      .With("Flags", Unsigned("Flags", flags))
                      .With("Index", Unsigned("Index", index))
                      .String("Session", *operation.mutable_session())
                      .Ignore("Namespace")
                      .Ignore("Partition")
                      .Finish());
  operation.set_flags(flags);
  operation.set_index(index);
  absl::AsciiStrToLower(operation.mutable_session());
  std::erase_if(encoded, [](char c) { return c == '\n' || c == '\r'; });
  if (encoded.size() % 4 != 0 || !absl::Base64Unescape(encoded, operation.mutable_value())) {
    return absl::InvalidArgumentError(
        absl::StrFormat("the Value of key %s is invalid; expected standard base64 with padding",
                        kv::Quote(operation.key())));
  }
  if (operation.key().empty() && read.verb != "delete-tree") read.problem = "Must provide key";
  if (read.verb == "lock" && !operation.session().empty()) {
    read.failure = std::string(CheckSessionId(operation.session()).message());
  }
  return absl::OkStatus();
}

absl::Status ReadNodeRecord(const nlohmann::json& value, Operation& operation) {
  RETURN_IF_ERROR(ReadRecordHead(value, operation));
  catalog::v1::Node& node = *operation.mutable_record()->mutable_node();
  TextPairs tagged_addresses, meta;
  ObjectReader reader(value, "Node");
  reader.String("ID", *node.mutable_id())
      .String("Address", *node.mutable_address())
      .Pairs("TaggedAddresses", tagged_addresses)
      .Pairs("Meta", meta)
      .With("Locality", [&node](const nlohmann::json& locality) {
        return ReadLocality(locality, *node.mutable_locality()->mutable_region(),
                            *node.mutable_locality()->mutable_zone());
      });
  for (const char* other :
       {"Node", "Datacenter", "Partition", "PeerName", "CreateIndex", "ModifyIndex"}) {
    reader.Ignore(other);
  }
  for (const auto& [key, text] : tagged_addresses) (*node.mutable_tagged_addresses())[key] = text;
  for (const auto& [key, text] : meta) (*node.mutable_meta())[key] = text;
  return reader.Finish();
}

absl::Status ReadCatalogOperation(const nlohmann::json& value, std::string_view target,
                                  ReadOperation& read) {
  Operation& operation = read.operation;
  catalog::v1::Register& record = *operation.mutable_record();
  if (target == "Service") record.add_services();
  if (target == "Check") record.add_checks();
  const auto read_record = [&](const nlohmann::json& given) {
    if (target == "Node") return ReadNodeRecord(given, operation);
    RETURN_IF_ERROR(ReadRecordHead(given, operation));
    if (target == "Check") return ReadCheck(given, record.node().name(), *record.mutable_checks(0));
    catalog::v1::Service& service = *record.mutable_services(0);
    absl::Status status = ReadServiceBody(given, service);
    if (service.id().empty()) service.set_id(service.name());
    if (!absl::IsInternal(status)) return status;
    if (read.verb != "get") read.problem = std::string(status.message());
    return absl::OkStatus();
  };
  ObjectReader reader(value, absl::StrCat(std::string(target), "TxnOp"));
  reader.String("Verb", read.verb);
  if (target == "Service") reader.String("Node", *record.mutable_node()->mutable_name());
  RETURN_IF_ERROR(reader.With(target, read_record).Finish());
  if (target == "Node" && record.node().name().empty()) read.problem = "Must provide node";
  return absl::OkStatus();
}

absl::Status AddOperation(const nlohmann::json& value, TransactionBody& body) {
  constexpr std::string_view kTargets[] = {"KV", "Node", "Service", "Check"};  // As in the enum.
  std::string_view target;
  ReadOperation read;
  ObjectReader reader(value, "TxnOp");
  for (const std::string_view& name : kTargets) {
    reader.With(name, [&](const nlohmann::json& given) {
      if (!target.empty()) return absl::OkStatus();  // The first counts.
      target = name;
      read.operation.set_target(static_cast<Operation::Target>(&name - kTargets));
      return name == "KV" ? ReadKeyOperation(given, read) : ReadCatalogOperation(given, name, read);
    });
  }
  RETURN_IF_ERROR(reader.Finish());
  if (target.empty()) return absl::OkStatus();
  const auto* const verb =
      std::ranges::find(kVerbs, read.verb, &std::pair<std::string_view, Operation::Verb>::first);
  if (verb != std::end(kVerbs) && (target == "KV" || verb->second <= Operation::VERB_GET)) {
    read.operation.set_verb(verb->second);
    body.only_reads = body.only_reads && kv::IsRead(read.operation);
  } else {
    read.failure = absl::StrFormat("unknown %s verb %s", target, kv::Quote(read.verb));
  }
  const int position = body.transaction.operations_size();
  if (!read.problem.empty()) {
    kv::AddError(position, {read.problem}, body.refused);
  } else if (!read.failure.empty()) {
    body.failures[static_cast<uint32_t>(position)] = std::move(read.failure);
    read.operation.Clear();
    read.operation.set_verb(Operation::VERB_GET);  // No key is empty.
  }
  *body.transaction.add_operations() = std::move(read.operation);
  return absl::OkStatus();
}

absl::StatusOr<TransactionBody> ReadTransaction(std::string_view text) {
  ASSIGN_OR_RETURN(const nlohmann::json value, ParseJsonBody(text));
  if (!value.is_array() && !value.is_null()) {
    return absl::InvalidArgumentError(
        absl::StrFormat("it has the type %s; expected a list of operations", value.type_name()));
  }
  if (value.size() > kOperationsMax) {
    return absl::OutOfRangeError(absl::StrFormat(
        "Transaction contains too many operations (%d > %d)", value.size(), kOperationsMax));
  }
  TransactionBody body;
  body.transaction.set_returns_records(true);
  for (const nlohmann::json& operation : value) {
    if (!operation.is_null()) RETURN_IF_ERROR(AddOperation(operation, body));
  }
  return body;
}

}  // namespace

absl::StatusOr<TransactionBody> ParseTransactionBody(std::string_view body) {
  absl::StatusOr<TransactionBody> read = ReadTransaction(body);
  if (read.ok() || absl::IsOutOfRange(read.status())) return read;
  return absl::InvalidArgumentError(
      absl::StrCat("Failed to parse body: ",
                   absl::StripPrefix(read.status().message(), "Request decode failed: ")));
}

}  // namespace pharos::http
