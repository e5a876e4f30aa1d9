#include "cluster/raft/message_checks.h"

#include <set>
#include <string_view>

namespace pharos::cluster {
namespace {

// Terms and indexes stay far below this, so adding to them cannot overflow.
constexpr uint64_t kTermOrIndexMax = uint64_t{1} << 62;

// Removes a little-endian number from the front. False if `bytes` is too short.
bool TakeNumber(std::string_view& bytes, size_t size, uint64_t& number) {
  if (bytes.size() < size) return false;
  number = 0;
  for (size_t i = size; i-- > 0;) number = number << 8 | static_cast<uint8_t>(bytes[i]);
  bytes.remove_prefix(size);
  return true;
}

// A format byte, the number of servers, and for each its ID, its address with a NUL, and its role.
bool IsConfiguration(std::string_view bytes) {
  uint64_t format = 0, count = 0;
  if (!TakeNumber(bytes, 1, format) || format != 1 || !TakeNumber(bytes, 8, count)) return false;
  std::set<uint64_t> ids;
  std::set<std::string_view> addresses;
  bool has_voter = false;
  for (uint64_t i = 0; i < count; ++i) {
    uint64_t id = 0, role = 0;
    if (!TakeNumber(bytes, 8, id) || id == 0 || !ids.insert(id).second) return false;
    const size_t end = bytes.find('\0');
    if (end == std::string_view::npos || !addresses.insert(bytes.substr(0, end)).second) {
      return false;
    }
    bytes.remove_prefix(end + 1);
    if (!TakeNumber(bytes, 1, role) || role > RAFT_SPARE) return false;
    has_voter = has_voter || role == RAFT_VOTER;
  }
  return has_voter;
}

bool IsPeer(const struct raft& raft, uint64_t from, uint64_t term) {
  return from != 0 && from != raft.id && term < kTermOrIndexMax;
}

// A term has one leader.
bool MayLead(const struct raft& raft, uint64_t term) {
  return term != 0 && (raft.state != RAFT_LEADER || term != raft.current_term);
}

bool ContradictsCommitted(const struct raft& raft, uint64_t index, uint64_t term) {
  if (index == 0 || index > raft.commit_index) return false;
  const uint64_t own = TrailTermOf(&raft.trail, index);
  return own != 0 && own != term;
}

bool AreEntriesAcceptable(const struct raft& raft, uint64_t term,
                          const peer::v1::AppendEntries& append) {
  uint64_t index = append.prev_log_index(), entry_term = append.prev_log_term();
  if (index >= kTermOrIndexMax || (index == 0) != (entry_term == 0) || entry_term > term) {
    return false;
  }
  // A former leader's entries may differ; libraft rejects them by the term, and tells it so.
  const bool is_current = term >= raft.current_term;
  if (is_current && ContradictsCommitted(raft, index, entry_term)) return false;
  std::string_view data = append.data();
  for (int i = 0; i < append.terms_size(); ++i) {
    if (append.terms(i) == 0 || append.terms(i) < entry_term || append.terms(i) > term)
      return false;
    entry_term = append.terms(i);
    if (is_current && ContradictsCommitted(raft, ++index, entry_term)) return false;
    const std::string_view entry = data.substr(0, append.octets(i));
    if (entry.empty() || (append.types(i) == RAFT_CHANGE && !IsConfiguration(entry))) return false;
    data.remove_prefix(entry.size());
  }
  return true;
}

}  // namespace

bool IsAcceptable(const struct raft& raft, uint64_t from, const peer::v1::Raft& message) {
  const uint64_t term = message.term();
  if (!IsPeer(raft, from, term)) return false;
  switch (message.message_case()) {
    case peer::v1::Raft::kAppendEntries:
      return MayLead(raft, term) && AreEntriesAcceptable(raft, term, message.append_entries());
    case peer::v1::Raft::kAppendEntriesResult:
      // Only what was sent can be rejected. An answer from an earlier term is ignored anyway.
      return raft.state != RAFT_LEADER || term != raft.current_term ||
             message.append_entries_result().rejected() <=
                 raft_last_index(const_cast<struct raft*>(&raft));
    case peer::v1::Raft::kRequestVoteResult:
      // A vote is granted for the term that was asked for.
      return !message.request_vote_result().vote_granted() || term <= raft.current_term + 1;
    default:
      return true;
  }
}

bool IsAcceptable(const struct raft& raft, uint64_t from, const peer::v1::InstallSnapshot& info) {
  return IsPeer(raft, from, info.term()) && MayLead(raft, info.term()) && info.last_term() != 0 &&
         info.last_term() <= info.term() && info.last_index() < kTermOrIndexMax &&
         info.configuration_index() != 0 && info.configuration_index() <= info.last_index() &&
         (info.term() < raft.current_term ||
          !ContradictsCommitted(raft, info.last_index(), info.last_term())) &&
         IsConfiguration(info.configuration());
}

}  // namespace pharos::cluster
