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

// Calls visit(entry, name) for those of the first `count` keys of `rest` that may be seen, until it
// returns false. It skips the rest of a folder that it has listed.
template <typename Visit>
void WalkKeys(const KeyList& list, const kv::Store& store, const Access& access, Positions& rest,
              size_t count, Visit visit) {
  // Seeking costs about as much as reading this many keys.
  constexpr size_t kKeysBeforeSeek = 16;
  const auto key_at = [&store](size_t position) { return store.keys[position].key(); };
  std::string_view last_name;
  size_t repeats = 0;
  const Positions first{rest.begin, rest.begin + std::min(count, rest.size())};
  for (const Positions& run : access.SeenIn(acl::Resource::kKey, first, key_at)) {
    rest.begin = std::max(rest.begin, run.begin);
    for (auto at = store.keys.entries().From(rest.begin); rest.begin < run.end;) {
      const kv::Entry& entry = **at++;
      ++rest.begin;
      const std::string_view name = list.only_names ? NameIn(list, entry.key()) : entry.key();
      if (!visit(entry, name)) return;
      if (!list.only_names) continue;
      repeats = std::exchange(last_name, name) == name ? repeats + 1 : 0;
      if (repeats == kKeysBeforeSeek) {
        rest.begin = store.keys.WithPrefix(name).end;
        at = store.keys.entries().From(rest.begin);
      }
    }
  }
  rest.begin = std::max(rest.begin, first.end);
}

// Base64 adds a third to a value.
size_t EntryJsonBytes(const kv::Entry& entry) {
  return kExaminedRecordBytes + entry.bytes() * 4 / 3;
}

}  // namespace

KeyListSize MeasureKeyList(const KeyList& list, const kv::Store& store, const Access& access) {
  KeyListSize size;
  std::string_view last_name;
  Positions all = store.keys.WithPrefix(list.prefix);
  WalkKeys(list, store, access, all, all.size(),
           [&](const kv::Entry& entry, std::string_view name) {
             if (list.only_names && std::exchange(last_name, name) == name) return true;
             const size_t bytes = list.only_names ? name.size() + 3 : EntryJsonBytes(entry);
             size.bytes += bytes;
             size.largest_entry_bytes = std::max(size.largest_entry_bytes, bytes);
             return true;
           });
  return size;
}

KeyListWriter::KeyListWriter(const KeyList& list, const kv::Store& store, const Access& access)
    : list_(list), store_(store), access_(access), rest_(store.keys.WithPrefix(list.prefix)) {}

bool KeyListWriter::Write(JsonWriter& json, size_t cost_max) {
  if (!std::exchange(has_begun_, true)) json.BeginArray();
  size_t cost = 0;
  const size_t count = cost_max / kExaminedRecordBytes + 1;
  WalkKeys(list_, store_, access_, rest_, count,
           [&](const kv::Entry& entry, std::string_view name) {
             cost += kExaminedRecordBytes;
             has_entries_ = true;
             if (!list_.only_names) {
               cost += entry.bytes();
               WriteEntry(entry.fields(), json);
             } else if (std::exchange(last_name_, name) != name) {
               cost += name.size();
               json.String(name);
             }
             return cost <= cost_max;
           });
  if (rest_.size() > 0) return false;
  json.EndArray();
  return true;
}

}  // namespace pharos::http
