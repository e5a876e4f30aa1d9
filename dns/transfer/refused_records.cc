#include "dns/transfer/refused_records.h"

#include <algorithm>

namespace pharos::dns {

template <typename Change>
void RefusedRecords::Update(const std::string& labels, Change change) {
  Records& records = names_[labels];
  schedule_.Take(labels);
  size_ -= records.refused.size();
  change(records);
  size_ += records.refused.size();
  if (records.untried.empty() && records.refused.empty()) {
    names_.erase(labels);
  } else {
    schedule_.Set(labels, records.due());
  }
}

bool RefusedRecords::WasRefused(const MarkedRecord& record) const {
  const auto found = names_.find(record.labels);
  return found != names_.end() && found->second.refused.contains(record);
}

void RefusedRecords::Postpone(const MarkedRecord& record) {
  if (WasRefused(record)) return;
  Update(record.labels, [&record](Records& records) { records.untried.insert(record); });
}

void RefusedRecords::OnRefused(const MarkedRecord& record, MonotonicTime now) {
  Update(record.labels, [&](Records& records) {
    records.untried.erase(record);
    const bool is_retry = !records.refused.insert(record).second;
    records.backoff = std::clamp(records.backoff * (is_retry ? 2 : 1), kBackoff, kBackoffMax);
    records.last_refused = record;
    records.last_tried = now;
  });
}

void RefusedRecords::OnAdded(const MarkedRecord& record, MonotonicTime now) {
  if (!HasName(record.labels)) return;
  Update(record.labels, [&](Records& records) {
    if (records.untried.erase(record) > 0 && !records.untried.empty()) records.last_tried = now;
    // The primary may accept the others too.
    if (records.refused.erase(record) > 0) records.backoff = absl::ZeroDuration();
  });
}

void RefusedRecords::OnRemoved(const MarkedRecord& record, MonotonicTime now) {
  if (!HasName(record.labels)) return;
  Update(record.labels, [&](Records& records) {
    records.refused.erase(record);
    // There may be room for another record now: try one at once, without resetting the backoff.
    records.last_tried = std::min(records.last_tried, now - records.backoff);
  });
}

void RefusedRecords::Erase(const MarkedRecord& record) {
  if (!HasName(record.labels)) return;
  Update(record.labels, [&record](Records& records) {
    records.untried.erase(record);
    records.refused.erase(record);
  });
}

std::optional<MarkedRecord> RefusedRecords::Next(MonotonicTime now) const {
  if (next_due() > now) return std::nullopt;
  const Records& records = names_.at(schedule_.next_key());
  if (!records.untried.empty()) return *records.untried.begin();
  const auto next = records.refused.upper_bound(records.last_refused);
  return next != records.refused.end() ? *next : *records.refused.begin();
}

}  // namespace pharos::dns
