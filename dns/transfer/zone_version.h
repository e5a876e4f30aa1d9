// A zone at one serial number (RFC 1982), and how it came to be so from those before. Immutable;
// any thread may read it.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "base/memory/memory_budget.h"
#include "base/mutex.h"
#include "base/sockets/ip_address.h"
#include "dns/answer/names/answer_config.h"
#include "dns/transfer/zone_content.h"
#include "dns/wire/name.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::dns {

// What is kept of earlier changes. A secondary that was away for longer gets the whole zone.
inline constexpr size_t kChangesMax = 1024;
inline constexpr size_t kChangesOctetsMax = size_t{32} << 20;
// Changes up to this size are kept even if other caches leave no room in the memory budget.
inline constexpr size_t kChangesOctetsMin = size_t{256} << 10;

struct SerialChange {
  uint32_t from = 0, to = 0;
  ZoneChange change;
  size_t octets = 0;
};

struct ZoneVersion {
  uint32_t serial = 0;
  int64_t serial_unix_s = 0;  // The time that the serial number includes.
  Name zone;
  uint32_t soa_ttl_s = 0;
  std::string soa_rdata;  // With this serial number.
  ZonePages pages;
  size_t record_count = 0;
  // Oldest first, each from where the one before ended, the last to this serial number.
  std::vector<std::shared_ptr<const SerialChange>> changes;

  std::string SoaRdataAt(uint32_t at_serial) const;
  // Where in `changes` those begin that lead here from a serial number; nullopt when that is not
  // known, or the whole zone is shorter.
  std::optional<size_t> ChangesSince(uint32_t from) const;
};

// Makes one version after the other.
class ZoneHistory {
 public:
  ZoneHistory(const AnswerConfig& config, const ZoneOptions& options,
              MemoryBudget& budget = MemoryBudget::Shared());

  // The zone that the source says; null when its serial number is that of the last one. The serial
  // number is as if the catalog had last changed no earlier than `changed_unix_s`.
  std::shared_ptr<const ZoneVersion> Advance(const ZoneSource& source, int64_t changed_unix_s = 0);
  // Secondaries may have other records under the last serial number: no changes lead on from it, so
  // they get the next version whole.
  void DistrustLast() { distrusted_ = true; }

 private:
  // Resizes the share for the changes. False if the oldest must be evicted.
  bool ChangesFit();

  const Name zone_;
  const uint32_t soa_ttl_s_;
  const std::string soa_rdata_;
  ZoneContent content_;
  std::vector<std::shared_ptr<const SerialChange>> changes_;
  size_t changes_octets_ = 0;
  MemoryShare changes_share_;
  std::optional<uint32_t> serial_;
  bool distrusted_ = false;
};

// The newest version under each domain, for whoever answers. Any thread.
class ZoneStore {
 public:
  using Versions = std::vector<std::shared_ptr<const ZoneVersion>>;

  // All have the same serial number. None: there is no zone any more.
  void Publish(Versions versions);
  // The version that has this zone: its own, or one directly below. Null if there is none.
  std::shared_ptr<const ZoneVersion> Get(const Name& zone) const;
  // Its serial number; 0 before the first.
  uint32_t serial() const { return serial_.load(std::memory_order_relaxed); }

  // What became of a client's last transfer request.
  struct LastRequest {
    std::optional<uint32_t> serial;  // That it was sent, or already had.
    std::string refusal;
  };
  // Requests are remembered only for these clients.
  void WatchClients(const std::vector<IpAddress>& clients);
  void NoteRequest(const IpAddress& client, const Name& zone, LastRequest request);
  LastRequest FindLastRequest(const IpAddress& client, const Name& zone) const;

  struct Counters {
    // Whole zones and changes that were sent, those who were refused, and what was sent.
    std::atomic<uint64_t> whole{0}, changes{0}, unchanged{0}, refused{0}, octets{0};
    std::atomic<uint64_t> under_way{0};
  };
  Counters& counters() { return counters_; }
  const Counters& counters() const { return counters_; }

 private:
  mutable Mutex mutex_;
  Versions versions_ ABSL_GUARDED_BY(mutex_);
  std::map<IpAddress, absl::flat_hash_map<Name, LastRequest>> requests_ ABSL_GUARDED_BY(mutex_);
  std::atomic<uint32_t> serial_{0};
  Counters counters_;
};

}  // namespace pharos::dns
