#include "dns/transfer/zone_messages.h"

#include <utility>

#include "dns/wire/put_octets.h"
#include "dns/wire/types.h"

namespace pharos::dns {
namespace {

constexpr uint16_t kPointer = 0xc000;
constexpr size_t kRecordFixed = 10;

}  // namespace

ZoneMessages::ZoneMessages(std::shared_ptr<const ZoneVersion> version,
                           std::optional<size_t> changes_from, const Query& query,
                           std::optional<TsigContext> signer, std::shared_ptr<const void> keys,
                           const Clock& clock, std::shared_ptr<ZoneStore> store)
    : version_(std::move(version)),
      subzone_(
          AsText(query.qname.Lower().wire().first(query.qname.size() - version_->zone.size()))),
      signer_(std::move(signer)),
      keys_(std::move(keys)),
      clock_(clock),
      store_(std::move(store)) {
  PutU16(head_, query.id);
  PutU16(head_, kFlagQr | kFlagAa | (query.recursion_desired ? kFlagRd : 0));
  PutU16(head_, 1);
  head_.resize(kHeaderOctets);
  Put(head_, query.question);
  runs_.push_back({.soa_serial = version_->serial});
  if (changes_from) {
    for (size_t i = *changes_from; i < version_->changes.size(); ++i) {
      const SerialChange& step = *version_->changes[i];
      runs_.push_back({.soa_serial = step.from});
      runs_.push_back({.names = &step.change.removed});
      runs_.push_back({.soa_serial = step.to});
      runs_.push_back({.names = &step.change.added});
    }
  } else {
    for (const auto& page : version_->pages) {
      for (const auto& part : *page) {
        if (part != nullptr && !part->names.empty()) runs_.push_back({.names = &part->names});
      }
    }
  }
  runs_.push_back({.soa_serial = version_->serial});
  store_->counters().under_way.fetch_add(1, std::memory_order_relaxed);
}

ZoneMessages::~ZoneMessages() {
  store_->counters().under_way.fetch_sub(1, std::memory_order_relaxed);
}

bool ZoneMessages::Next(std::vector<uint8_t>& message) {
  message = head_;
  last_owner_.reset();
  size_t count = 0;
  for (; run_ < runs_.size(); ++run_) {
    const Run& run = runs_[run_];
    if (run.names != nullptr) {
      if (!AppendNames(*run.names, message, count)) break;
      continue;
    }
    const ZoneRecord soa{RrType::kSoa, version_->soa_ttl_s, version_->SoaRdataAt(run.soa_serial)};
    if (!Append({}, soa, message)) break;
    ++count;
  }
  StoreU16(&message[6], static_cast<uint16_t>(count));
  if (signer_) signer_->Sign(message, clock_.Now(), first_);
  first_ = false;
  store_->counters().octets.fetch_add(message.size(), std::memory_order_relaxed);
  return run_ < runs_.size();
}

bool ZoneMessages::AppendNames(const std::vector<OwnedRecords>& names,
                               std::vector<uint8_t>& message, size_t& count) {
  for (; name_ < names.size(); ++name_, record_ = 0) {
    const OwnedRecords& name = names[name_];
    std::string_view labels = name.labels;
    // A subzone has the same name servers.
    if (!subzone_.empty() && !labels.empty()) {
      if (!EndsWithLabels(labels, subzone_)) continue;
      labels.remove_suffix(subzone_.size());
    }
    for (; record_ < name.records->size(); ++record_, ++count) {
      if (!Append(labels, (*name.records)[record_], message)) return false;
    }
  }
  name_ = 0;
  return true;
}

bool ZoneMessages::Append(std::string_view labels, const ZoneRecord& record,
                          std::vector<uint8_t>& message) {
  const size_t octets = labels.size() + 2 + kRecordFixed + record.rdata.size();
  // A record too large for any message but its own gets one.
  const bool is_first = message.size() == head_.size();
  if (!is_first && message.size() + octets > kMessageOctets) return false;
  if (last_owner_ == labels) {
    PutU16(message, size_t{kPointer} | last_owner_offset_);
  } else {
    last_owner_ = labels;
    last_owner_offset_ = static_cast<uint16_t>(labels.empty() ? kHeaderOctets : message.size());
    Put(message, AsOctets(labels));
    // The question, whose name is the zone's.
    PutU16(message, kPointer | kHeaderOctets);
  }
  PutU16(message, static_cast<uint16_t>(record.type));
  PutU16(message, static_cast<uint16_t>(RrClass::kIn));
  PutU16(message, record.ttl_s >> 16);
  PutU16(message, record.ttl_s & 0xffff);
  PutU16(message, record.rdata.size());
  Put(message, AsOctets(record.rdata));
  return true;
}

}  // namespace pharos::dns
