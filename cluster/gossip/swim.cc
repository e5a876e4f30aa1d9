#include "cluster/gossip/swim.h"

#include <algorithm>
#include <cmath>

#include "absl/strings/str_format.h"
#include "cluster/gossip/wire/packet.h"

namespace pharos::gossip {
namespace {

constexpr size_t kBroadcastsMax = 1 << 20;
// A turn that comes so late was kept from running.
constexpr absl::Duration kStallMin = absl::Milliseconds(100);
constexpr int kExchangesUnscaled = 32;
constexpr absl::Duration kSettling = absl::Minutes(1);
// Strangers are met by whole exchanges of state.
constexpr int kProbesBetweenMeetings = 5;

// A null version is one that nobody said.
bool SpeaksOf(const std::optional<Versions>& versions) {
  return versions && versions->protocol_min != 0 && versions->protocol_max != 0 &&
         versions->protocol_min <= versions->protocol_max;
}

}  // namespace

Swim::Swim(SwimOptions options, SwimDelegate& delegate, uint64_t seed, MonotonicTime now)
    : options_(std::move(options)),
      delegate_(delegate),
      started_(now),
      random_(seed),
      uses_envelopes_(delegate.ReadsEnvelopes(options_.meta)),
      broadcasts_(options_.profile.retransmit_multiplier, kBroadcastsMax) {
  const Profile& profile = options_.profile;
  next_probe_ = now + RandomPart(profile.probe_interval);
  next_gossip_ = now + RandomPart(profile.gossip_interval);
  next_push_pull_ = now + RandomPart(profile.push_pull_interval);
  const Alive claim{.incarnation = 1,
                    .node = options_.name,
                    .address = PackAddress(options_.address.ip),
                    .port = options_.address.port,
                    .meta = options_.meta,
                    .versions = options_.versions.Pack()};
  HandleAlive(claim, now, true);
}

// Packets in.

bool Swim::Receive(const SocketAddress& from, Octets packet, MonotonicTime now) {
  NoticeStall(now);
  const auto receive = [&](Octets message) { ReceiveMessage(from, message, now); };
  const bool is_plain = IsPlain(from);
  std::vector<std::string> from_stranger;
  const bool good = ForEachMessage(packet, [&](Octets message) {
    if (uses_envelopes_ && TypeOf(message) == MessageType::kEnvelope) {
      if (!ForEachMessage(message.subspan(1), receive)) ++counters_.messages_malformed;
    } else if (is_plain) {
      receive(message);
    } else {
      from_stranger.emplace_back(AsText(message));
    }
  });
  if (!good) ++counters_.messages_malformed;
  return from_stranger.empty() || ReceiveFromStranger(from, from_stranger, now);
}

template <typename T>
std::optional<T> Swim::Decode(Octets message) {
  std::optional<T> decoded = DecodeRecord<T>(message.subspan(1));
  if (!decoded) ++counters_.messages_malformed;
  return decoded;
}

void Swim::ReceiveMessage(const SocketAddress& from, Octets message, MonotonicTime now) {
  ++counters_.messages_received;
  switch (TypeOf(message)) {
    case MessageType::kPing:
      if (const auto ping = Decode<Ping>(message)) ReceivePing(from, *ping, now);
      return;
    case MessageType::kIndirectPing:
      if (const auto ping = Decode<IndirectPing>(message)) ReceiveIndirectPing(from, *ping, now);
      return;
    case MessageType::kAck:
      if (const auto ack = Decode<Ack>(message)) ReceiveAck(*ack, now);
      return;
    case MessageType::kNack:
      if (const auto nack = Decode<Nack>(message)) ReceiveNack(*nack);
      return;
    case MessageType::kSuspect:
      if (const auto suspect = Decode<Suspect>(message)) {
        ++counters_.suspected_by_others;
        HandleSuspect(*suspect, now);
      }
      return;
    case MessageType::kAlive:
      if (const auto alive = Decode<Alive>(message)) HandleAlive(*alive, now);
      return;
    case MessageType::kDead:
      if (const auto dead = Decode<Dead>(message)) HandleDead(*dead, now);
      return;
    case MessageType::kUser:
      if (message.size() > 1) delegate_.OnUserMessage(message.subspan(1), now);
      return;
    default:
      ++counters_.messages_unknown;
  }
}

void Swim::ReceivePing(const SocketAddress& from, const Ping& ping, MonotonicTime now) {
  if (!ping.node.empty() && ping.node != options_.name) return;
  const std::optional<IpAddress> source = ParseAddress(ping.source_address);
  const bool given = source && ping.source_port != 0;
  is_in_pool_ |= !ping.node.empty() && ping.source_node != options_.name;
  if (given && ping.source_node == options_.name &&
      SocketAddress{*source, ping.source_port} != self_->address) {
    // A copy of this node that looks whether it is one (AskFormerPlace).
    ++counters_.conflicts;
    delegate_.OnConflict(*self_,
                         {.incarnation = 0,
                          .node = ping.source_node,
                          .address = ping.source_address,
                          .port = ping.source_port,
                          .meta = {},
                          .versions = {}},
                         now);
  }
  SendWithBroadcasts(given ? SocketAddress{*source, ping.source_port} : from,
                     EncodeMessage(MessageType::kAck, Ack{.sequence = ping.sequence,
                                                          .payload = delegate_.AckPayload()}));
  if (given && !ping.source_node.empty()) {
    MeetStranger(ping.source_node, {*source, ping.source_port}, now);
  }
}

void Swim::MeetStranger(const std::string& name, const SocketAddress& address, MonotonicTime now) {
  if (nodes_.contains(name) || nodes_.size() >= kNodesMax || leaving_ || now < next_meeting_) {
    return;
  }
  next_meeting_ = now + kProbesBetweenMeetings * options_.profile.probe_interval;
  Join(address, now);
}

void Swim::ReceiveIndirectPing(const SocketAddress& from, const IndirectPing& ping,
                               MonotonicTime now) {
  const std::optional<IpAddress> target = ParseAddress(ping.target);
  if (!target) {
    ++counters_.messages_malformed;
    return;
  }
  if (relays_.size() >= kRelaysMax) {
    ++counters_.relays_refused;
    return;
  }
  const std::optional<IpAddress> source = ParseAddress(ping.source_address);
  const bool given = source && ping.source_port != 0;
  const uint32_t sequence = ++next_sequence_;
  const MonotonicTime deadline = now + options_.profile.probe_timeout;
  relays_.Set(sequence, deadline,
              {.asker = given ? SocketAddress{*source, ping.source_port} : from,
               .asked_sequence = ping.sequence,
               .nack = ping.nack});
  const uint16_t port = ping.port != 0 ? ping.port : options_.address.port;
  SendWithBroadcasts(
      {*target, port},
      EncodeMessage(MessageType::kPing, Ping{.sequence = sequence,
                                             .node = ping.node,
                                             .source_address = PackAddress(options_.address.ip),
                                             .source_port = options_.address.port,
                                             .source_node = options_.name}));
}

void Swim::ReceiveAck(const Ack& ack, MonotonicTime now) {
  ++counters_.acks_received;
  if (const auto test = address_tests_.extract(ack.sequence))
    return outputs_.reached_by.push_back(test.mapped());
  if (former_place_ && former_place_->sequences.contains(ack.sequence)) {
    former_place_->sequences.clear();
    former_place_->taken = true;
    ++counters_.conflicts;
    return delegate_.OnConflict(*self_, former_place_->claim, now);
  }
  if (probe_ && probe_->sequence == ack.sequence) {
    // What comes by way of others has no payload, and its time says nothing.
    SwimNode* const node = nodes_.contains(probe_->node) ? nodes_[probe_->node].get() : nullptr;
    if (node != nullptr && (!probe_->widened || !ack.payload.empty())) {
      delegate_.OnRoundTrip(*node, now - probe_->start, ack.payload);
    }
    return EndProbe(-1);
  }
  const std::optional<Relay> relay = relays_.Take(ack.sequence);
  if (!relay) return;
  Send(relay->asker,
       {EncodeMessage(MessageType::kAck, Ack{.sequence = relay->asked_sequence, .payload = {}})},
       false);
}

void Swim::ReceiveNack(const Nack& nack) {
  if (probe_ && probe_->sequence == nack.sequence) ++probe_->nacks;
}

// Packets out.

std::vector<std::string> Swim::TakeBroadcasts(size_t octets) {
  std::vector<std::string> messages;
  const size_t used = broadcasts_.Take(kCompoundPartOctets, octets, node_count(), messages);
  delegate_.TakeBroadcasts(octets - used, messages);
  return messages;
}

void Swim::SendWithBroadcasts(const SocketAddress& to, std::string message) {
  const size_t used =
      kCompoundHeadOctets + kCompoundPartOctets + options_.overhead_octets() + message.size();
  std::vector<std::string> messages =
      TakeBroadcasts(kPacketOctets > used ? kPacketOctets - used : 0);
  messages.insert(messages.begin(), std::move(message));
  Send(to, std::move(messages), false);
}

void Swim::Send(const SocketAddress& to, std::vector<std::string> messages, bool with_crc) {
  for (size_t begin = 0; begin < messages.size(); begin += kCompoundPartsMax) {
    const std::span<const std::string> part = std::span<const std::string>(messages).subspan(
        begin, std::min(kCompoundPartsMax, messages.size() - begin));
    outputs_.packets.push_back(
        {.to = to,
         .message = Envelop(to, part.size() == 1 ? part[0] : MakeCompound(part)),
         .with_crc = with_crc});
  }
}

void Swim::SendUser(const SocketAddress& to, std::string_view message) {
  std::string whole(1, static_cast<char>(MessageType::kUser));
  whole += message;
  Send(to, {std::move(whole)}, false);
}

// States of nodes.

const SwimNode* Swim::Find(std::string_view name) const {
  const auto found = nodes_.find(absl::string_view(name.data(), name.size()));
  return found == nodes_.end() ? nullptr : found->second.get();
}

size_t Swim::alive_count() const { return nodes_.size() - not_alive_count_; }

void Swim::ForEachNode(const std::function<void(const SwimNode&)>& visit) const {
  for (const SwimNode* node : probe_order_) visit(*node);
}

bool Swim::AcceptsAddress(const SwimNode& node, const Alive& claim) {
  if (&node == self_) return false;
  if (node.status == NodeStatus::kLeft) return true;
  const bool dead = node.status == NodeStatus::kDead;
  return dead || (delegate_.IsSameNode(node, claim) && claim.incarnation > node.incarnation);
}

SwimNode* Swim::AddNode(const Alive& claim, MonotonicTime now) {
  if (nodes_.size() >= kNodesMax) {
    ++counters_.nodes_refused;
    return nullptr;
  }
  auto node = std::make_unique<SwimNode>();
  SwimNode* const added = node.get();
  added->name = claim.node;
  added->status_since = now;
  ++not_alive_count_;
  nodes_.emplace(added->name, std::move(node));
  probe_order_.push_back(added);
  std::swap(probe_order_.back(),
            probe_order_[random_.Below(static_cast<uint32_t>(probe_order_.size()))]);
  return added;
}

void Swim::HandleAlive(const Alive& claim, MonotonicTime now, bool own) {
  const bool about_self = claim.node == options_.name;
  if (about_self && leaving_) return;
  const std::optional<IpAddress> ip = ParseAddress(claim.address);
  const std::optional<Versions> versions = Versions::Parse(claim.versions);
  if (!ip || claim.node.empty() || !SpeaksOf(versions)) {
    ++counters_.messages_malformed;
    return;
  }
  if (!own) {
    if (const std::string why = delegate_.WhyNotAdmitted(claim); !why.empty()) {
      AddNote(LogLevel::kWarn, absl::StrFormat("Ignoring an alive message: node=%s address=%s: %s",
                                               claim.node, ip->ToString(), why));
      return;
    }
  }
  const SocketAddress address{*ip, claim.port != 0 ? claim.port : options_.address.port};
  SwimNode* node = nullptr;
  if (const auto found = nodes_.find(claim.node); found != nodes_.end()) {
    node = found->second.get();
  } else {
    node = AddNode(claim, now);
    if (node == nullptr) return;
    node->address = address;
    node->address_octets = claim.address;
    if (own) self_ = node;
  }
  const bool moved = node->address != address;
  // What others still say of an earlier life of this node, at another address. Only just after the
  // start, so that two copies of one node do not outbid each other for ever.
  if (moved && about_self && now - started_ < kSettling && delegate_.IsSameNode(*node, claim)) {
    return AskFormerPlace(claim, address, now);
  }
  if (moved && !AcceptsAddress(*node, claim)) {
    // An old claim of the same node is no conflict.
    if (!about_self && delegate_.IsSameNode(*node, claim)) return;
    ++counters_.conflicts;
    is_name_taken_ |= about_self && !delegate_.IsSameNode(*node, claim);
    // Who has the name hears of it from nobody else, as the other takes itself for that node.
    if (!about_self && IsUp(*node)) {
      Send(node->address, {EncodeMessage(MessageType::kAlive, claim)}, false);
    }
    return delegate_.OnConflict(*node, claim, now);
  }
  if (!about_self && !moved && claim.incarnation <= node->incarnation) return;
  if (about_self && !own) {
    if (claim.incarnation < node->incarnation) return;
    const bool same = claim.incarnation == node->incarnation && claim.meta == node->meta &&
                      *versions == node->versions;
    if (!same) Refute(claim.incarnation);
    return;
  }
  StopSuspecting(*node);
  broadcasts_.Add(node->name, EncodeMessage(MessageType::kAlive, claim));
  const bool was_up = IsUp(*node);
  const bool changed = moved || node->meta != claim.meta;
  UnindexPlain(*node);
  if (moved) node->source.reset();
  node->incarnation = claim.incarnation;
  node->meta = claim.meta;
  node->address = address;
  node->address_octets = claim.address;
  node->versions = *versions;
  node->reads_envelopes = delegate_.ReadsEnvelopes(claim.meta);
  IndexPlain(*node);
  SetStatus(*node, NodeStatus::kAlive, now);
  if (!was_up) {
    delegate_.OnJoin(*node, now);
  } else if (changed) {
    delegate_.OnUpdate(*node, now);
  }
}

void Swim::HandleSuspect(const Suspect& suspect, MonotonicTime now) {
  const auto found = nodes_.find(suspect.node);
  if (found == nodes_.end()) return;
  SwimNode& node = *found->second;
  if (suspect.incarnation < node.incarnation) return;
  if (node.suspicion != nullptr) {
    suspects_.erase({node.suspicion->deadline(), &node});
    if (node.suspicion->Confirm(suspect.from)) {
      ++counters_.confirmations;
      CountAccusation(suspect.from, suspect.node);
      broadcasts_.Add(node.name, EncodeMessage(MessageType::kSuspect, suspect));
    }
    suspects_.insert({node.suspicion->deadline(), &node});
    return;
  }
  if (node.status != NodeStatus::kAlive) return;
  CountAccusation(suspect.from, suspect.node);
  if (&node == self_) {
    if (leaving_ || is_copy()) return;  // It is for the other to object.
    AddNote(LogLevel::kWarn, absl::StrFormat("Refuting a suspect message: from=%s", suspect.from));
    return Refute(suspect.incarnation);
  }
  broadcasts_.Add(node.name, EncodeMessage(MessageType::kSuspect, suspect));
  node.incarnation = suspect.incarnation;
  SetStatus(node, NodeStatus::kSuspect, now);
  node.suspicion = std::make_unique<Suspicion>(options_.profile, node_count(), suspect.from, now);
  suspects_.insert({node.suspicion->deadline(), &node});
}

void Swim::HandleDead(const Dead& dead, MonotonicTime now) {
  const auto found = nodes_.find(dead.node);
  if (found == nodes_.end()) return;
  SwimNode& node = *found->second;
  if (dead.incarnation < node.incarnation) return;
  if (!IsUp(node)) return StopSuspecting(node);
  if (&node == self_ && !leaving_) {
    CountAccusation(dead.from, dead.node);
    AddNote(LogLevel::kWarn, absl::StrFormat("Refuting a dead message: from=%s", dead.from));
    return Refute(dead.incarnation);
  }
  StopSuspecting(node);
  broadcasts_.Add(node.name, EncodeMessage(MessageType::kDead, dead));
  node.incarnation = dead.incarnation;
  SetStatus(node, dead.from == dead.node ? NodeStatus::kLeft : NodeStatus::kDead, now);
  delegate_.OnLeave(node, now);
}

void Swim::StopSuspecting(SwimNode& node) {
  if (node.suspicion == nullptr) return;
  suspects_.erase({node.suspicion->deadline(), &node});
  node.suspicion.reset();
}

void Swim::SetStatus(SwimNode& node, NodeStatus status, MonotonicTime now) {
  if (node.status == status) return;
  const bool was_up = IsUp(node);
  node.status = status;
  node.status_since = now;
  if (was_up && !IsUp(node)) ++not_alive_count_;
  if (!was_up && IsUp(node)) --not_alive_count_;
}

void Swim::Refute(uint32_t accused) {
  self_->incarnation = std::max(self_->incarnation, accused) + 1;
  ++counters_.refuted;
  AddHealth(1);
  BroadcastSelf();
}

void Swim::AskFormerPlace(const Alive& claim, const SocketAddress& address, MonotonicTime now) {
  if (claim.incarnation < self_->incarnation) return;
  if (former_place_ && former_place_->address == address) {
    former_place_->claim = claim;
    return;
  }
  former_place_ = FormerPlace{.claim = claim,
                              .address = address,
                              .deadline = now,
                              .is_plain = !delegate_.ReadsEnvelopes(claim.meta)};
  PingFormerPlace(now);
}

void Swim::PingFormerPlace(MonotonicTime now) {
  constexpr size_t kPings = 2;  // One may be lost.
  if (former_place_->sequences.size() >= kPings) {
    const uint32_t incarnation = former_place_->claim.incarnation;
    former_place_.reset();
    if (incarnation >= self_->incarnation) Refute(incarnation);
    return;
  }
  const uint32_t sequence = ++next_sequence_;
  former_place_->sequences.insert(sequence);
  former_place_->deadline = now + options_.profile.probe_timeout / kPings;
  Send(former_place_->address,
       {EncodeMessage(MessageType::kPing, Ping{.sequence = sequence,
                                               .node = options_.name,
                                               .source_address = self_->address_octets,
                                               .source_port = self_->address.port,
                                               .source_node = options_.name})},
       false);
}

void Swim::BroadcastSelf() {
  broadcasts_.Add(self_->name,
                  EncodeMessage(MessageType::kAlive, Alive{.incarnation = self_->incarnation,
                                                           .node = self_->name,
                                                           .address = self_->address_octets,
                                                           .port = self_->address.port,
                                                           .meta = self_->meta,
                                                           .versions = self_->versions.Pack()}));
}

void Swim::SetMeta(std::string meta, MonotonicTime now) {
  self_->meta = std::move(meta);
  ++self_->incarnation;
  BroadcastSelf();
  delegate_.OnUpdate(*self_, now);
}

uint64_t Swim::Leave(MonotonicTime now) {
  leaving_ = true;
  const Dead dead{.incarnation = self_->incarnation, .node = options_.name, .from = options_.name};
  SetStatus(*self_, NodeStatus::kLeft, now);
  return broadcasts_.Add(self_->name, EncodeMessage(MessageType::kDead, dead));
}

void Swim::CountAccusation(const std::string& from, const std::string& node) {
  const auto key = std::make_pair(from, node);
  if (accusations_.size() >= kAccusationsMax && !accusations_.contains(key)) {
    ++accusations_[{"*", "*"}];
  } else {
    ++accusations_[key];
  }
}

void Swim::AddHealth(int delta) {
  health_score_ = std::clamp(health_score_ + delta, 0, options_.profile.awareness_multiplier - 1);
}

// Timers.

void Swim::PauseIfIdle(bool is_delegate_idle, MonotonicTime now) {
  // During a probe or a suspicion, NoticeStall needs frequent deadlines.
  const bool is_idle = is_delegate_idle && broadcasts_.size() == 0 && !probe_ && suspects_.empty();
  if (std::exchange(is_paused_, is_idle) && next_gossip_ < now)
    next_gossip_ += absl::Ceil(now - next_gossip_, options_.profile.gossip_interval);
}

MonotonicTime Swim::next_deadline() const {
  MonotonicTime next = std::min(next_probe_, next_push_pull_);
  if (!is_paused_) next = std::min(next, next_gossip_);
  if (former_place_ && !former_place_->taken) next = std::min(next, former_place_->deadline);
  if (probe_) next = std::min(next, probe_->widened ? probe_->deadline : probe_->timeout);
  next = std::min(next, relays_.next_deadline());
  if (!suspects_.empty()) next = std::min(next, suspects_.begin()->first);
  return next;
}

// Who did not get to run has no opinion of others for that time: all that waits for them waits so
// much longer. (Lifeguard only becomes more patient once it has accused.)
void Swim::NoticeStall(MonotonicTime now) {
  const absl::Duration late = now - next_deadline();
  if (late < kStallMin) return;
  ++counters_.stalls;
  counters_.stalled += late;
  if (probe_) {
    probe_->timeout += late;
    probe_->deadline += late;
  }
  SuspectQueue suspects;
  for (const auto& [deadline, node] : suspects_) {
    node->suspicion->Postpone(late);
    suspects.insert({node->suspicion->deadline(), node});
  }
  suspects_.swap(suspects);
  for (MonotonicTime* const next : {&next_gossip_, &next_probe_, &next_push_pull_}) {
    *next = std::max(*next, now);
  }
  AddHealth(1);
}

void Swim::Tick(MonotonicTime now) {
  NoticeStall(now);
  EndRelays(now);
  if (former_place_ && !former_place_->taken && now >= former_place_->deadline) {
    PingFormerPlace(now);
  }
  if (probe_ && !probe_->widened && now >= probe_->timeout) WidenProbe(now);
  if (probe_ && now >= probe_->deadline) FailProbe(now);
  EndSuspicions(now);
  if (now >= next_probe_) {
    // While a probe runs, the next one waits for its end.
    if (!probe_) StartProbe(now);
    // The name is free once its holder has failed, but nobody tells this node when that is.
    if (is_name_taken_ && !is_in_pool_ && !leaving_ && now - started_ < kSettling) BroadcastSelf();
    next_probe_ = std::max(now, next_probe_ + options_.profile.probe_interval);
    if (probe_) next_probe_ = std::max(next_probe_, now + absl::Milliseconds(1));
  }
  if (now >= next_gossip_) {
    next_gossip_ = std::max(now + options_.profile.gossip_interval / 2,
                            next_gossip_ + options_.profile.gossip_interval);
    Gossip(now);
  }
  if (now >= next_push_pull_) {
    next_push_pull_ = now + push_pull_interval();
    ExchangeState(now);
  }
}

void Swim::EndSuspicions(MonotonicTime now) {
  while (!suspects_.empty() && suspects_.begin()->first <= now) {
    const SwimNode& node = *suspects_.begin()->second;
    ++counters_.dead_by_us;
    AddNote(LogLevel::kInfo,
            absl::StrFormat("Marking %s as failed, suspect timeout reached (%d peer confirmations)",
                            node.name, node.suspicion->confirmations()));
    HandleDead({.incarnation = node.incarnation, .node = node.name, .from = options_.name}, now);
  }
}

void Swim::ForgetTheDead(MonotonicTime now) {
  std::vector<SwimNode*> kept;
  kept.reserve(probe_order_.size());
  for (SwimNode* const node : probe_order_) {
    const bool forgotten = !IsUp(*node) && node != self_ &&
                           now - node->status_since > options_.profile.gossip_to_the_dead;
    if (!forgotten) {
      kept.push_back(node);
      continue;
    }
    --not_alive_count_;
    UnindexPlain(*node);
    const std::string name = node->name;
    nodes_.erase(name);
    delegate_.OnForgotten(name);
  }
  probe_order_ = std::move(kept);
  for (size_t i = probe_order_.size(); i > 1; --i) {
    std::swap(probe_order_[i - 1], probe_order_[random_.Below(static_cast<uint32_t>(i))]);
  }
}

// News is handed out a few times only. So that a small pool does not spend those on members that
// are gone, the living come first; the others, and those for whom nothing is left, get a copy of
// the round's first packet.
void Swim::Gossip(MonotonicTime now) {
  auto targets =
      Choose(static_cast<size_t>(options_.profile.gossip_nodes), [&](const SwimNode& node) {
        if (&node == self_) return false;
        return IsUp(node) || (node.status == NodeStatus::kDead &&
                              now - node.status_since <= options_.profile.gossip_to_the_dead);
      });
  const size_t room = kPacketOctets - kCompoundHeadOctets - options_.overhead_octets();
  const auto lives = [](const SwimNode* node) { return node->status == NodeStatus::kAlive; };
  std::partition(targets.begin(), targets.end(), lives);
  if (targets.empty()) return;
  const std::vector<std::string> first = TakeBroadcasts(room);
  if (first.empty()) return;
  for (const SwimNode* node : targets) {
    std::vector<std::string> messages;
    if (node != targets.front() && lives(node)) messages = TakeBroadcasts(room);
    if (messages.empty()) messages = first;
    Send(node->address, std::move(messages), node->versions.protocol_max >= kVersionOfCrc);
  }
}

absl::Duration Swim::push_pull_interval() const {
  const auto nodes = static_cast<double>(node_count());
  if (nodes <= kExchangesUnscaled) return options_.profile.push_pull_interval;
  return options_.profile.push_pull_interval *
         (1 + static_cast<int64_t>(std::ceil(std::log2(nodes) - std::log2(kExchangesUnscaled))));
}

void Swim::ExchangeState(MonotonicTime) {
  if (leaving_) return;
  const auto chosen = Choose(
      1, [&](const SwimNode& node) { return &node != self_ && node.status == NodeStatus::kAlive; });
  if (chosen.empty()) return;
  AddDial(DialKind::kExchange, chosen[0]->address, EncodeState(false),
          options_.profile.tcp_timeout);
}

// Choices.

template <typename Fits>
std::vector<SwimNode*> Swim::Choose(size_t count, Fits fits) {
  std::vector<SwimNode*> chosen;
  const size_t nodes = probe_order_.size();
  if (nodes == 0) return chosen;
  const auto take = [&](SwimNode* node) {
    if (fits(*node) && std::find(chosen.begin(), chosen.end(), node) == chosen.end()) {
      chosen.push_back(node);
    }
  };
  if (nodes < 3 * count) {
    std::vector<SwimNode*> shuffled = probe_order_;
    for (size_t i = nodes; i > 1; --i) {
      std::swap(shuffled[i - 1], shuffled[random_.Below(static_cast<uint32_t>(i))]);
    }
    for (size_t i = 0; i < nodes && chosen.size() < count; ++i) take(shuffled[i]);
    return chosen;
  }
  for (size_t i = 0; i < 3 * nodes && chosen.size() < count; ++i) {
    take(probe_order_[random_.Below(static_cast<uint32_t>(nodes))]);
  }
  return chosen;
}

std::vector<const SwimNode*> Swim::ChooseNodes(size_t count,
                                               const std::function<bool(const SwimNode&)>& fits) {
  const auto chosen = Choose(count, [&](const SwimNode& node) {
    return &node != self_ && node.status == NodeStatus::kAlive && fits(node);
  });
  return {chosen.begin(), chosen.end()};
}

absl::Duration Swim::RandomPart(absl::Duration of) {
  return of * (static_cast<double>(random_.Next() >> 11) * 0x1p-53);
}

}  // namespace pharos::gossip
