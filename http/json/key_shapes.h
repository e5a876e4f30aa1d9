// The JSON shapes of keys, sessions and the results of transactions, as Consul's clients read them.
#pragma once

#include "base/json/json_writer.h"
#include "kv/entry.h"
#include "proto/kv.pb.h"

namespace pharos::http {

void WriteEntry(const kv::Entry::Fields& entry, JsonWriter& json);
void WriteSession(const kv::v1::Session& session, JsonWriter& json);
// {"KV": ...}, {"Node": ...}, {"Service": ...} or {"Check": ...}
void WriteTransactionRecord(const kv::v1::Result::Record& record, JsonWriter& json);

}  // namespace pharos::http
