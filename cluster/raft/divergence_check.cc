#include "cluster/raft/divergence_check.h"

#include <algorithm>

#include "cluster/raft/state_checksum.h"

namespace pharos::cluster {
namespace {

constexpr uint64_t kCompareEveryMs = 1'000;
constexpr size_t kIndexesKept = 64;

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
  (own->second == agreed_.value() ? verified_at_ : diverged_at_) = own->first;
}

void DivergenceCheck::Lead(uint64_t now_ms, uint64_t last_index, const std::set<uint64_t>& voters) {
  if (voters.size() < 2) {
    is_undecided_ = false;
    return;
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
    if (!is_undecided_) agreed_ = MakeChecksum(at->first, majority->first);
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
  if (agreed_.index() != 0) *confirm.mutable_agreed() = agreed_;
}

void DivergenceCheck::OnReport(uint64_t from, const peer::v1::Checksum& checksum) {
  if (checksum.version() != kChecksumVersion || checksum.index() > asked_index_) return;
  reports_[checksum.index()][from] = checksum.value();
  KeepNewest(reports_);
}

void DivergenceCheck::OnRequest(const peer::v1::Confirm& confirm) {
  Want(confirm.checksum_index());
  if (confirm.has_agreed()) agreed_ = confirm.agreed();
  Compare();
}

void DivergenceCheck::FillReport(peer::v1::ConfirmResult& result) const {
  if (own_.empty()) return;
  *result.mutable_checksum() = MakeChecksum(own_.rbegin()->first, own_.rbegin()->second);
}

}  // namespace pharos::cluster
