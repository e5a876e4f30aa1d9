#include "dns/transfer/update_plan.h"

#include <algorithm>
#include <string_view>

#include "absl/strings/ascii.h"

namespace pharos::dns {
namespace {

constexpr size_t kUpdateBytes = size_t{32} * 1024;
// Beside its name and RDATA, with room for the label of a bucket.
constexpr size_t kRecordFrameBytes = 24;
constexpr std::string_view kNameServerLabels = "\2ns";

// A CNAME replaces other records, and `ns` may be the name of the zone's own server.
bool NeedsNameToItself(const MarkedRecord& record) {
  return record.type == RrType::kCname || record.labels == kNameServerLabels;
}

// Those of which somebody else's records can keep the record from its name. PowerDNS may take a
// CNAME beside addresses, and then hides them.
std::vector<RrType> TypesInTheWay(const MarkedRecord& record) {
  if (NeedsNameToItself(record)) return {RrType::kCname, RrType::kA, RrType::kAaaa};
  return {record.type};
}

// Primaries may change the case of names.
std::string Comparable(RrType type, std::string rdata) {
  for (size_t i = TargetOffset(type).value_or(rdata.size()); i < rdata.size(); ++i) {
    rdata[i] = absl::ascii_tolower(static_cast<unsigned char>(rdata[i]));
  }
  return rdata;
}

MarkedRecord FirstOf(const RrsetKey& rrset) { return {rrset.first, rrset.second, {}}; }

bool IsIn(const MarkedRecord& record, const RrsetKey& rrset) {
  return record.labels == rrset.first && record.type == rrset.second;
}

}  // namespace

UpdatePlan::UpdatePlan(std::string datacenter, size_t domain_bytes)
    : datacenter_(std::move(datacenter)), domain_bytes_(domain_bytes) {
  Reset(false);
}

void UpdatePlan::Change(const ZoneChange& change) {
  const auto for_each = [this](const std::vector<OwnedRecords>& names, const auto& visit) {
    for (const OwnedRecords& name : names) {
      // At the apex, `ns` is no name that the zone's owner has given to Pharos.
      if (domain_bytes_ == 0 && name.labels == kNameServerLabels) continue;
      for (const ZoneRecord& each : *name.records) {
        // Name servers and delegations are the primary's.
        if (each.type == RrType::kNs) continue;
        const MarkedRecord record{name.labels, each.type, each.rdata};
        visit(record, each.ttl_s);
        refused_.Erase(record);
        if (!is_writing_) continue;
        to_do_[record] = true;  // Only its TTL may have changed.
        urgent_names_.insert(name.labels);
      }
    }
  };
  for_each(change.removed, [this](const MarkedRecord& record, uint32_t) { wanted_.erase(record); });
  for_each(change.added,
           [this](const MarkedRecord& record, uint32_t ttl_s) { wanted_[record] = ttl_s; });
}

void UpdatePlan::Reset(bool owns_domain) {
  owns_domain_ = owns_domain;
  is_writing_ = false;
  trees_.clear();
  if (owns_domain) trees_.emplace_back("");
  // The owner has markers here if another datacenter owned the domain before.
  trees_.emplace_back(WireLabel(datacenter_));
  to_do_.clear();
  urgent_names_.clear();
  foreign_.clear();
}

void UpdatePlan::OnMarkersRead(size_t tree, const std::string& digits, const ZoneRecords& texts) {
  const MarkerTree::Differences differences = trees_[tree].OnRead(digits, texts);
  for (const MarkedRecord& record : differences.lost) to_do_[record] = true;
  for (const MarkedRecord& record : differences.found) {
    if (wanted_.contains(record)) continue;
    to_do_.try_emplace(record, false);
    urgent_names_.insert(record.labels);
  }
}

std::string UpdatePlan::FindAuthorOfMarkers() const {
  // Every datacenter has consul.service.DATACENTER.
  constexpr std::string_view kServers = "\6consul\7service";
  std::string other;
  bool is_ours = false;
  trees_.front().ForEach([&](const MarkedRecord& record) {
    is_ours = is_ours || EndsWithLabels(record.labels, WireLabel(datacenter_));
    if (!record.labels.starts_with(kServers) || record.labels.size() == kServers.size()) return;
    const std::string last = record.labels.substr(kServers.size() + 1);
    if (record.labels.ends_with(WireLabel(last))) other = last;
  });
  return is_ours ? datacenter_ : other;
}

void UpdatePlan::StartWriting() {
  is_writing_ = true;
  for (const auto& [record, ttl_s] : wanted_) {
    if (IsInScope(record.labels) && !FindMarker(record)) to_do_.try_emplace(record, false);
  }
  // These left the catalog while the markers were read.
  for (const MarkerTree& tree : trees_) {
    tree.ForEach([this](const MarkedRecord& record) {
      if (wanted_.contains(record)) return;
      to_do_.try_emplace(record, false);
      urgent_names_.insert(record.labels);
    });
  }
}

bool UpdatePlan::IsInScope(const std::string& labels) const {
  const std::string own = WireLabel(datacenter_);
  return owns_domain_ || EndsWithLabels(labels, own) || labels == own + WireLabel("dc");
}

std::optional<size_t> UpdatePlan::FindMarker(const MarkedRecord& record) const {
  for (size_t i = 0; i < trees_.size(); ++i) {
    if (trees_[i].Has(record)) return i;
  }
  return std::nullopt;
}

// To add a record that somebody else has written would make it ours to delete.
bool UpdatePlan::IsTaken(const MarkedRecord& record) const {
  return std::ranges::any_of(TypesInTheWay(record), [&](RrType type) {
    const auto theirs = foreign_.find(RrsetKey(record.labels, type));
    if (theirs == foreign_.end() || theirs->second.rdata.empty()) return false;
    return NeedsNameToItself(record) ||
           theirs->second.rdata.contains(Comparable(type, record.rdata));
  });
}

std::optional<PlannedUpdate::Step> UpdatePlan::StepFor(const MarkedRecord& record,
                                                       bool rewrite) const {
  const std::optional<size_t> tree = FindMarker(record);
  const auto wanted = wanted_.find(record);
  if (wanted == wanted_.end() || !IsInScope(record.labels)) {
    if (!tree) return std::nullopt;
    return PlannedUpdate::Step{record, std::nullopt, *tree};
  }
  if (tree ? !rewrite : IsTaken(record)) return std::nullopt;
  // An RRset has one TTL, which a new record would change for the others.
  const auto theirs = foreign_.find(RrsetKey(record.labels, record.type));
  const bool is_shared = theirs != foreign_.end() && !theirs->second.rdata.empty();
  return PlannedUpdate::Step{record, is_shared ? theirs->second.ttl_s : wanted->second,
                             tree.value_or(0)};
}

// Returns the most that it takes in the message: three prerequisites, the record, and its three
// entries in the tree of markers.
size_t UpdatePlan::AddStep(PlannedUpdate::Step step, PlannedUpdate& update) const {
  const MarkedRecord& record = update.steps.emplace_back(std::move(step)).record;
  if (!FindMarker(record)) {
    for (const RrType type : TypesInTheWay(record)) {
      RrsetKey rrset(record.labels, type);
      if (!foreign_.contains(rrset)) update.assumed_absent.insert(std::move(rrset));
    }
  }
  return 7 * (record.labels.size() + datacenter_.size() + domain_bytes_ + record.rdata.size() +
              kRecordFrameBytes);
}

bool UpdatePlan::AddStepsOfName(const std::string& labels, size_t steps_max, size_t& bytes,
                                PlannedUpdate& update) {
  const size_t steps_before = update.steps.size();
  // Removals first: beside a CNAME a primary ignores what is added (RFC 2136 section 3.4.2.2).
  for (const bool adding : {false, true}) {
    auto at = to_do_.lower_bound(FirstOf({labels, RrType{0}}));
    while (at != to_do_.end() && at->first.labels == labels) {
      const auto& [record, rewrite] = *at;
      if (wanted_.contains(record) != adding) {
        ++at;
        continue;
      }
      std::optional<PlannedUpdate::Step> step = StepFor(record, rewrite);
      const bool waits = refused_.WasRefused(record) || (adding && refused_.HasName(labels));
      if (!step || waits) {
        if (step) refused_.Postpone(record);
        at = to_do_.erase(at);
        continue;
      }
      if (update.steps.size() >= steps_max || bytes >= kUpdateBytes) {
        // A name changes in one update, unless it fills one alone.
        if (steps_before > 0) update.steps.resize(steps_before);
        return false;
      }
      bytes += AddStep(*std::move(step), update);
      ++at;
    }
  }
  return true;
}

void UpdatePlan::AddRetry(MonotonicTime now, PlannedUpdate& update) {
  while (const std::optional<MarkedRecord> record = refused_.Next(now)) {
    if (std::optional<PlannedUpdate::Step> step = StepFor(*record, true)) {
      AddStep(*std::move(step), update);
      return;
    }
    refused_.Erase(*record);
  }
}

PlannedUpdate UpdatePlan::Next(size_t steps_max, MonotonicTime now) {
  PlannedUpdate update;
  if (!is_writing_) return update;
  if (foreign_.size() > 3 * (wanted_.size() + kStepsMax)) foreign_.clear();
  size_t bytes = 0;
  for (auto name = urgent_names_.begin(); name != urgent_names_.end();) {
    const size_t steps_before = update.steps.size();
    if (!AddStepsOfName(*name, steps_max, bytes, update)) break;
    name = update.steps.size() == steps_before ? urgent_names_.erase(name) : std::next(name);
  }
  if (!update.steps.empty()) return update;
  for (auto at = to_do_.begin(); at != to_do_.end();) {
    const std::string labels = at->first.labels;
    if (!AddStepsOfName(labels, steps_max, bytes, update)) break;
    at = to_do_.lower_bound(FirstOf({labels + '\0', RrType{0}}));
  }
  if (update.steps.empty()) AddRetry(now, update);
  return update;
}

void UpdatePlan::OnAccepted(const PlannedUpdate& update, MonotonicTime now) {
  for (const RrsetKey& rrset : update.assumed_absent) foreign_.try_emplace(rrset);
  for (const auto& [record, ttl_s, tree] : update.steps) {
    if (ttl_s) {
      trees_[tree].Add(record);
      refused_.OnAdded(record, now);
    } else {
      trees_[tree].Remove(record);
      refused_.OnRemoved(record, now);
    }
    // It stays in to_do_, as the catalog may have changed while the update was under way.
    to_do_[record] = false;
  }
}

void UpdatePlan::OnRefused(const MarkedRecord& record, MonotonicTime now) {
  refused_.OnRefused(record, now);
}

void UpdatePlan::OnRrsetRead(const RrsetKey& rrset, const ZoneRecords& records) {
  std::set<std::string> ours;
  const auto note_marked = [&](const auto& map) {
    for (auto at = map.lower_bound(FirstOf(rrset)); at != map.end() && IsIn(at->first, rrset);
         ++at) {
      if (FindMarker(at->first)) ours.insert(Comparable(rrset.second, at->first.rdata));
    }
  };
  note_marked(wanted_);
  note_marked(to_do_);
  Foreign theirs;
  for (const ZoneRecord& record : records) {
    std::string rdata = Comparable(record.type, record.rdata);
    if (!ours.contains(rdata)) theirs.rdata.insert(std::move(rdata));
    theirs.ttl_s = record.ttl_s;
  }
  foreign_[rrset] = std::move(theirs);
}

std::optional<RrsetKey> UpdatePlan::NextToVerify(const RrsetKey& after) {
  auto at = wanted_.lower_bound(FirstOf(after));
  while (at != wanted_.end() && IsIn(at->first, after)) ++at;
  while (at != wanted_.end()) {
    RrsetKey rrset(at->first.labels, at->first.type);
    const bool is_in_scope = IsInScope(rrset.first);
    bool has_marker = false;
    for (; at != wanted_.end() && IsIn(at->first, rrset); ++at) {
      const MarkedRecord& record = at->first;
      if (!is_in_scope || refused_.WasRefused(record)) continue;
      if (FindMarker(record)) {
        has_marker = true;
        continue;
      }
      // What was in its way may be gone.
      for (const RrType type : TypesInTheWay(record)) foreign_.erase(RrsetKey(rrset.first, type));
      to_do_.try_emplace(record, false);
    }
    if (has_marker) return rrset;
  }
  return std::nullopt;
}

void UpdatePlan::Verify(const RrsetKey& rrset, const ZoneRecords& answer) {
  std::set<std::string> present;
  for (const ZoneRecord& record : answer) present.insert(Comparable(record.type, record.rdata));
  OnRrsetRead(rrset, answer);
  const Foreign& theirs = foreign_[rrset];
  bool any_present = false;
  for (auto at = wanted_.lower_bound(FirstOf(rrset)); at != wanted_.end() && IsIn(at->first, rrset);
       ++at) {
    const auto& [record, ttl_s] = *at;
    if (!FindMarker(record)) continue;
    const bool is_present = present.contains(Comparable(record.type, record.rdata));
    if (!is_present || (theirs.rdata.empty() && theirs.ttl_s != ttl_s)) to_do_[record] = true;
    any_present = any_present || is_present;
  }
  if (!any_present) foreign_.erase(rrset);  // The answer may be a wildcard's.
}

}  // namespace pharos::dns
