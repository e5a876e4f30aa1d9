#include "cluster/raft/history_check.h"

#include <algorithm>
#include <utility>

#include "base/crc32.h"

namespace pharos::cluster {

peer::v1::Committed HistoryCheck::Describe(uint64_t index) const {
  const RaftLog& log = node_.engine.log();
  peer::v1::Committed entry;
  entry.set_index(index);
  entry.set_term(log.TermAt(index));
  if (index >= log.first_index() && index <= log.last_index() &&
      log.at(index).type == EntryType::kCommand) {
    if (const auto data = node_.engine.Read(index); data.ok()) entry.set_checksum(Crc32(**data));
  }
  return entry;
}

void HistoryCheck::BeforeMessage() {
  const RaftEngine& engine = node_.engine;
  if (engine.is_storing() && engine.followed_leader() == 0 &&
      engine.known_commit_index() != own_.index())
    own_ = Describe(engine.known_commit_index());
}

void HistoryCheck::OnRequest(const peer::v1::Confirm& confirm) {
  if (std::ranges::count(confirm.contradicted(), node_.engine.id()) > 0)
    node_.engine.StopForOtherHistory();
}

void HistoryCheck::FillRequest(peer::v1::Confirm& confirm) const {
  confirm.set_term_start(node_.ready_index);
  confirm.mutable_contradicted()->Assign(contradicted_.begin(), contradicted_.end());
}

void HistoryCheck::OnReport(uint64_t from, const peer::v1::ConfirmResult& result) {
  const peer::v1::Committed& theirs = result.committed();
  if (!node_.engine.is_leader() || result.term() != node_.engine.term() || theirs.index() == 0 ||
      std::exchange(compared_[from], theirs.index()) == theirs.index())
    return;
  const peer::v1::Committed ours = Describe(theirs.index());
  const auto differ = [](uint64_t a, uint64_t b) { return a != 0 && b != 0 && a != b; };
  if (theirs.index() > node_.engine.last_index() || differ(ours.term(), theirs.term()) ||
      differ(ours.checksum(), theirs.checksum()))
    contradicted_.insert(from);
}

void HistoryCheck::OnLeadershipChanged() {
  own_.Clear();
  compared_.clear();
  contradicted_.clear();
}

}  // namespace pharos::cluster
