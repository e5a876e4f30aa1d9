#include "dns/transfer/large_rrsets.h"

#include <algorithm>
#include <iterator>

#include "absl/hash/hash.h"
#include "dns/answer/instance_choice.h"
#include "dns/answer/srv_records.h"

namespace pharos::dns {
namespace {

// Up to this many instances, asking the answerer for all records is cheap enough.
constexpr size_t kAskedInstancesMax = 128;

}  // namespace

bool LargeRrsets::CanHold(const registry::RecordSet& records) {
  return records.everyone.size() > kAskedInstancesMax && records.names.size() == 0;
}

std::set<size_t> LargeRrsets::Update(const registry::RecordSet& before,
                                     const registry::RecordSet& after, const Zone& zone) {
  using Entry = registry::SelectionTree::Entry;
  using Entries = PersistentList<Entry>;
  const Entries none;
  const auto entries_of = [&none](const registry::Selection& selection) -> const Entries& {
    return selection.tree() == nullptr ? none : selection.tree()->entries;
  };
  const auto update = [&](Rrset& rrset, const registry::Selection& was,
                          const registry::Selection& is) {
    const auto counts = [this](const Entry* entry) {
      return entry != nullptr && registry::IsIncluded(*entry->instance, include_);
    };
    const auto rdata_of = [&](const Entry& entry) {
      return rrset.type == RrType::kSrv
                 ? SrvRdata(*entry.instance, zone)
                 : std::string(AsText(AddressFor(entry.instance->dns, rrset.type)));
    };
    Entries::Diff(
        entries_of(was), entries_of(is),
        [](const Entry& a, const Entry& b) { return registry::Compare(a, b); },
        [&](const Entry* old, const Entry* now) {
          if (counts(now)) Add(rrset, rdata_of(*now));
          if (counts(old)) Remove(rrset, rdata_of(*old));
          FitToLimit(rrset);
        },
        [](const Entry& a, const Entry& b) { return a.instance == b.instance; });
  };
  update(a_, before.a, after.a);
  update(aaaa_, before.aaaa, after.aaaa);
  update(srv_, before.srv, after.srv);
  return std::exchange(changed_, {});
}

void LargeRrsets::Add(Rrset& rrset, const std::string& rdata) {
  if (!rrset.left_out.empty() && rdata >= rrset.left_out.begin()->first) {
    ++rrset.left_out[rdata];
  } else if (++rrset.shown[rdata] == 1) {
    SetShown(rrset, rdata, true);
  }
}

void LargeRrsets::Remove(Rrset& rrset, const std::string& rdata) {
  const bool is_shown = rrset.shown.contains(rdata);
  auto& counts = is_shown ? rrset.shown : rrset.left_out;
  if (--counts[rdata] > 0) return;
  counts.erase(rdata);
  if (is_shown) SetShown(rrset, rdata, false);
}

void LargeRrsets::FitToLimit(Rrset& rrset) {
  while (rrset.shown_bytes > kZoneRrsetOctetsMax) {
    auto last = rrset.shown.extract(std::prev(rrset.shown.end()));
    SetShown(rrset, last.key(), false);
    rrset.left_out.insert(std::move(last));
  }
  while (!rrset.left_out.empty() &&
         rrset.shown_bytes + kOctetsBeforeRdata + rrset.left_out.begin()->first.size() <=
             kZoneRrsetOctetsMax) {
    auto first = rrset.left_out.extract(rrset.left_out.begin());
    SetShown(rrset, first.key(), true);
    rrset.shown.insert(std::move(first));
  }
}

void LargeRrsets::SetShown(Rrset& rrset, const std::string& rdata, bool shown) {
  const size_t index = absl::HashOf(rdata) % kBuckets;
  ZoneRecords& bucket = buckets_[index];
  ZoneRecord record{rrset.type, ttl_s_, rdata};
  const auto at = std::ranges::lower_bound(bucket, record);
  if (shown) {
    bucket.insert(at, std::move(record));
    rrset.shown_bytes += kOctetsBeforeRdata + rdata.size();
  } else {
    bucket.erase(at);
    rrset.shown_bytes -= kOctetsBeforeRdata + rdata.size();
  }
  changed_.insert(index);
}

}  // namespace pharos::dns
