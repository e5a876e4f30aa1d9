#include "http/api/key_list.h"

#include <algorithm>
#include <utility>

#include "http/api/large_reads.h"
#include "http/json/key_shapes.h"

namespace pharos::http {
namespace {

std::string_view NameIn(const KeyList& list, std::string_view key) {
  const size_t cut = list.separator.empty() ? std::string_view::npos
                                            : key.find(list.separator, list.prefix.size());
  return cut == std::string_view::npos ? key : key.substr(0, cut + list.separator.size());
}

// Base64 adds a third to a value.
size_t EntryJsonBytes(const kv::Entry& entry) {
  return kExaminedRecordBytes + entry.bytes() * 4 / 3;
}

}  // namespace

KeyListSize MeasureKeyList(const KeyList& list, const kv::Store& store, const Access& access) {
  KeyListSize size;
  std::string_view last_name;
  for (const kv::EntryRef& entry : store.keys.In(store.keys.WithPrefix(list.prefix))) {
    if (!access.Sees(acl::Resource::kKey, entry->key())) continue;
    const std::string_view name = list.only_names ? NameIn(list, entry->key()) : entry->key();
    if (list.only_names && std::exchange(last_name, name) == name) continue;
    const size_t bytes = list.only_names ? name.size() + 3 : EntryJsonBytes(*entry);
    size.bytes += bytes;
    size.largest_entry_bytes = std::max(size.largest_entry_bytes, bytes);
  }
  return size;
}

bool KeyListWriter::Write(JsonWriter& json, size_t cost_max) {
  if (!std::exchange(has_begun_, true)) json.BeginArray();
  size_t cost = 0;
  for (const kv::EntryRef& entry : store_.keys.In(rest_)) {
    if (cost > cost_max) return false;
    ++rest_.begin;
    cost += kExaminedRecordBytes;
    if (!access_.Sees(acl::Resource::kKey, entry->key())) continue;
    has_entries_ = true;
    if (!list_.only_names) {
      cost += entry->bytes();
      WriteEntry(entry->fields(), json);
    } else if (const std::string_view name = NameIn(list_, entry->key());
               std::exchange(last_name_, name) != name) {
      cost += name.size();
      json.String(name);
    }
  }
  json.EndArray();
  return true;
}

}  // namespace pharos::http
