// What the reads of a transaction return, measured and written without a copy of the keys.
#pragma once

#include <cstddef>

#include "base/json/json_writer.h"
#include "http/server/access.h"
#include "kv/store.h"
#include "proto/kv.pb.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::http {

// Whether the request may see a record of a result.
bool SeesRecord(const Access& access, const kv::v1::Result::Record& record);

// As http/api/large_reads.h estimates it, without a look at each key.
size_t CostOfReads(const kv::Store& store, const kv::v1::Transaction& transaction);
// About the size of the JSON of the keys that the reads return to this request. It stops
// counting at more than one client can have of the memory budget.
size_t MeasureKeyReads(const kv::Store& store, const Access& access,
                       const kv::v1::Transaction& transaction);
// The same for the whole result of a transaction that writes. `access` notes what is left out.
size_t MeasureWriteResult(const kv::Store& store, const registry::Snapshot& catalog,
                          const Access& access, const kv::v1::Transaction& transaction);

// The errors of a transaction that only reads, without its records.
kv::v1::Result FindReadErrors(const kv::Store& store, const registry::Snapshot& catalog,
                              const kv::v1::Transaction& transaction);
// The records of one without errors, as elements of an array.
void WriteReadRecords(const kv::Store& store, const registry::Snapshot& catalog,
                      const Access& access, const kv::v1::Transaction& transaction,
                      JsonWriter& json);

}  // namespace pharos::http
