// Who is in a pool and alive: SWIM (Das et al., DSN 2002) with the suspicion and local health of
// Lifeguard (Dadgar et al., DSN-W 2018), as HashiCorp's memberlist 0.2 speaks it on the wire. Start
// reading at Receive and Tick in swim.cc.
//
// Nothing here waits, opens a socket or asks for the time: what happens is put in with the time it
// happens at, and what is to be done is taken out. Times are of a clock that never jumps.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "base/containers/deadline_queue.h"
#include "base/log/log.h"
#include "base/random.h"
#include "base/sockets/ip_address.h"
#include "base/times.h"
#include "cluster/gossip/broadcast_queue.h"
#include "cluster/gossip/profile.h"
#include "cluster/gossip/suspicion.h"
#include "cluster/gossip/wire/messages.h"

namespace pharos::gossip {

// A node as this one knows it.
struct SwimNode {
  std::string name;
  std::string address_octets;  // As received.
  SocketAddress address;
  std::string meta;
  Versions versions;
  bool reads_envelopes = false;
  // If it does not: where its last ping came from, which differs from `address` behind NAT.
  std::optional<SocketAddress> source;
  uint32_t incarnation = 0;
  NodeStatus status = NodeStatus::kDead;
  MonotonicTime status_since;
  // While it is suspect.
  std::unique_ptr<Suspicion> suspicion;
};

inline bool IsUp(const SwimNode& node) {
  return node.status == NodeStatus::kAlive || node.status == NodeStatus::kSuspect;
}

// The layer above. Called from within the calls of Swim, whose state then is consistent.
class SwimDelegate {
 public:
  virtual ~SwimDelegate() = default;

  // Why a node may not be in this pool; empty if it may. Asked of every claim of being alive.
  virtual std::string WhyNotAdmitted(const Alive& claim) = 0;
  // The same of a whole push/pull that joins.
  virtual std::string WhyNotMerged(std::span<const NodeState> nodes) = 0;
  // Why the sender of any push/pull is in a pool that must stay apart from this one; empty if it is
  // not. Nothing of its state is used, and it is not sent ours.
  virtual std::string WhyForeign(std::span<const NodeState>) { return {}; }
  // Whether a node with this metadata sends and reads MessageType::kEnvelope (swim_envelopes.cc).
  virtual bool ReadsEnvelopes(const std::string& /*meta*/) { return false; }
  // Whether a claim with another address is of the very node that is known by the name.
  virtual bool IsSameNode(const SwimNode& known, const Alive& claim) = 0;

  virtual void OnJoin(const SwimNode& node, MonotonicTime now) = 0;  // New, or back.
  virtual void OnUpdate(const SwimNode& node,
                        MonotonicTime now) = 0;  // Another address or metadata.
  // Its status is kDead or kLeft.
  virtual void OnLeave(const SwimNode& node, MonotonicTime now) = 0;
  virtual void OnForgotten(const std::string& name) = 0;
  // Two nodes claim a name.
  virtual void OnConflict(const SwimNode& known, const Alive& claim, MonotonicTime now) = 0;
  virtual void OnUserMessage(Octets message, MonotonicTime now) = 0;

  virtual std::string LocalState(bool join) = 0;
  virtual void MergeRemoteState(Octets state, bool join, MonotonicTime now) = 0;
  // What acks carry, and what came of the probes of others by way of it.
  virtual std::string AckPayload() = 0;
  virtual void OnRoundTrip(const SwimNode& node, absl::Duration round_trip,
                           std::string_view payload) = 0;
  // Messages to go with others, whole with their octet of type: at most `octets` with
  // kCompoundPartOctets each.
  virtual void TakeBroadcasts(size_t octets, std::vector<std::string>& taken) = 0;
  // How an exchange of state that was asked for ended.
  virtual void OnExchanged(uint64_t exchange, const absl::Status& status, MonotonicTime now) = 0;
};

struct SwimOptions {
  std::string name;
  SocketAddress address;  // Where others reach this node.
  std::string meta;
  Versions versions;
  Profile profile;
  // What layers around a packet add to it.
  std::function<size_t()> overhead_octets = [] { return size_t{0}; };
};

// What is to be done, in order.
struct SendPacket {
  SocketAddress to;
  std::string message;
  bool with_crc = false;  // The receiver knows it.
};
// A connection to open for one question and its answer (OnStreamAnswer), or its failure, within the
// time.
struct Dial {
  uint64_t id = 0;
  SocketAddress to;
  std::string request;
  absl::Duration timeout;
};
struct Note {
  LogLevel level = LogLevel::kInfo;
  std::string text;
};
struct SwimOutputs {
  std::vector<SendPacket> packets;
  std::vector<Dial> dials;
  std::vector<Note> notes;
  std::vector<std::string> reached_by;  // The nodes whose ack for TestAddress has arrived.
};

struct SwimCounters {
  uint64_t probes = 0, probes_failed = 0, probes_indirect = 0;
  uint64_t tcp_only = 0;         // Probes that only TCP answered: UDP is broken.
  uint64_t suspected_by_us = 0;  // Accusations of ours.
  uint64_t suspected_by_others = 0;
  uint64_t confirmations = 0;
  uint64_t refuted = 0;     // Accusations of us.
  uint64_t dead_by_us = 0;  // Suspicions of ours that ran out.
  uint64_t flaps = 0;
  uint64_t messages_malformed = 0, messages_unknown = 0, messages_received = 0;
  uint64_t streams_received = 0, acks_received = 0;
  uint64_t relays_refused = 0;
  uint64_t exchanges_in = 0, exchanges_out = 0, exchanges_refused = 0;
  uint64_t conflicts = 0;
  uint64_t nodes_refused = 0;  // Beyond kNodesMax.
  uint64_t stalls = 0;         // Times that this process did not get to run.
  absl::Duration stalled;
};

class Swim {
 public:
  // The most nodes of a pool; further ones are refused.
  static constexpr size_t kNodesMax = 100'000;
  // Pings that others asked us to send and that wait for an answer.
  static constexpr size_t kRelaysMax = 1024;
  static constexpr size_t kPacketOctets = 1400;
  static constexpr size_t kAccusationsMax = 256;

  // `delegate` outlives this. `now` is when it starts.
  Swim(SwimOptions options, SwimDelegate& delegate, uint64_t seed, MonotonicTime now);
  Swim(const Swim&) = delete;
  Swim& operator=(const Swim&) = delete;

  // Inputs.

  // A packet without its layers of label and encryption. False if it was refused, as its sender is
  // not known to be in this pool.
  bool Receive(const SocketAddress& from, Octets packet, MonotonicTime now);
  // The message of a stream that another node opened. Returns what to answer; empty for nothing, an
  // error for what the other side is to be told.
  absl::StatusOr<std::string> ReceiveStream(Octets message, MonotonicTime now);
  // How a Dial ended: with a message without its layers, or an error.
  void OnStreamAnswer(uint64_t dial, const absl::StatusOr<std::string>& answer, MonotonicTime now);
  // Whatever is due. To be called at next_deadline(), after what is in the sockets was put in.
  void Tick(MonotonicTime now);
  MonotonicTime next_deadline() const;
  // To be called before that, after each input. Leaves out the gossip interval while neither this
  // nor the delegate has a use for it.
  void PauseIfIdle(bool is_delegate_idle, MonotonicTime now);

  // Exchanges state with a node, which joins its pool; delegate.OnExchanged tells of the end.
  // With a `name`, only if that node still has the address: another might be of another cluster.
  uint64_t Join(const SocketAddress& address, MonotonicTime now, const std::string& name = "");
  // Asks any node, even a dead one, for an ack at this node's advertised address. The ping carries
  // no news, and its outcome changes no node's state. `also_tcp` shows whether the keys differ.
  void TestAddress(const std::string& name, const SocketAddress& address, bool also_tcp);
  // New metadata of this node.
  void SetMeta(std::string meta, MonotonicTime now);
  // Says that this node leaves; it does not come back. The id is of BroadcastQueue.
  uint64_t Leave(MonotonicTime now);
  bool IsBroadcast(uint64_t id) const { return !broadcasts_.Contains(id); }
  // A message of the layer above to one node, its octet of type 8 not yet before it.
  void SendUser(const SocketAddress& to, std::string_view message);

  // Outputs. Taken after every input.
  SwimOutputs TakeOutputs() { return std::exchange(outputs_, {}); }

  // State.
  const SwimOptions& options() const { return options_; }
  // Another node of the same name and id answers where this one was before: its disk was copied.
  bool is_copy() const { return former_place_ && former_place_->taken; }
  // Whether another node has probed this one, and so has accepted its name and address.
  bool is_in_pool() const { return is_in_pool_; }
  const SwimNode& self() const { return *self_; }
  const SwimNode* Find(std::string_view name) const;
  // Alive, suspected, and dead ones that are not yet forgotten.
  size_t node_count() const { return nodes_.size(); }
  size_t alive_count() const;  // With suspected ones.
  void ForEachNode(const std::function<void(const SwimNode&)>& visit) const;
  // Random alive nodes that `fits`, this one not among them.
  std::vector<const SwimNode*> ChooseNodes(size_t count,
                                           const std::function<bool(const SwimNode&)>& fits);
  // 0: healthy; up to awareness_multiplier - 1 (Lifeguard section IV-A).
  int health_score() const { return health_score_; }
  bool leaving() const { return leaving_; }
  const SwimCounters& counters() const { return counters_; }
  // How often who accused whom, as far as kept.
  const std::map<std::pair<std::string, std::string>, uint64_t>& accusations() const {
    return accusations_;
  }
  // Says nothing more of what it knows by now, for pools that know it (simulation).
  void DropBroadcasts() { broadcasts_.Clear(); }
  size_t broadcasts_waiting() const { return broadcasts_.size(); }
  uint64_t broadcasts_dropped() const { return broadcasts_.dropped(); }

 private:
  static constexpr size_t kAddressTestsMax = 64;

  struct Probe {
    uint32_t sequence = 0;
    std::string node;
    MonotonicTime start, timeout, deadline;
    bool widened = false;  // Others and TCP were asked.
    int nacks_wanted = 0, nacks = 0;
    uint64_t dial = 0;
    bool tcp_answered = false;
  };
  // A ping for another node.
  struct Relay {
    SocketAddress asker;
    uint32_t asked_sequence = 0;
    bool nack = false;
  };
  enum class DialKind { kPing, kExchange, kIdentify, kJoin };
  // Suspected nodes by when they are dead; of one time, by name, so that a run can be repeated.
  struct SuspectOrder {
    bool operator()(const std::pair<MonotonicTime, SwimNode*>& a,
                    const std::pair<MonotonicTime, SwimNode*>& b) const {
      return a.first != b.first ? a.first < b.first : a.second->name < b.second->name;
    }
  };
  using SuspectQueue = std::set<std::pair<MonotonicTime, SwimNode*>, SuspectOrder>;

  // Packets.
  void ReceiveMessage(const SocketAddress& from, Octets message, MonotonicTime now);
  template <typename T>
  std::optional<T> Decode(Octets message);
  void ReceivePing(const SocketAddress& from, const Ping& ping, MonotonicTime now);
  // Joins the pool of a node that knows this one, unless it is known here: this one has begun anew
  // at its old place, where the others still ping it.
  void MeetStranger(const std::string& name, const SocketAddress& address, MonotonicTime now);
  void ReceiveIndirectPing(const SocketAddress& from, const IndirectPing& ping, MonotonicTime now);
  void ReceiveAck(const Ack& ack, MonotonicTime now);
  void ReceiveNack(const Nack& nack);
  // A message with what goes along with it.
  void SendWithBroadcasts(const SocketAddress& to, std::string message);
  void Send(const SocketAddress& to, std::vector<std::string> messages, bool with_crc);
  std::vector<std::string> TakeBroadcasts(size_t octets);

  // Envelopes. A plain node is one that does not read them.
  bool IsPlain(const SocketAddress& address) const;
  std::string Envelop(const SocketAddress& to, std::string message) const;
  void IndexPlain(const SwimNode& node);
  void UnindexPlain(const SwimNode& node);
  // The node of this pool that a ping without an envelope names as its source; null if none.
  SwimNode* FindSender(const Ping& ping);
  // The messages of a packet without an envelope, from an address that is not a plain node's.
  bool ReceiveFromStranger(const SocketAddress& from, const std::vector<std::string>& messages,
                           MonotonicTime now);

  // States of nodes.
  void HandleAlive(const Alive& claim, MonotonicTime now, bool own = false);
  void HandleSuspect(const Suspect& suspect, MonotonicTime now);
  void HandleDead(const Dead& dead, MonotonicTime now);
  bool AcceptsAddress(const SwimNode& node, const Alive& claim);
  SwimNode* AddNode(const Alive& claim, MonotonicTime now);
  void Refute(uint32_t accused);
  // Others know this node at another address. Unless somebody answers there, it has moved.
  void AskFormerPlace(const Alive& claim, const SocketAddress& address, MonotonicTime now);
  void PingFormerPlace(MonotonicTime now);
  void BroadcastSelf();
  void SetStatus(SwimNode& node, NodeStatus status, MonotonicTime now);
  void StopSuspecting(SwimNode& node);
  void CountAccusation(const std::string& from, const std::string& node);

  // Timers.
  void NoticeStall(MonotonicTime now);
  void StartProbe(MonotonicTime now);
  SwimNode* NextToProbe(MonotonicTime now);
  void WidenProbe(MonotonicTime now);
  void FailProbe(MonotonicTime now);
  void EndProbe(int health_delta);
  void EndRelays(MonotonicTime now);
  void EndSuspicions(MonotonicTime now);
  void ForgetTheDead(MonotonicTime now);
  void Gossip(MonotonicTime now);
  void ExchangeState(MonotonicTime now);
  absl::Duration push_pull_interval() const;
  void OnIdentified(uint64_t dial, Octets answer, MonotonicTime now);
  void AddHealth(int delta);

  // Exchanges.
  std::string EncodeState(bool join);
  absl::Status Merge(const PushPull& state, MonotonicTime now);
  absl::Status CheckVersions(std::span<const NodeState> nodes) const;
  uint64_t AddDial(DialKind kind, const SocketAddress& to, std::string request,
                   absl::Duration timeout);

  template <typename Fits>
  std::vector<SwimNode*> Choose(size_t count, Fits fits);
  absl::Duration RandomPart(absl::Duration of);
  void AddNote(LogLevel level, std::string text) {
    outputs_.notes.push_back({level, std::move(text)});
  }

  SwimOptions options_;
  SwimDelegate& delegate_;
  MonotonicTime started_;
  Random random_;
  SwimOutputs outputs_;
  SwimCounters counters_;

  // By name; the keys are the nodes' own names.
  absl::flat_hash_map<absl::string_view, std::unique_ptr<SwimNode>> nodes_;
  SwimNode* self_ = nullptr;
  const bool uses_envelopes_;
  absl::flat_hash_map<SocketAddress, const SwimNode*> plain_;  // By `address` and by `source`.
  std::vector<SwimNode*> probe_order_;                         // All nodes, in random order.
  size_t next_to_probe_ = 0;
  SuspectQueue suspects_;
  size_t not_alive_count_ = 0;  // Dead and left ones.
  BroadcastQueue broadcasts_;
  bool leaving_ = false;
  int health_score_ = 0;

  uint32_t next_sequence_ = 0;
  std::optional<Probe> probe_;
  struct FormerPlace {
    Alive claim;
    SocketAddress address;
    std::set<uint32_t> sequences = {};  // Of the pings there.
    MonotonicTime deadline;
    bool is_plain = false;
    bool taken = false;  // Somebody answered: this node is a copy of that one.
  };
  std::optional<FormerPlace> former_place_;
  std::map<uint32_t, std::string> address_tests_;  // The latest unanswered ones, by sequence.
  bool is_in_pool_ = false;
  bool is_name_taken_ = false;  // By a node with another ID, at some time since the start.
  DeadlineQueue<uint32_t, Relay> relays_;  // By our own sequence number.
  uint64_t next_dial_ = 1;
  bool is_paused_ = false;
  std::map<uint64_t, DialKind> dials_;
  std::map<uint64_t, SocketAddress> identifying_;  // Where the dials of kIdentify go.
  MonotonicTime next_probe_, next_gossip_, next_push_pull_,
      next_meeting_ = MonotonicTime::InfinitePast();
  std::map<std::pair<std::string, std::string>, uint64_t> accusations_;
};

}  // namespace pharos::gossip
