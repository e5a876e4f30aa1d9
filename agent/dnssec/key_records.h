// The DNSSEC keys and their signers among the internal entries of a server's store (kv/store.h).
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "agent/dnssec/rollover.h"
#include "kv/store.h"
#include "proto/dnssec.pb.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::agent {

inline constexpr char kDnssecEntries[] = "dnssec/";  // How all below begin.
inline constexpr char kDnssecKeysEntry[] = "dnssec/keys";
inline constexpr char kSignerEntries[] = "dnssec/signer/";          // And the node's name.
inline constexpr char kDatacenterEntries[] = "dnssec/datacenter/";  // Only in the primary.

template <typename Message>
Message ParseRecord(const kv::Entry* entry) {
  Message message;
  if (entry != nullptr && !message.ParseFromString(std::string(entry->value()))) message.Clear();
  return message;
}

// What a server knows of the keys. It owns its data.
struct KeyOverview {
  dnssec::v1::Keys keys;  // Its generation is 0 if there are none.
  uint64_t keys_index = 0;
  // The server's own comes first. Nodes and datacenters that have left delay no rollover.
  std::vector<dnssec::v1::Datacenter> datacenters;
  // The entries of signers that can no longer sign, with their indexes.
  std::vector<std::pair<std::string, uint64_t>> expired;

  bool has_keys() const { return keys.generation() != 0; }
  bool has_signers() const;
  bool Delays(const dnssec::v1::Datacenter& datacenter) const {
    return datacenter.generation() != keys.generation() || datacenter.behind() > 0;
  }
  Distribution distribution() const;
  // The keys in use whose holders refuse `keys`.
  std::vector<dnssec::v1::Lineage> Disputes() const;
};

KeyOverview ReadKeyOverview(const kv::Store& store, const registry::Snapshot& catalog,
                            const std::string& datacenter,
                            const std::function<bool(const std::string&)>& has_left,
                            absl::Time now);

}  // namespace pharos::agent
