#include "cluster/raft/divergence_check.h"

#include <algorithm>

#include "cluster/raft/state/state_checksum.h"

namespace pharos::cluster {
namespace {

constexpr uint64_t kCompareEveryMs = 1'000;
constexpr size_t kIndexesKept = 64;
// Followers repeat their report with each heartbeat.
constexpr uint64_t kReportValidMs = 1'000;
// After this long, a server that has not returned from its repair holds up no other.
constexpr uint64_t kRepairMaxMs = 60'000;

template <typename Map>
void KeepNewest(Map& by_index) {
  while (by_index.size() > kIndexesKept) by_index.erase(by_index.begin());
}

peer::v1::Checksum MakeChecksum(uint64_t index, uint64_t value) {
  peer::v1::Checksum checksum;
  checksum.set_version(kChecksumVersion);
  checksum.set_index(index);
  checksum.set_value(value);
  return checksum;
}

}  // namespace

void DivergenceCheck::OnState(uint64_t first, uint64_t last) {
  if (wanted_ == 0 || last < wanted_) return;
  const uint64_t index = std::exchange(wanted_, 0);
  if (first > index) return;  // A snapshot has skipped it.
  own_[index] = checksum_();
  KeepNewest(own_);
  Compare();
}

// A slow server keeps the earlier index, or it would never reach one.
void DivergenceCheck::Want(uint64_t index) {
  if ((wanted_ == 0 || index < wanted_) && !own_.contains(index)) wanted_ = index;
}

void DivergenceCheck::Compare() {
  const auto own = own_.find(agreed_.index());
  if (own == own_.end() || agreed_.version() != kChecksumVersion) return;
  if (own->second == agreed_.value()) {
    verified_at_ = own->first;
  } else if (repair_ == self_) {
    diverged_at_ = own->first;
  }
}

void DivergenceCheck::ForgetReports(uint64_t id) {
  for (auto& [index, reports] : reports_) reports.erase(id);
  reported_ms_.erase(id);
}

// A repaired server returns under a new Raft ID.
void DivergenceCheck::ChooseRepair(uint64_t now_ms, const std::map<uint64_t, uint64_t>& reports,
                                   const std::set<uint64_t>& voters) {
  const bool is_under_way =
      last_repair_.id != 0 && now_ms - last_repair_.since_ms < kRepairMaxMs &&
      (voters.contains(last_repair_.id) || voters.size() < last_repair_.voters);
  for (const auto& [id, value] : reports) {
    if (value == agreed_.value() || (is_under_way && id != last_repair_.id)) continue;
    if (!is_under_way) last_repair_ = {.id = id, .since_ms = now_ms, .voters = voters.size()};
    repair_ = id;
    return;
  }
}

void DivergenceCheck::Lead(uint64_t now_ms, uint64_t last_index, const std::set<uint64_t>& voters) {
  agreed_.Clear();
  repair_ = 0;
  is_undecided_ = false;
  if (voters.size() < 2) return;
  for (const auto& [id, at_ms] : std::map(reported_ms_)) {
    if (now_ms - at_ms >= kReportValidMs) ForgetReports(id);
  }
  if (!own_.empty()) reports_[own_.rbegin()->first][self_] = own_.rbegin()->second;
  for (auto at = reports_.rbegin(); at != reports_.rend(); ++at) {
    std::map<uint64_t, size_t> votes;  // By checksum.
    for (const auto& [id, value] : at->second) {
      if (voters.contains(id)) ++votes[value];
    }
    const auto majority = std::ranges::find_if(
        votes, [&](const auto& each) { return each.second > voters.size() / 2; });
    if (majority == votes.end() && votes.size() < 2) continue;
    is_undecided_ = majority == votes.end();
    if (is_undecided_) break;
    agreed_ = MakeChecksum(at->first, majority->first);
    ChooseRepair(now_ms, at->second, voters);
    break;
  }
  KeepNewest(reports_);
  Compare();
  if (now_ms - asked_ms_ < kCompareEveryMs) return;
  asked_ms_ = now_ms;
  asked_index_ = last_index;
  Want(last_index);
}

void DivergenceCheck::FillRequest(peer::v1::Confirm& confirm) const {
  confirm.set_checksum_index(asked_index_);
  confirm.set_repair(repair_);
  if (agreed_.index() != 0) *confirm.mutable_agreed() = agreed_;
}

void DivergenceCheck::OnReport(uint64_t now_ms, uint64_t from,
                               const peer::v1::ConfirmResult& result) {
  const peer::v1::Checksum& checksum = result.checksum();
  // A server that has restarted has no checksum at first, and may then have another one.
  if (checksum.version() != kChecksumVersion || !result.disk_fault().empty())
    return ForgetReports(from);
  if (checksum.index() > asked_index_) return;
  reported_ms_[from] = now_ms;
  reports_[checksum.index()][from] = checksum.value();
  KeepNewest(reports_);
}

void DivergenceCheck::OnRequest(const peer::v1::Confirm& confirm) {
  Want(confirm.checksum_index());
  agreed_ = confirm.agreed();
  repair_ = confirm.repair();
  Compare();
}

void DivergenceCheck::FillReport(peer::v1::ConfirmResult& result) const {
  if (own_.empty()) return;
  *result.mutable_checksum() = MakeChecksum(own_.rbegin()->first, own_.rbegin()->second);
}

}  // namespace pharos::cluster
