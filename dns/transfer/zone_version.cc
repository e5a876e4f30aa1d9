#include "dns/transfer/zone_version.h"

#include <algorithm>
#include <array>
#include <utility>

#include "registry/snapshot/serial.h"

namespace pharos::dns {
namespace {

// Records take several times as much memory as they take in a message.
constexpr size_t kMemoryPerChangeOctet = 4;

// With serial number 0.
std::string MakeSoaRdata(const AnswerConfig& config, const SoaFields& fields) {
  const Zone& zone = config.zones.front();
  const SoaTimes& times = config.soa;
  std::string rdata(AsText(fields.mname.value_or(zone.mname).wire()));
  rdata += AsText(fields.rname.value_or(zone.rname).wire());
  for (const uint32_t number :
       {uint32_t{0}, fields.refresh_s.value_or(times.refresh_s),
        fields.retry_s.value_or(times.retry_s), fields.expire_s.value_or(times.expire_s),
        fields.minimum_s.value_or(times.minimum_s)}) {
    std::array<uint8_t, 4> octets;
    StoreU32(octets.data(), number);
    rdata += AsText(octets);
  }
  return rdata;
}

std::string WithSerial(std::string soa_rdata, uint32_t serial) {
  StoreU32(reinterpret_cast<uint8_t*>(&soa_rdata[soa_rdata.size() - kSoaNumbersBytes]), serial);
  return soa_rdata;
}

}  // namespace

std::string ZoneVersion::SoaRdataAt(uint32_t at_serial) const {
  return WithSerial(soa_rdata, at_serial);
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

ZoneHistory::ZoneHistory(const AnswerConfig& config, const ZoneOptions& options,
                         MemoryBudget& budget)
    : zone_(config.zones.front().name),
      soa_ttl_s_(options.soa.minimum_s.value_or(config.soa.minimum_s)),
      soa_rdata_(MakeSoaRdata(config, options.soa)),
      content_(config, options),
      changes_share_(MemoryShare::Cache{"zone changes"}, budget) {}

bool ZoneHistory::ChangesFit() {
  if (changes_octets_ > kChangesOctetsMax) return false;
  const size_t beyond_min = changes_octets_ - std::min(changes_octets_, kChangesOctetsMin);
  return changes_share_.TryResize(kMemoryPerChangeOctet * beyond_min);
}

std::shared_ptr<const ZoneVersion> ZoneHistory::Advance(const ZoneSource& source,
                                                        int64_t changed_unix_s) {
  const int64_t serial_unix_s = std::max(changed_unix_s, source.whole->changed_unix_s());
  const auto serial = static_cast<uint32_t>(registry::SerialOf(*source.whole, serial_unix_s));
  if (serial_ == serial) return nullptr;
  ZoneChange change = content_.Update(source);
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
  while (changes_.size() - left_out > kChangesMax || !ChangesFit()) {
    changes_octets_ -= changes_[left_out++]->octets;
  }
  changes_.erase(changes_.begin(), changes_.begin() + static_cast<std::ptrdiff_t>(left_out));
  serial_ = serial;
  return std::make_shared<const ZoneVersion>(
      ZoneVersion{.serial = serial,
                  .serial_unix_s = serial_unix_s,
                  .zone = zone_,
                  .soa_ttl_s = soa_ttl_s_,
                  .soa_rdata = WithSerial(soa_rdata_, serial),
                  .pages = content_.pages(),
                  .record_count = content_.record_count(),
                  .changes = changes_});
}

void ZoneStore::Publish(Versions versions) {
  const MutexLock lock(mutex_);
  serial_.store(versions.empty() ? 0 : versions.front()->serial, std::memory_order_relaxed);
  // The old ones are freed with the parameter, outside the lock.
  std::swap(versions_, versions);
}

std::shared_ptr<const ZoneVersion> ZoneStore::Get(const Name& zone) const {
  const MutexLock lock(mutex_);
  for (const Name& name : {zone, zone.Parent()}) {
    for (const auto& version : versions_) {
      if (version->zone == name) return version;
    }
  }
  return nullptr;
}

void ZoneStore::WatchClients(const std::vector<IpAddress>& clients) {
  const MutexLock lock(mutex_);
  std::erase_if(requests_, [&clients](const auto& each) {
    return std::ranges::count(clients, each.first) == 0;
  });
  for (const IpAddress& client : clients) requests_.try_emplace(client);
}

void ZoneStore::NoteRequest(const IpAddress& client, const Name& zone, LastRequest request) {
  const MutexLock lock(mutex_);
  const auto found = requests_.find(client);
  if (found != requests_.end()) found->second[zone] = std::move(request);
}

ZoneStore::LastRequest ZoneStore::FindLastRequest(const IpAddress& client, const Name& zone) const {
  const MutexLock lock(mutex_);
  const auto of_client = requests_.find(client);
  if (of_client == requests_.end()) return {};
  const auto found = of_client->second.find(zone);
  return found == of_client->second.end() ? LastRequest() : found->second;
}

}  // namespace pharos::dns
