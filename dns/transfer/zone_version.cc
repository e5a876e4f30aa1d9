#include "dns/transfer/zone_version.h"

#include <algorithm>
#include <array>
#include <utility>

#include "registry/serial.h"

namespace pharos::dns {
namespace {

// Serial number, refresh, retry, expire and minimum, behind the two names.
constexpr size_t kSoaNumbersOctets = 20;

std::string MakeSoaRdata(const Zone& zone, const SoaTimes& times, uint32_t serial) {
  std::string rdata(AsText(zone.mname.wire()));
  rdata += AsText(zone.rname.wire());
  for (const uint32_t number :
       {serial, times.refresh_s, times.retry_s, times.expire_s, times.minimum_s}) {
    std::array<uint8_t, 4> octets;
    StoreU32(octets.data(), number);
    rdata += AsText(octets);
  }
  return rdata;
}

}  // namespace

std::string ZoneVersion::SoaRdataAt(uint32_t at_serial) const {
  std::string rdata = soa_rdata;
  StoreU32(reinterpret_cast<uint8_t*>(rdata.data()) + rdata.size() - kSoaNumbersOctets, at_serial);
  return rdata;
}

std::optional<size_t> ZoneVersion::ChangesSince(uint32_t from) const {
  const auto first = std::ranges::find(changes, from, [](const auto& each) { return each->from; });
  if (first == changes.end()) return std::nullopt;
  size_t count = 0;
  for (auto each = first; each != changes.end(); ++each) {
    for (const auto* const names : {&(*each)->change.removed, &(*each)->change.added}) {
      for (const OwnedRecords& name : *names) count += name.records->size();
    }
  }
  if (count > record_count) return std::nullopt;
  return static_cast<size_t>(first - changes.begin());
}

ZoneHistory::ZoneHistory(const AnswerConfig& config) : config_(config), content_(config) {}

std::shared_ptr<const ZoneVersion> ZoneHistory::Advance(
    const std::shared_ptr<const registry::Snapshot>& snapshot) {
  const auto serial = static_cast<uint32_t>(registry::SerialOf(*snapshot));
  if (serial_ == serial) return nullptr;
  ZoneChange change = content_.Update(snapshot);
  if (std::exchange(distrusted_, false)) {
    changes_.clear();
    changes_octets_ = 0;
  } else if (serial_) {
    const size_t octets = change.octets();
    changes_.push_back(std::make_shared<const SerialChange>(
        SerialChange{*serial_, serial, std::move(change), octets}));
    changes_octets_ += octets;
  }
  size_t left_out = 0;
  while (changes_.size() - left_out > kChangesMax || changes_octets_ > kChangesOctetsMax) {
    changes_octets_ -= changes_[left_out++]->octets;
  }
  changes_.erase(changes_.begin(), changes_.begin() + static_cast<std::ptrdiff_t>(left_out));
  serial_ = serial;
  const Zone& zone = config_.zones.front();
  return std::make_shared<const ZoneVersion>(
      ZoneVersion{.serial = serial,
                  .catalog_index = snapshot->index(),
                  .zone = zone.name,
                  .soa_ttl_s = config_.soa.minimum_s,
                  .soa_rdata = MakeSoaRdata(zone, config_.soa, serial),
                  .pages = content_.pages(),
                  .record_count = content_.record_count(),
                  .changes = changes_});
}

void ZoneStore::Publish(std::shared_ptr<const ZoneVersion> version) {
  serial_.store(version->serial, std::memory_order_relaxed);
  {
    const std::lock_guard lock(mutex_);
    std::swap(version_, version);
  }
  // What nobody reads any more is freed here, outside the lock.
}

void ZoneStore::Withdraw() {
  serial_.store(0, std::memory_order_relaxed);
  const std::lock_guard lock(mutex_);
  version_ = nullptr;
}

std::shared_ptr<const ZoneVersion> ZoneStore::Get() const {
  const std::lock_guard lock(mutex_);
  return version_;
}

}  // namespace pharos::dns
