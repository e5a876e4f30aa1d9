// For tests: an engine whose disk, clock and peers do what the test says, when it says so.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/check.h"
#include "cluster/raft/engine/memory_disk.h"
#include "cluster/raft/engine/raft_engine.h"

namespace pharos::cluster::test {

inline std::vector<RaftServer> Voters(const std::vector<uint64_t>& ids) {
  std::vector<RaftServer> servers;
  servers.reserve(ids.size());
  for (const uint64_t id : ids) servers.push_back({id, std::to_string(id), RaftRole::kVoter});
  return servers;
}

inline void AddEntry(peer::v1::Raft& message, uint64_t term, uint32_t type,
                     const std::string& data) {
  peer::v1::AppendEntries& append = *message.mutable_append_entries();
  append.add_terms(term);
  append.add_types(type);
  append.add_octets(static_cast<uint32_t>(data.size()));
  append.mutable_data()->append(data);
}

inline void AddConfiguration(peer::v1::Raft& message, const std::vector<RaftServer>& servers) {
  AddEntry(message, message.term(), 3, EncodeConfiguration(servers));
}

// Commands of these terms after the entry `previous`.
inline peer::v1::Raft Append(uint64_t term, uint64_t previous, uint64_t previous_term,
                             const std::vector<uint64_t>& terms, uint64_t commit = 0) {
  peer::v1::Raft message;
  message.set_term(term);
  message.mutable_append_entries()->set_prev_log_index(previous);
  message.mutable_append_entries()->set_prev_log_term(previous_term);
  message.mutable_append_entries()->set_leader_commit(commit);
  for (const uint64_t entry_term : terms) AddEntry(message, entry_term, 1, "an entry");
  return message;
}

inline peer::v1::Raft RequestVote(uint64_t term, uint64_t last_log_index, uint64_t last_log_term) {
  peer::v1::Raft message;
  message.set_term(term);
  message.mutable_request_vote()->set_last_log_index(last_log_index);
  message.mutable_request_vote()->set_last_log_term(last_log_term);
  return message;
}

inline peer::v1::Raft GrantVote(uint64_t term, bool pre_vote) {
  peer::v1::Raft message;
  message.set_term(term);
  message.mutable_request_vote_result()->set_vote_granted(true);
  message.mutable_request_vote_result()->set_pre_vote(pre_vote);
  return message;
}

inline void Ignore(const absl::Status&) {}

// Server 1, started. `content` is its disk from an earlier run, and outlives it.
class EngineHost : public RaftEngineHost {
 public:
  explicit EngineHost(const std::vector<RaftServer>& founders, LogState* content = nullptr)
      : content_(content == nullptr ? own_content_ : *content),
        disk_(
            &content_, [this] { return now_ms_; },
            [this](std::function<void()> work) { writes_.push_back(std::move(work)); }),
        engine_({.id = 1, .snapshot_entries = 1'000'000, .trailing_entries = 1}, 1, disk_, *this) {
    CHECK(engine_.Start(founders).ok());
    WriteAll();
  }
  ~EngineHost() override {
    if (!is_closed_) Close();
  }

  void Close() {
    engine_.Close([this] { is_closed_ = true; });
    WriteAll();
    while (!elsewhere.empty()) FinishSnapshot();
    CHECK(is_closed_);
  }

  // Completes the current write, or begins one. False if there is none.
  bool WriteOnce() {
    engine_.Settle();
    if (writes_.empty()) return false;
    const std::function<void()> write = std::move(writes_.front());
    writes_.pop_front();
    write();
    return true;
  }
  void WriteAll() {
    while (WriteOnce()) continue;
  }
  void Tick(int count = 1) {
    for (int i = 0; i < count; ++i) {
      now_ms_ += 100;
      engine_.Tick();
    }
  }
  void Receive(uint64_t from, const peer::v1::Raft& message) {
    engine_.Receive(from, message);
    WriteAll();
  }
  absl::Status Propose(std::string text, RaftEngine::Done done = Ignore) {
    text.resize((text.size() + 7) / 8 * 8);
    absl::Status proposed = engine_.Propose(text, std::move(done));
    WriteAll();
    return proposed;
  }
  // Wins an election with the vote of server 2.
  void Lead() {
    while (engine_.state() != RaftState::kCandidate) Tick();
    Receive(2, GrantVote(engine_.term() + 1, true));
    Receive(2, GrantVote(engine_.term(), false));
    CHECK(engine_.is_leader());
  }
  void Answer(uint64_t from, uint64_t last_index, uint64_t rejected = 0,
              uint32_t kilobytes = 32'768) {
    peer::v1::Raft answer;
    answer.set_term(engine_.term());
    answer.mutable_append_entries_result()->set_last_log_index(last_index);
    answer.mutable_append_entries_result()->set_rejected(rejected);
    answer.mutable_append_entries_result()->set_capacity(kilobytes);
    Receive(from, answer);
  }
  void BeginSnapshot() {
    engine_.RequestSnapshot();
    engine_.Settle();
  }
  void FinishSnapshot() {
    auto [work, done] = std::move(elsewhere.at(0));
    elsewhere.pop_front();
    work();
    done();
    WriteAll();
  }

  MemoryDisk& disk() { return disk_; }
  RaftEngine& engine() { return engine_; }
  LogState& content() { return content_; }
  const peer::v1::Raft& last_sent(uint64_t to) { return sent[to].at(sent[to].size() - 1); }

  void Send(uint64_t to, peer::v1::Raft message) override {
    sent[to].push_back(std::move(message));
  }
  void SendSnapshot(uint64_t, peer::v1::InstallSnapshot info,
                    std::shared_ptr<const Blob>) override {
    snapshots.push_back(std::move(info));
  }
  absl::Status Apply(uint64_t index, Octets entry) override {
    const std::string_view text = AsText(entry);
    applied[index] = std::string(text.substr(0, text.find('\0')));
    return absl::OkStatus();
  }
  ByteSource TakeImage() override {
    return [this](const ByteSink& sink) {
      return image_error.ok() ? image_write = sink("an image") : image_error;
    };
  }
  absl::Status Restore(const Blob& image) override {
    restored = *image.Read(0, image.size());
    return absl::OkStatus();
  }
  void RunElsewhere(std::function<void()> work, std::function<void()> done) override {
    elsewhere.emplace_back(std::move(work), std::move(done));
  }
  void Clear() override { applied.clear(); }

  std::map<uint64_t, std::vector<peer::v1::Raft>> sent;  // By receiver.
  std::vector<peer::v1::InstallSnapshot> snapshots;
  std::map<uint64_t, std::string> applied;
  std::string restored;
  absl::Status image_error;
  absl::Status image_write;  // The outcome of the last write of an image.
  std::deque<std::pair<std::function<void()>, std::function<void()>>> elsewhere;

 private:
  uint64_t now_ms_ = 1'000;
  bool is_closed_ = false;
  LogState own_content_;
  LogState& content_;
  std::deque<std::function<void()>> writes_;
  MemoryDisk disk_;
  RaftEngine engine_;
};

}  // namespace pharos::cluster::test
