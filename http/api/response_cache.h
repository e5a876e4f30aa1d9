// Encoded answers to catalog reads, so that what many clients ask for is encoded and compressed
// once for each change. For one HTTP thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "http/server/message.h"

namespace pharos::http {

struct EncodedBody {
  std::shared_ptr<const Body> body;
  bool has_cut = false;  // Something was left out that the asker may not see.
};

class ResponseCache {
 public:
  static constexpr size_t kBytesMax = size_t{16} << 20;
  // Of the data that an answer was made from.
  using Version = std::pair<uint64_t, uint64_t>;

  explicit ResponseCache(size_t bytes_max = kBytesMax,
                         MemoryBudget& budget = MemoryBudget::Shared())
      : bytes_max_(bytes_max), share_(MemoryShare::Cache{"responses"}, budget) {}

  // Null unless there is an answer of this version. Valid until the next Insert.
  const EncodedBody* Find(const std::string& key, Version version);
  // Replaces any other version. The least recently used answers make room; one that exceeds the
  // limit by itself is not stored.
  void Insert(const std::string& key, Version version, EncodedBody answer);
  size_t bytes() const { return bytes_; }

 private:
  struct Entry {
    std::string key;
    Version version;
    EncodedBody answer;
    size_t bytes;
  };
  using Entries = std::list<Entry>;
  void Erase(Entries::iterator entry);
  bool TakeRoom(size_t bytes);

  const size_t bytes_max_;
  size_t bytes_ = 0;
  MemoryShare share_;  // It is resized in steps, so that most insertions take no lock.
  Entries entries_;    // The most recently used first.
  std::unordered_map<std::string_view, Entries::iterator> by_key_;
};

}  // namespace pharos::http
