#include "cluster/raft/engine/raft_messages.h"

#include <string_view>

#include "base/check.h"

namespace pharos::cluster {
namespace {

constexpr unsigned char kMessageVersion = 2;
constexpr unsigned char kResultVersion = 1;

raft_buffer BorrowBuffer(std::string_view bytes) {
  return {.base = const_cast<char*>(bytes.data()), .len = bytes.size()};
}

}  // namespace

peer::v1::Raft MessageToProto(const raft_message& message) {
  peer::v1::Raft out;
  switch (message.type) {
    case RAFT_REQUEST_VOTE: {
      const raft_request_vote& from = message.request_vote;
      out.set_term(from.term);
      auto& to = *out.mutable_request_vote();
      to.set_last_log_index(from.last_log_index);
      to.set_last_log_term(from.last_log_term);
      to.set_disrupt_leader(from.disrupt_leader);
      to.set_pre_vote(from.pre_vote);
      break;
    }
    case RAFT_REQUEST_VOTE_RESULT: {
      const raft_request_vote_result& from = message.request_vote_result;
      out.set_term(from.term);
      auto& to = *out.mutable_request_vote_result();
      to.set_vote_granted(from.vote_granted);
      to.set_pre_vote(from.pre_vote);
      to.set_features(from.features);
      to.set_capacity(from.capacity);
      break;
    }
    case RAFT_APPEND_ENTRIES: {
      const raft_append_entries& from = message.append_entries;
      out.set_term(from.term);
      auto& to = *out.mutable_append_entries();
      to.set_prev_log_index(from.prev_log_index);
      to.set_prev_log_term(from.prev_log_term);
      to.set_leader_commit(from.leader_commit);
      break;
    }
    case RAFT_APPEND_ENTRIES_RESULT: {
      const raft_append_entries_result& from = message.append_entries_result;
      out.set_term(from.term);
      auto& to = *out.mutable_append_entries_result();
      to.set_rejected(from.rejected);
      to.set_last_log_index(from.last_log_index);
      to.set_features(from.features);
      to.set_capacity(from.capacity);
      break;
    }
    case RAFT_TIMEOUT_NOW: {
      const raft_timeout_now& from = message.timeout_now;
      out.set_term(from.term);
      out.mutable_timeout_now()->set_last_log_index(from.last_log_index);
      out.mutable_timeout_now()->set_last_log_term(from.last_log_term);
      break;
    }
    case RAFT_INSTALL_SNAPSHOT:
      break;
  }
  return out;
}

raft_message MessageFromProto(const peer::v1::Raft& message, uint64_t from,
                              std::vector<raft_entry>& entries) {
  raft_message to{};  // NOLINT(bugprone-invalid-enum-default-initialization): set below.
  to.server_id = from;
  to.server_address = "";
  switch (message.message_case()) {
    case peer::v1::Raft::kRequestVote: {
      const auto& vote = message.request_vote();
      to.type = RAFT_REQUEST_VOTE;
      to.request_vote = {.version = kMessageVersion,
                         .term = message.term(),
                         .candidate_id = from,
                         .last_log_index = vote.last_log_index(),
                         .last_log_term = vote.last_log_term(),
                         .disrupt_leader = vote.disrupt_leader(),
                         .pre_vote = vote.pre_vote()};
      return to;
    }
    case peer::v1::Raft::kRequestVoteResult: {
      const auto& result = message.request_vote_result();
      to.type = RAFT_REQUEST_VOTE_RESULT;
      to.request_vote_result = {.version = kMessageVersion,
                                .term = message.term(),
                                .vote_granted = result.vote_granted(),
                                .pre_vote = result.pre_vote(),
                                .features = static_cast<uint16_t>(result.features()),
                                .capacity = static_cast<uint16_t>(result.capacity())};
      return to;
    }
    case peer::v1::Raft::kAppendEntries: {
      const auto& append = message.append_entries();
      std::string_view data = append.data();
      entries.reserve(static_cast<size_t>(append.terms_size()));
      for (int i = 0; i < append.terms_size(); ++i) {
        entries.push_back(BorrowEntry(append.terms(i), static_cast<int>(append.types(i)),
                                      data.substr(0, append.octets(i)), i == 0));
        entries.back().batch = entries.front().batch;
        data.remove_prefix(append.octets(i));
      }
      to.type = RAFT_APPEND_ENTRIES;
      to.append_entries = {.version = 0,
                           .term = message.term(),
                           .prev_log_index = append.prev_log_index(),
                           .prev_log_term = append.prev_log_term(),
                           .leader_commit = append.leader_commit(),
                           .entries = entries.data(),
                           .n_entries = static_cast<unsigned>(entries.size())};
      return to;
    }
    case peer::v1::Raft::kAppendEntriesResult: {
      const auto& result = message.append_entries_result();
      to.type = RAFT_APPEND_ENTRIES_RESULT;
      to.append_entries_result = {.version = kResultVersion,
                                  .term = message.term(),
                                  .rejected = result.rejected(),
                                  .last_log_index = result.last_log_index(),
                                  .features = static_cast<uint16_t>(result.features()),
                                  .capacity = static_cast<uint16_t>(result.capacity())};
      return to;
    }
    case peer::v1::Raft::kTimeoutNow:
      to.type = RAFT_TIMEOUT_NOW;
      to.timeout_now = {.version = 0,
                        .term = message.term(),
                        .last_log_index = message.timeout_now().last_log_index(),
                        .last_log_term = message.timeout_now().last_log_term()};
      return to;
    case peer::v1::Raft::MESSAGE_NOT_SET:
      break;
  }
  return to;
}

raft_entry BorrowEntry(uint64_t term, int type, std::string_view bytes, bool is_first) {
  return {.term = term,
          .type = static_cast<raft_entry_type>(type),
          .buf = BorrowBuffer(bytes),
          .batch = is_first ? raft_malloc(1) : nullptr};
}

raft_configuration ToLibraftConfiguration(std::string_view bytes) {
  const raft_buffer buffer = BorrowBuffer(bytes);
  raft_configuration configuration;
  CHECK(raft_configuration_decode(&buffer, &configuration) == 0);
  return configuration;
}

}  // namespace pharos::cluster
