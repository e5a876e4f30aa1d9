// The JSON of the keys below a prefix: their entries, or only their names.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "base/json/json_writer.h"
#include "http/server/access.h"
#include "kv/store.h"

namespace pharos::http {

struct KeyList {
  std::string prefix;
  bool only_names = false;
  std::string separator;  // A name ends after the first one behind the prefix.
};

// Estimates of the JSON for the keys that the request may see.
struct KeyListSize {
  size_t bytes = 0, largest_entry_bytes = 0;
};
KeyListSize MeasureKeyList(const KeyList& list, const kv::Store& store, const Access& access);

class KeyListWriter {
 public:
  // Borrows all three.
  KeyListWriter(const KeyList& list, const kv::Store& store, const Access& access);

  // Continues the array until the cost (http/api/large_reads.h) exceeds `cost_max`. True once the
  // array is complete.
  bool Write(JsonWriter& json, size_t cost_max = SIZE_MAX);
  bool has_entries() const { return has_entries_; }

 private:
  const KeyList& list_;
  const kv::Store& store_;
  const Access& access_;
  Positions rest_;
  std::string_view last_name_;
  bool has_begun_ = false, has_entries_ = false;
};

}  // namespace pharos::http
