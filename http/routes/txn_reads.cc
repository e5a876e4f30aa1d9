#include "http/routes/txn_reads.h"

#include "http/api/key_list.h"
#include "http/api/large_reads.h"
#include "http/json/key_shapes.h"
#include "kv/operations.h"

namespace pharos::http {
namespace {

bool IsTreeRead(const kv::v1::Operation& operation) {
  return operation.target() == kv::v1::Operation::TARGET_KEY &&
         operation.verb() == kv::v1::Operation::VERB_GET_TREE;
}

bool IsGet(const kv::v1::Operation& operation) {
  return operation.verb() == kv::v1::Operation::VERB_GET ||
         operation.verb() == kv::v1::Operation::VERB_GET_OR_EMPTY;
}

// Whether `read` may return what an earlier operation of its transaction has written.
bool MayReturn(const kv::v1::Operation& read, const kv::v1::Operation& earlier) {
  if (!(IsGet(read) || IsTreeRead(read)) || kv::IsRead(earlier) ||
      read.target() != earlier.target()) {
    return false;
  }
  if (IsTreeRead(read)) return earlier.key().starts_with(read.key());
  return read.target() == kv::v1::Operation::TARGET_KEY
             ? read.key() == earlier.key()
             : read.record().node().name() == earlier.record().node().name();
}

// Of an operation that is no tree read.
size_t BytesOfKeyRead(const kv::Store& store, const kv::v1::Operation& operation) {
  const bool returns_value =
      operation.target() == kv::v1::Operation::TARGET_KEY && IsGet(operation);
  const kv::Entry* const entry = returns_value ? store.keys.Find(operation.key()) : nullptr;
  return entry == nullptr ? 0 : entry->bytes() * 4 / 3;
}

// Whether it may see anything of an operation's record, as far as the operation tells.
bool MaySeeTarget(const Access& access, const registry::Snapshot& catalog,
                  const kv::v1::Operation& operation) {
  if (operation.target() == kv::v1::Operation::TARGET_KEY) {
    return operation.verb() == kv::v1::Operation::VERB_CHECK_NOT_EXISTS ||
           access.Sees(acl::Resource::kKey, operation.key());
  }
  const registry::Service* const service = kv::ServiceOf(catalog, operation);
  return service == nullptr || access.SeesService(service->name.str());
}

}  // namespace

bool SeesRecord(const Access& access, const kv::v1::Result::Record& record) {
  const catalog::v1::ImageNode& node = record.node();
  if (record.target() == kv::v1::Operation::TARGET_KEY) {
    return access.Sees(acl::Resource::kKey, record.entry().key());
  }
  return node.services().empty() ? access.SeesNode(node.node().name())
                                 : access.SeesService(node.services(0).service().name());
}

size_t CostOfReads(const kv::Store& store, const kv::v1::Transaction& transaction) {
  size_t cost = 0;
  for (const kv::v1::Operation& operation : transaction.operations()) {
    if (!IsTreeRead(operation)) {
      cost += BytesOfKeyRead(store, operation);
      continue;
    }
    const kv::EntryList::Span span = store.keys.WithPrefix(operation.key());
    cost += span.size() * kExaminedRecordBytes;
    if (cost >= kLargeReadBytes) continue;
    for (const kv::EntryRef& entry : store.keys.In(span)) cost += entry->bytes();
  }
  return cost;
}

size_t MeasureKeyReads(const kv::Store& store, const Access& access,
                       const kv::v1::Transaction& transaction) {
  const size_t bytes_max = MemoryBudget::Shared().LargestShare();
  size_t bytes = 0;
  for (const kv::v1::Operation& operation : transaction.operations()) {
    if (bytes > bytes_max) break;
    if (IsTreeRead(operation)) {
      bytes += MeasureKeyList({.prefix = operation.key()}, store, access).bytes;
    } else if (access.May(acl::Resource::kKey, acl::Level::kRead, operation.key())) {
      bytes += BytesOfKeyRead(store, operation);
    }
  }
  return bytes;
}

size_t MeasureCopiedRecords(const kv::Store& store, const registry::Snapshot& catalog,
                            const kv::v1::Transaction& transaction) {
  size_t bytes = MeasureKeyReads(store, Access(*acl::Authorizer::Everything()), transaction);
  const auto& operations = transaction.operations();
  for (int i = 0; i < operations.size(); ++i) {
    if (operations[i].target() != kv::v1::Operation::TARGET_KEY) {
      kv::v1::Result one;
      kv::ReadCatalogRecord(catalog, operations[i], &one);
      bytes += one.ByteSizeLong();
    }
    for (int earlier = 0; earlier < i; ++earlier) {
      if (MayReturn(operations[i], operations[earlier]))
        bytes += operations[earlier].ByteSizeLong();
    }
  }
  return bytes;
}

kv::v1::Result FindReadErrors(const kv::Store& store, const registry::Snapshot& catalog,
                              const kv::v1::Transaction& transaction) {
  kv::v1::Result result;
  for (int i = 0; i < transaction.operations_size(); ++i) {
    const kv::Outcome failed = kv::Read(store, catalog, transaction.operations(i), nullptr);
    if (failed) kv::AddError(i, *failed, result);
  }
  return result;
}

void WriteReadRecords(const kv::Store& store, const registry::Snapshot& catalog,
                      const Access& access, const kv::v1::Transaction& transaction,
                      JsonWriter& json) {
  for (const kv::v1::Operation& operation : transaction.operations()) {
    if (IsTreeRead(operation)) {
      for (const kv::EntryRef& entry : store.keys.In(store.keys.WithPrefix(operation.key()))) {
        if (!access.Sees(acl::Resource::kKey, entry->key())) continue;
        json.BeginObject();
        json.Key("KV");
        WriteEntry(entry->fields(), json);
        json.EndObject();
      }
    } else if (MaySeeTarget(access, catalog, operation)) {
      kv::v1::Result one;
      kv::Read(store, catalog, operation, &one);
      for (const kv::v1::Result::Record& record : one.records()) {
        if (SeesRecord(access, record)) WriteTransactionRecord(record, json);
      }
    }
  }
}

}  // namespace pharos::http
