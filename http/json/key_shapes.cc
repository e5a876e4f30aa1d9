#include "http/json/key_shapes.h"

#include <string>
#include <vector>

#include "http/json/shapes.h"
#include "registry/make_records.h"

namespace pharos::http {
namespace {

template <typename Record, typename Message>
std::unique_ptr<Record> WithIndexes(std::unique_ptr<Record> record, const Message& message) {
  record->create_index = message.create_index();
  record->modify_index = message.modify_index();
  return record;
}

}  // namespace

void WriteEntry(const kv::Entry::Fields& entry, JsonWriter& json) {
  json.BeginObject();
  json.UintField("LockIndex", entry.lock_index);
  json.Field("Key", entry.key);
  json.UintField("Flags", entry.flags);
  json.Key("Value");
  if (entry.value.empty()) {
    json.Null();
  } else {
    json.Base64(entry.value);
  }
  if (!entry.session.empty()) json.Field("Session", entry.session);
  json.UintField("CreateIndex", entry.create_index);
  json.UintField("ModifyIndex", entry.modify_index);
  json.EndObject();
}

void WriteSession(const kv::v1::Session& session, JsonWriter& json) {
  json.BeginObject();
  json.Field("ID", session.id());
  json.Field("Name", session.name());
  json.Field("Node", session.node());
  json.IntField("LockDelay", session.lock_delay_ns());
  json.Field("Behavior", session.deletes_keys() ? "delete" : "release");
  json.Field("TTL", session.ttl());
  json.StringsField("NodeChecks", session.node_checks());
  json.Key("ServiceChecks");
  if (session.service_checks().empty()) {
    json.Null();
  } else {
    json.BeginArray();
    for (const std::string& id : session.service_checks()) {
      json.BeginObject();
      json.Field("ID", id);
      json.Field("Namespace", "");
      json.EndObject();
    }
    json.EndArray();
  }
  if (!session.checks().empty()) {
    json.StringsField("Checks", session.checks());
  }
  json.UintField("CreateIndex", session.create_index());
  json.UintField("ModifyIndex", session.create_index());
  json.EndObject();
}

void WriteTransactionRecord(const kv::v1::Result::Record& record, JsonWriter& json) {
  const catalog::v1::ImageNode& node = record.node();
  std::unique_ptr<registry::Service> service;
  for (const auto& each : node.services()) {
    service = WithIndexes(registry::MakeService(each.service()), each);
  }
  json.BeginObject();
  if (record.target() == kv::v1::Operation::TARGET_KEY) {
    json.Key("KV");
    WriteEntry(kv::FieldsOf(record.entry()), json);
  } else if (!node.checks().empty()) {
    const auto check =
        WithIndexes(registry::MakeHealthCheck(node.checks(0).check()), node.checks(0));
    if (service != nullptr) check->service_name = service->name;
    json.Key("Check");
    WriteCheck(*check, node.node().name(),
               service == nullptr ? std::vector<std::string>() : service->tags.get(), json,
               NoTags::kNull);
  } else if (service != nullptr) {
    json.Key("Service");
    WriteService(*service, json, NoTags::kNull);
  } else {
    json.Key("Node");
    WriteNode(*WithIndexes(registry::MakeNode(node.node(), ""), node), json);
  }
  json.EndObject();
}

}  // namespace pharos::http
