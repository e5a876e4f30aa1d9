#include "cluster/gossip/serf.h"

#include <algorithm>
#include <iterator>

#include "absl/strings/str_format.h"
#include "base/text/go_duration.h"
#include "cluster/gossip/wire/packet.h"

namespace pharos::gossip {
namespace {

constexpr absl::Duration kIntentKept = absl::Minutes(5);
constexpr absl::Duration kFlap = absl::Seconds(60);
constexpr absl::Duration kConflictsEvery = absl::Minutes(1);
constexpr size_t kConflictsMax = 1024;
constexpr size_t kUserMessageOctets = kCompoundPartOctets + 1;  // With the octet of type.
constexpr std::string_view kIsConsul =
    "it is a Consul agent, and Consul and Pharos cannot share a gossip pool";

SerfType SerfTypeOf(Octets message) { return static_cast<SerfType>(message[0]); }

bool IsGone(const Member& member) {
  return member.status == MemberStatus::kLeft || member.status == MemberStatus::kFailed;
}

// So soon after a failure or a join, renamed members are looked for.
constexpr absl::Duration kRenameCheck = absl::Seconds(1);

}  // namespace

absl::Status KeyOutcome::status() const {
  if (errors.empty() && responses == nodes) return absl::OkStatus();
  std::string text = absl::StrFormat("%d/%d nodes reported success",
                                     responses - std::min(responses, errors.size()), nodes);
  for (const auto& [node, message] : messages) text += absl::StrFormat("; %s: %s", node, message);
  return absl::InternalError(text);
}

Serf::Serf(SerfOptions options, uint64_t seed, MonotonicTime now)
    : options_(std::move(options)),
      random_(seed),
      intents_(options_.profile.retransmit_multiplier, kQueueMax),
      event_broadcasts_(options_.profile.retransmit_multiplier, kQueueMax),
      query_broadcasts_(options_.profile.retransmit_multiplier, kQueueMax),
      coordinates_(random_.Next()),
      next_reap_(now + options_.reap_interval),
      next_reconnect_(now + options_.reconnect_interval) {
  if (options_.clock > 0) clock_.Witness(options_.clock);
  is_new_ = options_.event_clock == 0;
  if (options_.event_clock > 0) {
    event_clock_.Witness(options_.event_clock);
    event_buffer_.SetMin(options_.event_clock + 1);
  }
  if (options_.query_clock > 0) {
    query_clock_.Witness(options_.query_clock);
    query_buffer_.SetMin(options_.query_clock + 1);
  }
  swim_ = std::make_unique<Swim>(SwimOptions{.name = options_.name,
                                             .address = options_.address,
                                             .meta = PackTags(options_.tags),
                                             .versions = options_.versions,
                                             .profile = options_.profile,
                                             .overhead_octets = options_.overhead_octets},
                                 *this, random_.Next(), now);
}

// Inputs.

bool Serf::Receive(const SocketAddress& from, Octets packet, MonotonicTime now) {
  return swim_->Receive(from, packet, now);
}

absl::StatusOr<std::string> Serf::ReceiveStream(Octets message, MonotonicTime now) {
  return swim_->ReceiveStream(message, now);
}

void Serf::OnStreamAnswer(uint64_t dial, const absl::StatusOr<std::string>& answer,
                          MonotonicTime now) {
  swim_->OnStreamAnswer(dial, answer, now);
}

MonotonicTime Serf::next_deadline() const {
  MonotonicTime next = std::min({swim_->next_deadline(), next_reap_, next_reconnect_});
  for (const auto& [id, query] : queries_) next = std::min(next, query.deadline);
  return next;
}

void Serf::PauseIfIdle(MonotonicTime now) {
  const size_t waiting = intents_.size() + query_broadcasts_.size() + event_broadcasts_.size();
  swim_->PauseIfIdle(waiting == 0 && leave_ == LeavePhase::kNone, now);
}

void Serf::Tick(MonotonicTime now) {
  swim_->Tick(now);
  std::vector<uint32_t> ended;
  for (const auto& [id, query] : queries_) {
    if (now >= query.deadline) ended.push_back(id);
  }
  for (const uint32_t id : ended) EndQuery(id);
  if (now >= next_reap_) Reap(now);
  if (now >= next_reconnect_) Reconnect(now);
  // Broadcasts end at the ticks of gossip, so that is often enough.
  if (leave_ != LeavePhase::kNone) ContinueLeave(now);
}

SerfOutputs Serf::TakeOutputs() {
  SerfOutputs outputs = std::exchange(outputs_, {});
  std::vector<Note> notes = std::move(outputs.swim.notes);
  outputs.swim = swim_->TakeOutputs();
  outputs.swim.notes.insert(outputs.swim.notes.end(), std::make_move_iterator(notes.begin()),
                            std::make_move_iterator(notes.end()));
  return outputs;
}

size_t Serf::alive_count() const {
  return static_cast<size_t>(std::count_if(
      members_.begin(), members_.end(), [](const auto& member) { return !IsGone(member.second); }));
}

uint64_t Serf::broadcasts_dropped() const {
  return swim_->broadcasts_dropped() + intents_.dropped() + event_broadcasts_.dropped() +
         query_broadcasts_.dropped();
}

void Serf::Emit(MemberEvent::Kind kind, const Member& member) {
  outputs_.members.push_back({.kind = kind, .member = member});
}

// What membership tells.

std::string Serf::WhyOfOtherPool(const Alive& claim) const {
  const Tags tags = ParseTags(claim.meta);
  if (options_.software_of && options_.software_of(tags) == Software::kConsul) {
    return std::string(kIsConsul);
  }
  if (!options_.why_of_other_pool) return {};
  return options_.why_of_other_pool(claim.node, claim.port, tags);
}

std::string Serf::WhyForeign(std::span<const NodeState> nodes) {
  if (!options_.software_of) return {};
  const NodeState* consul = nullptr;
  for (const NodeState& node : nodes) {
    const Software software = options_.software_of(ParseTags(node.meta));
    // This node's former self would be a confusing example.
    if (software == Software::kConsul && (consul == nullptr || consul->name == options_.name)) {
      consul = &node;
    }
  }
  if (consul == nullptr) return {};
  const SocketAddress address{ParseAddress(consul->address).value_or(IpAddress()), consul->port};
  return absl::StrFormat("member %s at %s: %s", consul->name, address.ToString(), kIsConsul);
}

bool Serf::ReadsEnvelopes(const std::string& meta) {
  return options_.reads_envelopes && options_.reads_envelopes(ParseTags(meta));
}

std::string Serf::WhyNotAdmitted(const Alive& claim) {
  if (std::string why = WhyOfOtherPool(claim); !why.empty()) return why;
  const auto known = members_.find(claim.node);
  if (known == members_.end() && members_.size() >= kMembersMax) {
    ++counters_.members_refused;
    return absl::StrFormat("gossip pool member limit reached (%d)", members_.size());
  }
  if (!options_.why_not_admitted) return {};
  return options_.why_not_admitted(claim.node, ParseTags(claim.meta));
}

std::string Serf::WhyNotMerged(std::span<const NodeState> nodes) {
  std::string refusal;
  bool any_admitted = false;
  for (const NodeState& node : nodes) {
    if (static_cast<NodeStatus>(node.state) != NodeStatus::kAlive) continue;
    const Alive claim{.incarnation = node.incarnation,
                      .node = node.name,
                      .address = node.address,
                      .port = node.port,
                      .meta = node.meta,
                      .versions = node.versions};
    const std::string why = WhyNotAdmitted(claim);
    any_admitted |= why.empty();
    if (why.empty()) continue;
    refusal = absl::StrFormat("member %s: %s", node.name, why);
    if (WhyOfOtherPool(claim).empty()) return refusal;
  }
  return any_admitted ? std::string() : refusal;
}

bool Serf::IsSameNode(const SwimNode& known, const Alive& claim) {
  const Tags before = ParseTags(known.meta), now = ParseTags(claim.meta);
  const auto old_id = before.find(options_.id_tag), new_id = now.find(options_.id_tag);
  return old_id != before.end() && new_id != now.end() && !old_id->second.empty() &&
         old_id->second == new_id->second;
}

void Serf::OnJoin(const SwimNode& node, MonotonicTime now) {
  Member& member = members_[node.name];
  const bool failed = member.status == MemberStatus::kFailed;
  if (failed && now - member.gone_since < kFlap) ++counters_.flaps;
  const bool is_new = member.status == MemberStatus::kNone;
  member.name = node.name;
  member.address = node.address;
  member.tags = ParseTags(node.meta);
  member.versions = node.versions;
  member.status = MemberStatus::kAlive;
  member.disputed = false;
  prunes_.erase(node.name);
  NoteTwin(member);
  if (const auto intent = recent_intents_.find(node.name);
      is_new && intent != recent_intents_.end()) {
    member.status_time = intent->second.time;
    if (intent->second.kind == IntentKind::kLeave) member.status = MemberStatus::kLeaving;
    recent_intents_.erase(intent);
  }
  if (is_new && counters_.failures > 0) next_reap_ = std::min(next_reap_, now + kRenameCheck);
  ++counters_.joins;
  Emit(MemberEvent::Kind::kJoin, member);
}

bool Serf::IsTwin(const Member& member) const {
  const auto own = options_.tags.find(options_.id_tag);
  return own != options_.tags.end() && !own->second.empty() && member.name != options_.name &&
         member.Tag(options_.id_tag) == own->second && member.address != options_.address;
}

std::vector<const Member*> Serf::Twins() const {
  std::vector<const Member*> twins;
  if (!has_met_twin_) return twins;
  for (const auto& [name, member] : members_) {
    if (member.status == MemberStatus::kAlive && IsTwin(member)) twins.push_back(&member);
  }
  return twins;
}

// It stays, under its own name; only who looks for nodes by their ids finds the wrong one.
void Serf::NoteTwin(const Member& member) {
  if (!IsTwin(member)) return;
  has_met_twin_ = true;
  outputs_.swim.notes.push_back(
      {LogLevel::kWarn,
       absl::StrFormat("Two nodes have the same ID, %s: node=%s address=%s other=%s address=%s. If "
                       "one disk was cloned from the other, remove the node-id file from the "
                       "data_dir of one node and restart it",
                       member.Tag(options_.id_tag), options_.name, options_.address.ToString(),
                       member.name, member.address.ToString())});
}

void Serf::OnUpdate(const SwimNode& node, MonotonicTime) {
  const auto found = members_.find(node.name);
  if (found == members_.end()) return;
  Member& member = found->second;
  member.address = node.address;
  member.tags = ParseTags(node.meta);
  member.versions = node.versions;
  Emit(MemberEvent::Kind::kUpdate, member);
}

void Serf::OnLeave(const SwimNode& node, MonotonicTime now) {
  const auto found = members_.find(node.name);
  if (found == members_.end() || IsGone(found->second)) return;
  Member& member = found->second;
  // A dead message from the node itself says as much as its leave intent, which may be lost.
  const bool left = member.status == MemberStatus::kLeaving || node.status == NodeStatus::kLeft;
  member.status = left ? MemberStatus::kLeft : MemberStatus::kFailed;
  member.gone_since = now;
  ++(left ? counters_.leaves : counters_.failures);
  Emit(left ? MemberEvent::Kind::kLeave : MemberEvent::Kind::kFail, member);
  if (prunes_.contains(node.name)) return Forget(node.name);
  if (!left) next_reap_ = std::min(next_reap_, now + kRenameCheck);
}

// The member stays, as one that left or failed, until it is reaped.
void Serf::OnForgotten(const std::string&) {}

void Serf::OnConflict(const SwimNode& known, const Alive& claim, MonotonicTime now) {
  const std::optional<IpAddress> ip = ParseAddress(claim.address);
  const SocketAddress other{ip.value_or(IpAddress()), claim.port};
  // It is heard of again and again.
  if (conflicts_.size() >= kConflictsMax) conflicts_.clear();
  Conflict& conflict = conflicts_[known.name];
  // A node that waits for the name of its failing predecessor never learns when that has ended.
  if (known.name != options_.name || swim_->is_in_pool() || swim_->is_copy()) {
    conflict = {.holder = known.address, .other = other, .heard = now, .said = conflict.said};
  }
  if (now - conflict.said >= kConflictsEvery) {
    conflict.said = now;
    outputs_.swim.notes.push_back(
        {LogLevel::kWarn,
         absl::StrFormat("Two nodes have the same name: node=%s address=%s other=%s", known.name,
                         known.address.ToString(), other.ToString())});
  }
  if (const auto member = members_.find(known.name); member != members_.end()) {
    member->second.disputed = true;
  }
  if (known.name != options_.name || !options_.resolve_conflicts || asking_for_name_) return;
  asking_for_name_ = true;
  QueryRequest request{.name = std::string(kConflictQuery), .payload = options_.name};
  request.done = [this](const QueryOutcome& outcome) {
    asking_for_name_ = false;
    size_t responses = 0, for_us = 0;
    for (const auto& [from, payload] : outcome.responses) {
      if (payload.empty() || payload[0] != static_cast<char>(SerfType::kConflictResponse)) continue;
      const auto record = DecodeRecord<MemberRecord>(AsOctets(payload).subspan(1));
      if (!record) continue;
      ++responses;
      const std::optional<IpAddress> address = ParseAddress(record->address);
      if (address == options_.address.ip && record->port == options_.address.port) ++for_us;
    }
    if (for_us < responses / 2 + 1) outputs_.lost_name = true;
  };
  if (!StartQuery(std::move(request), now).ok()) asking_for_name_ = false;
}

std::map<std::string, SocketAddress> Serf::NameConflicts(MonotonicTime now) const {
  std::map<std::string, SocketAddress> found;
  for (const auto& [name, conflict] : conflicts_) {
    const auto member = members_.find(name);
    // The other node repeats its claim with each exchange of state.
    if (now - conflict.heard < 3 * options_.profile.push_pull_interval &&
        member != members_.end() && member->second.status == MemberStatus::kAlive &&
        member->second.address == conflict.holder) {
      found[name] = conflict.other;
    }
  }
  return found;
}

std::string Serf::AckPayload() { return PackCoordinate(coordinates_.coordinate()); }

void Serf::OnRoundTrip(const SwimNode& node, absl::Duration round_trip, std::string_view payload) {
  if (payload.empty()) return;
  const std::optional<Coordinate> other = ParseCoordinate(payload);
  if (!other || !coordinates_.Update(node.name, *other, round_trip)) {
    ++counters_.coordinates_rejected;
    return;
  }
  member_coordinates_[node.name] = *other;
}

void Serf::TakeBroadcasts(size_t octets, std::vector<std::string>& taken) {
  const size_t begin = taken.size();
  for (BroadcastQueue* const queue : {&intents_, &query_broadcasts_, &event_broadcasts_}) {
    octets -= queue->Take(kUserMessageOctets, octets, members_.size(), taken);
  }
  for (size_t i = begin; i < taken.size(); ++i) {
    taken[i].insert(taken[i].begin(), static_cast<char>(MessageType::kUser));
  }
}

// Messages.

void Serf::OnUserMessage(Octets message, MonotonicTime now) {
  const Octets body = message.subspan(1);
  const auto again = [&](bool news, BroadcastQueue& queue) {
    if (news) queue.Add("", std::string(AsText(message)));
  };
  switch (SerfTypeOf(message)) {
    case SerfType::kJoinIntent:
      if (const auto intent = DecodeRecord<JoinIntent>(body)) {
        again(HandleJoinIntent(*intent, now), intents_);
      }
      return;
    case SerfType::kLeaveIntent:
      if (const auto intent = DecodeRecord<LeaveIntent>(body)) {
        again(HandleLeaveIntent(*intent, now), intents_);
      }
      return;
    case SerfType::kUserEvent:
      // Who is yet to hear what is old takes nothing for new; what is comes again.
      if (is_new_ && !user_joins_.empty() && members_.size() <= 1) return;
      if (const auto event = DecodeRecord<UserEvent>(body)) {
        again(HandleUserEvent(*event), event_broadcasts_);
      }
      return;
    case SerfType::kQuery:
      if (const auto query = DecodeRecord<Query>(body)) {
        again(HandleQuery(*query, now), query_broadcasts_);
      }
      return;
    case SerfType::kQueryResponse:
      if (const auto response = DecodeRecord<QueryResponse>(body)) HandleResponse(*response, now);
      return;
    case SerfType::kRelay:
      return HandleRelay(body);
    default:
      return;
  }
}

bool Serf::BufferIntent(const std::string& node, IntentKind kind, LamportTime time,
                        MonotonicTime now) {
  const auto found = recent_intents_.find(node);
  if (found != recent_intents_.end() && time <= found->second.time) return false;
  if (found == recent_intents_.end() && recent_intents_.size() >= kIntentsMax) {
    ++counters_.intents_buffered_dropped;
    return false;
  }
  recent_intents_[node] = {.kind = kind, .time = time, .received = now};
  return true;
}

bool Serf::HandleJoinIntent(const JoinIntent& intent, MonotonicTime now) {
  clock_.Witness(intent.time);
  const auto found = members_.find(intent.node);
  if (found == members_.end()) {
    return BufferIntent(intent.node, IntentKind::kJoin, intent.time, now);
  }
  Member& member = found->second;
  if (intent.time <= member.status_time) return false;
  member.status_time = intent.time;
  if (member.status == MemberStatus::kLeaving && member.name != options_.name) {
    member.status = MemberStatus::kAlive;
    prunes_.erase(member.name);
  }
  return true;
}

bool Serf::HandleLeaveIntent(const LeaveIntent& intent, MonotonicTime now) {
  clock_.Witness(intent.time);
  const auto found = members_.find(intent.node);
  if (found == members_.end()) {
    if (!BufferIntent(intent.node, IntentKind::kLeave, intent.time, now)) return false;
    Member unknown;
    unknown.name = intent.node;
    Emit(MemberEvent::Kind::kReap, unknown);
    return true;
  }
  Member& member = found->second;
  if (intent.time <= member.status_time) return false;
  if (member.name == options_.name && leave_ == LeavePhase::kNone) {
    BroadcastJoin(clock_.time(), now);  // We are here.
    return false;
  }
  member.status_time = intent.time;
  switch (member.status) {
    case MemberStatus::kAlive:
      member.status = MemberStatus::kLeaving;
      break;
    case MemberStatus::kFailed:
      member.status = MemberStatus::kLeft;
      ++counters_.leaves;
      Emit(MemberEvent::Kind::kLeave, member);
      break;
    case MemberStatus::kNone:
    case MemberStatus::kLeaving:
    case MemberStatus::kLeft:
      break;
  }
  if (intent.prune && member.name != options_.name) {
    if (IsGone(member)) {
      Forget(intent.node);
      BufferIntent(intent.node, IntentKind::kLeave, intent.time, now);  // Others repeat it.
    } else {
      prunes_.insert(intent.node);
    }
  }
  return true;
}

void Serf::BroadcastJoin(LamportTime time, MonotonicTime now) {
  const JoinIntent intent{.time = time, .node = options_.name};
  HandleJoinIntent(intent, now);
  intents_.Add("", EncodeMessage(SerfType::kJoinIntent, intent));
}

bool Serf::HandleUserEvent(const UserEvent& event) {
  event_clock_.Witness(event.time);
  if (!event_buffer_.Add(event, event_clock_.time())) return false;
  ++counters_.events_received;
  outputs_.events.push_back(event);
  return true;
}

// State of a push/pull.

std::string Serf::LocalState(bool) {
  SerfState state{.time = clock_.time(),
                  .status_times = {},
                  .left_members = {},
                  .event_time = event_clock_.time(),
                  .events = event_buffer_.Slots(),
                  .query_time = query_clock_.time()};
  for (const auto& [name, member] : members_) {
    state.status_times.emplace_back(name, member.status_time);
    if (member.status == MemberStatus::kLeft) state.left_members.push_back(name);
  }
  return EncodeMessage(SerfType::kPushPull, state);
}

void Serf::MergeRemoteState(Octets octets, bool join, MonotonicTime now) {
  if (SerfTypeOf(octets) != SerfType::kPushPull) return;
  const auto state = DecodeRecord<SerfState>(octets.subspan(1));
  if (!state) return;
  if (state->time > 0) clock_.Witness(state->time - 1);
  if (state->event_time > 0) event_clock_.Witness(state->event_time - 1);
  // What was fired before this node joined is not for it. After a restart it knows what it had.
  if (join && is_new_ && !user_joins_.empty()) event_buffer_.SetMin(state->event_time);
  if (state->query_time > 0) query_clock_.Witness(state->query_time - 1);
  const std::set<std::string> left(state->left_members.begin(), state->left_members.end());
  for (const auto& [name, time] : state->status_times) {
    if (left.contains(name)) {
      HandleLeaveIntent({.time = time + 1, .node = name}, now);
    } else {
      HandleJoinIntent({.time = time, .node = name}, now);
    }
  }
  for (const std::optional<EventSlot>& slot : state->events) {
    if (!slot) continue;
    for (const EventSlot::Event& event : slot->events) {
      HandleUserEvent({.time = slot->time, .name = event.name, .payload = event.payload});
    }
  }
}

// Joining and leaving.

uint64_t Serf::Join(const SocketAddress& address, MonotonicTime now, const std::string& name) {
  const uint64_t exchange = swim_->Join(address, now, name);
  user_joins_.insert(exchange);
  return exchange;
}

void Serf::OnExchanged(uint64_t exchange, const absl::Status& status, MonotonicTime now) {
  if (user_joins_.erase(exchange) == 0) return;  // One of ours to a failed member.
  if (status.ok()) BroadcastJoin(clock_.time(), now);
  if (status.ok() && members_.size() > 1) is_new_ = false;
  outputs_.joins.emplace_back(exchange, status);
}

void Serf::Leave(MonotonicTime now) {
  if (leave_ != LeavePhase::kNone) return;
  if (swim_->is_copy()) {  // The others would take the living one for gone.
    leave_ = LeavePhase::kLeft;
    return;
  }
  leave_ = LeavePhase::kIntent;
  const LeaveIntent intent{.time = clock_.time(), .node = options_.name};
  clock_.Increment();
  HandleLeaveIntent(intent, now);
  leave_broadcast_ = intents_.Add("", EncodeMessage(SerfType::kLeaveIntent, intent));
  leave_deadline_ = now + options_.broadcast_timeout;
  ContinueLeave(now);
}

void Serf::ContinueLeave(MonotonicTime now) {
  const bool alone = swim_->alive_count() <= 1;
  if (leave_ == LeavePhase::kIntent &&
      (alone || !intents_.Contains(leave_broadcast_) || now >= leave_deadline_)) {
    leave_ = LeavePhase::kDead;
    leave_deadline_ = now + options_.broadcast_timeout;
    // Once more, to be in one packet with what it has to come before.
    intents_.Add("", EncodeMessage(SerfType::kLeaveIntent,
                                   LeaveIntent{.time = self().status_time, .node = options_.name}));
    leave_broadcast_ = swim_->Leave(now);
  }
  const bool nobody = swim_->alive_count() == 0;  // We count no more ourselves.
  if (leave_ == LeavePhase::kDead &&
      (nobody || swim_->IsBroadcast(leave_broadcast_) || now >= leave_deadline_)) {
    // Serf stays for some seconds to answer probes. But the news spreads faster than a suspicion
    // runs out, and the node's services are out of DNS until its agent can start again.
    leave_ = LeavePhase::kLeft;
  }
}

void Serf::ForceLeave(const std::string& name, bool prune, MonotonicTime now) {
  const LeaveIntent intent{.time = clock_.time(), .node = name, .prune = prune};
  clock_.Increment();
  HandleLeaveIntent(intent, now);
  if (swim_->alive_count() > 1) {
    intents_.Add("", EncodeMessage(SerfType::kLeaveIntent, intent));
  }
}

absl::Status Serf::SetTags(Tags tags, MonotonicTime now) {
  std::string meta = PackTags(tags);
  if (meta.size() > kMetaOctetsMax) {
    return absl::InvalidArgumentError(absl::StrFormat("the tags are %d bytes long; the limit is %d",
                                                      meta.size(), kMetaOctetsMax));
  }
  options_.tags = std::move(tags);
  swim_->SetMeta(std::move(meta), now);
  return absl::OkStatus();
}

// In the background.

void Serf::Reap(MonotonicTime now) {
  next_reap_ = now + options_.reap_interval;
  std::vector<std::string> reaped;
  std::multimap<std::string, std::string> failed_by_id;
  for (const auto& [name, member] : members_) {
    if (!IsGone(member)) continue;
    const bool failed = member.status == MemberStatus::kFailed;
    const absl::Duration kept =
        failed
            ? ParseGoDuration(member.Tag(kReconnectTimeoutTag)).value_or(options_.reconnect_timeout)
            : options_.tombstone_timeout;
    if (now - member.gone_since > kept) reaped.push_back(name);
    if (failed) failed_by_id.emplace(member.Tag(options_.id_tag), name);
  }
  // A failed member whose ID a living one has was renamed, and will not return.
  failed_by_id.erase("");
  for (auto member = members_.begin(); !failed_by_id.empty() && member != members_.end();
       ++member) {
    if (IsGone(member->second)) continue;
    const auto [begin, end] = failed_by_id.equal_range(member->second.Tag(options_.id_tag));
    for (auto former = begin; former != end; ++former) reaped.push_back(former->second);
  }
  for (const std::string& name : reaped) Forget(name);
  std::erase_if(recent_intents_,
                [&](const auto& intent) { return now - intent.second.received > kIntentKept; });
}

void Serf::Forget(const std::string& name) {
  prunes_.erase(name);
  const auto found = members_.find(name);
  if (found == members_.end()) return;
  ++counters_.reaped;
  Emit(MemberEvent::Kind::kReap, found->second);
  members_.erase(found);
  member_coordinates_.erase(name);
  coordinates_.Forget(name);
}

void Serf::Reconnect(MonotonicTime now) {
  next_reconnect_ = now + options_.reconnect_interval;
  if (leaving()) return;
  std::vector<const Member*> failed;
  for (const auto& [name, member] : members_) {
    if (member.status == MemberStatus::kFailed) failed.push_back(&member);
  }
  if (failed.empty()) return;
  // All members together try about one failed member each interval.
  const auto alive = static_cast<uint32_t>(std::max<size_t>(1, alive_count()));
  if (random_.Below(alive) >= failed.size()) return;
  const Member& member = *failed[random_.Below(static_cast<uint32_t>(failed.size()))];
  swim_->Join(member.address, now, member.name);
}

}  // namespace pharos::gossip
