// The records of `dns_config.records`, by name. Immutable, so any thread may read them.
#pragma once

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/container/node_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/hash/hash.h"
#include "absl/strings/string_view.h"
#include "dns/forward/upstreams/resolver.h"
#include "dns/wire/name.h"

namespace pharos::dns {

struct OwnRecord {
  RrType type = RrType::kA;
  uint32_t ttl_s = 0;
  std::string rdata;  // Uncompressed.
};

// The records of one name, sorted by type and without duplicates. Those of one type have the same
// TTL, and a CNAME is alone. Empty: the name has none.
using OwnName = std::span<const OwnRecord>;

class OwnRecords {
 public:
  // CNAME records that may follow each other.
  static constexpr size_t kChainMax = 16;
  // Of one name's records in a message, which leaves room for a whole chain before them.
  static constexpr size_t kNameBytesMax = size_t{56} * 1024;

  // Called with an index into `records`, and a reason that can follow the quoted record.
  using Refuse = absl::FunctionRef<void(size_t index, std::string_view why)>;

  // An owner `*.PARENT` stands for all names below PARENT. The names in `zones` are answered
  // elsewhere, unless they have an exact record or a wildcard whose parent is in that zone. The
  // result must not be used if `refuse` was called.
  OwnRecords(std::span<const Record> records, std::span<const Name> zones, Refuse refuse);

  // `lower` is in lower case. Takes at most one look-up for each label, and does not allocate.
  OwnName Find(const Name& lower) const;

 private:
  // A usual name and its first record are in one allocation, because most of a look-up's time is
  // the wait for memory.
  using Key = absl::InlinedVector<char, 40>;  // Wire format, lower case.
  using Records = absl::InlinedVector<OwnRecord, 1>;
  struct Node {
    Records exact, wildcard;  // The wildcard's parent is this node.
    bool is_zone = false;
  };
  struct HashKey {
    using is_transparent = void;
    size_t operator()(const auto& key) const {
      return absl::HashOf(absl::string_view(key.data(), key.size()));
    }
  };
  struct EqualKeys {
    using is_transparent = void;
    bool operator()(const auto& a, const auto& b) const {
      return std::string_view(a.data(), a.size()) == std::string_view(b.data(), b.size());
    }
  };

  // `indexes` are those of one owner's records.
  static Records Collect(std::span<const Record> records, std::vector<size_t>& indexes,
                         Refuse refuse);
  Node& NodeOf(const Name& name);
  bool EndsInTime(Name target) const;

  absl::node_hash_map<Key, Node, HashKey, EqualKeys> nodes_;
  std::bitset<kNameOctetsMax + 1> parent_sizes_;  // Of the nodes with a wildcard or a zone.
};

}  // namespace pharos::dns
