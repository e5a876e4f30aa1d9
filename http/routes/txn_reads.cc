#include "http/routes/txn_reads.h"

#include "http/api/key_list.h"
#include "http/api/key_requests.h"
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

// Borrows `access`.
kv::Records RecordsFor(const Access& access) {
  return kv::Records([&access](acl::Resource resource, std::string_view name) {
    return access.Sees(resource, name);
  });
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
    } else if (operation.target() == kv::v1::Operation::TARGET_KEY && IsGet(operation) &&
               access.Sees(acl::Resource::kKey, operation.key())) {
      bytes += BytesOfKeyRead(store, operation);
    }
  }
  return bytes;
}

size_t MeasureWriteResult(const kv::Store& store, const registry::Snapshot& catalog,
                          const Access& access, const kv::v1::Transaction& transaction) {
  // The leader's Raft thread looks at each key of a tree, so hidden ones cannot be free.
  constexpr size_t kExaminedKeyBytes = 8;
  const auto& operations = transaction.operations();
  size_t bytes = 0;
  for (const kv::v1::Operation& operation : operations) {
    if (IsTreeRead(operation))
      bytes += kExaminedKeyBytes * store.keys.WithPrefix(operation.key()).size();
  }
  if (bytes > kSmallMessageBytes && kResultCopies * bytes > MemoryBudget::Shared().LargestShare())
    return bytes;
  bytes += MeasureKeyReads(store, access, transaction);
  for (int i = 0; i < operations.size(); ++i) {
    bytes += operations[i].key().size() + operations[i].record().ByteSizeLong();
    if (operations[i].target() != kv::v1::Operation::TARGET_KEY) {
      kv::Records one = RecordsFor(access);
      kv::ReadCatalogRecord(catalog, operations[i], &one);
      bytes += one.bytes();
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
    } else {
      kv::Records one = RecordsFor(access);
      kv::Read(store, catalog, operation, &one);
      for (const kv::v1::Result::Record& record : one.Take()) WriteTransactionRecord(record, json);
    }
  }
}

}  // namespace pharos::http
