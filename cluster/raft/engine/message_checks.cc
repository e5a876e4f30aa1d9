#include "cluster/raft/engine/message_checks.h"

#include <string_view>

namespace pharos::cluster {
namespace {

// Terms and indexes stay far below this, so adding to them cannot overflow.
constexpr uint64_t kTermOrIndexMax = uint64_t{1} << 62;

bool IsPeer(const RaftEngine& engine, uint64_t from, uint64_t term) {
  return from != 0 && from != engine.id() && term < kTermOrIndexMax;
}

// A term has one leader.
bool MayLead(const RaftEngine& engine, uint64_t term) {
  return term != 0 && (!engine.is_leader() || term != engine.term());
}

bool IsEntry(uint64_t index, uint32_t type, std::string_view data) {
  if (data.empty() || data.size() % RaftEngine::kEntryAlignment != 0) return false;
  if (type == static_cast<uint32_t>(EntryType::kConfiguration)) {
    return DecodeConfiguration(data).has_value();
  }
  return index > 1 && (type == static_cast<uint32_t>(EntryType::kCommand) ||
                       type == static_cast<uint32_t>(EntryType::kBarrier));
}

bool AreEntriesAcceptable(uint64_t term, const peer::v1::AppendEntries& append) {
  uint64_t index = append.prev_log_index(), entry_term = append.prev_log_term();
  if (append.types_size() != append.terms_size() || append.octets_size() != append.terms_size() ||
      index >= kTermOrIndexMax || (index == 0) != (entry_term == 0) || entry_term > term) {
    return false;
  }
  std::string_view data = append.data();
  for (int i = 0; i < append.terms_size(); ++i) {
    if (append.terms(i) == 0 || append.terms(i) < entry_term || append.terms(i) > term)
      return false;
    entry_term = append.terms(i);
    ++index;
    const std::string_view entry = data.substr(0, append.octets(i));
    if (entry.size() != append.octets(i) || !IsEntry(index, append.types(i), entry)) return false;
    data.remove_prefix(entry.size());
  }
  return data.empty();
}

}  // namespace

bool IsAcceptable(const RaftEngine& engine, uint64_t from, const peer::v1::Raft& message) {
  const uint64_t term = message.term();
  if (!IsPeer(engine, from, term)) return false;
  switch (message.message_case()) {
    case peer::v1::Raft::kAppendEntries:
      return MayLead(engine, term) && AreEntriesAcceptable(term, message.append_entries());
    case peer::v1::Raft::kAppendEntriesResult:
      // Only what was sent can be rejected. An answer from an earlier term is ignored anyway.
      return !engine.is_leader() || term != engine.term() ||
             message.append_entries_result().rejected() <= engine.last_index();
    case peer::v1::Raft::kRequestVoteResult:
      // A vote is granted for the term that was asked for.
      return !message.request_vote_result().vote_granted() || term <= engine.term() + 1;
    case peer::v1::Raft::MESSAGE_NOT_SET:
      return false;
    default:
      return true;
  }
}

bool IsAcceptable(const RaftEngine& engine, uint64_t from, const peer::v1::InstallSnapshot& info) {
  return IsPeer(engine, from, info.term()) && MayLead(engine, info.term()) &&
         info.last_term() != 0 && info.last_term() <= info.term() &&
         info.last_index() < kTermOrIndexMax && info.configuration_index() != 0 &&
         info.configuration_index() <= info.last_index() &&
         DecodeConfiguration(info.configuration()).has_value();
}

}  // namespace pharos::cluster
