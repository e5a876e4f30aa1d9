// A service as readers see it: its instances, and the records that DNS answers are drawn from.
// registry/records/service_update.h makes one version from the previous one.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/containers/persistent_list.h"
#include "registry/records/identity.h"
#include "registry/records/instances.h"
#include "registry/records/ready_records.h"
#include "registry/records/selection.h"

namespace pharos::registry {

// The ready-made records of a service, or of its instances with one tag.
struct RecordSet {
  Selection everyone;  // Every instance.
  Selection a;         // One instance per different IPv4 address that A questions see.
  Selection aaaa;      // The same for AAAA and IPv6.
  Selection any;       // The same for ANY: one per different for_any address (IPv4 or IPv6).
  Selection srv;       // One per different SRV target and port.
  Selection names;     // Every instance with a host name for a type (DnsAddresses::name_wire).
};

struct TagRecords {
  std::string tag;  // Lower case.
  RecordSet records;
};

// One instance that was added, replaced or removed.
struct InstanceStep {
  uint64_t from = 0;                  // The identity of the ServiceEntry that it was applied to.
  Ref<const Instance> before, after;  // Null: it did not exist.
};

// How many instances spell the service's name in this way, or have this tag with that spelling.
struct Spelling {
  std::string name;
  std::optional<std::string> tag;
  uint32_t count = 0;
};

// Whether DNS can ask for a service with this name.
bool IsOneLabel(std::string_view name);

// All instances of the services that share a name without regard to case.
struct ServiceEntry : RefCounted {
  // What most questions need comes first, so that it is on one cache line.
  RecordSet all;
  Ref<const ReadyRecords> ready;      // Null in a large service.
  std::string name;                   // Lower case: the key.
  InstanceSequence instances;         // By node name, then service id; critical ones too.
  PersistentList<TagRecords> by_tag;  // Sorted by tag.
  Identity identity;

  // Only a large service has the following.
  // The tags that contain a dot, each reversed, sorted.
  PersistentList<std::string> reversed_tags;
  // Sorted by name, then by tag.
  PersistentList<Spelling> spellings;
  // The latest changes, oldest first, for readers that keep a subset of the instances up to date.
  // It is limited to an eighth of the instances, and keeps the replaced ones alive.
  PersistentList<InstanceStep> steps;

  bool is_large() const { return all.everyone.tree() != nullptr; }
  // Whether DNS can ask for its name, and all instances pass and have an SRV record of their own.
  bool IsRegular() const;
  // Whether some instance spells the name in this way.
  bool IsSpelled(std::string_view spelling) const;
  // The records with `tag` (lower case), or null when no instance has it.
  const RecordSet* FindTag(std::string_view tag) const;
  // Whether some instance has a tag that ends in `.<tag>`: then names below `tag` exist.
  bool HasTagBelow(std::string_view tag) const;
  // Null if there is no such instance.
  const Instance* FindInstance(const InstanceKey& key) const;
  // The steps from the version with this identity to this one; nullopt if they are not known.
  using Steps = PersistentList<InstanceStep>::Range;
  std::optional<Steps> StepsSince(uint64_t version) const;
};

// The addresses of a service that has at most three instances, all passing, of equal weight, and
// each with an IPv4 address of its own and no other. They answer A and AAAA queries without reading
// the ServiceEntry, which in a large catalog saves two cache misses.
struct FewAddresses {
  static FewAddresses Of(const ServiceEntry& entry);

  std::array<ReadyRecords::AddressV4, 3> v4{};
  uint8_t count = 0;  // 0: the service has another shape.
};

}  // namespace pharos::registry
