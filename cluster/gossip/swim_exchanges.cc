// The part of Swim that exchanges whole states over TCP: at a join, and periodically.

#include <algorithm>

#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "cluster/gossip/swim.h"
#include "cluster/gossip/wire/packet.h"

namespace pharos::gossip {

uint64_t Swim::AddDial(DialKind kind, const SocketAddress& to, std::string request,
                       absl::Duration timeout) {
  const uint64_t id = next_dial_++;
  dials_[id] = kind;
  if (kind == DialKind::kExchange || kind == DialKind::kJoin) ++counters_.exchanges_out;
  // It is not known who will answer a join.
  if (kind == DialKind::kPing || kind == DialKind::kExchange) {
    request = Envelop(to, std::move(request));
  }
  outputs_.dials.push_back({.id = id, .to = to, .request = std::move(request), .timeout = timeout});
  return id;
}

uint64_t Swim::Join(const SocketAddress& address, MonotonicTime, const std::string& name) {
  if (name.empty()) {
    return AddDial(DialKind::kJoin, address, EncodeState(true), options_.profile.tcp_timeout);
  }
  // A node merges the state that it is sent before it says who it is, but refuses another's ping.
  const uint64_t dial =
      AddDial(DialKind::kIdentify, address,
              EncodeMessage(MessageType::kPing, Ping{.sequence = 1, .node = name}),
              options_.profile.tcp_timeout);
  identifying_[dial] = address;
  return dial;
}

void Swim::OnIdentified(uint64_t dial, Octets answer, MonotonicTime now) {
  const SocketAddress address = identifying_.extract(dial).mapped();
  if (answer.empty() || TypeOf(answer) != MessageType::kAck) {
    return delegate_.OnExchanged(dial, absl::NotFoundError("the node is not at that address"), now);
  }
  // With the same ID, which the caller is waiting for.
  dials_[dial] = DialKind::kJoin;
  ++counters_.exchanges_out;
  outputs_.dials.push_back({.id = dial,
                            .to = address,
                            .request = EncodeState(true),
                            .timeout = options_.profile.tcp_timeout});
}

std::string Swim::EncodeState(bool join) {
  PushPull state{.join = join, .nodes = {}, .user_state = delegate_.LocalState(join)};
  state.nodes.reserve(nodes_.size());
  for (const SwimNode* node : probe_order_) {
    state.nodes.push_back({.name = node->name,
                           .address = node->address_octets,
                           .port = node->address.port,
                           .meta = node->meta,
                           .incarnation = node->incarnation,
                           .state = static_cast<uint8_t>(node->status),
                           .versions = node->versions.Pack()});
  }
  return EncodePushPull(state);
}

absl::StatusOr<std::string> Swim::ReceiveStream(Octets message, MonotonicTime now) {
  NoticeStall(now);
  ++counters_.streams_received;
  const bool has_envelope =
      uses_envelopes_ && message.size() > 1 && TypeOf(message) == MessageType::kEnvelope;
  if (has_envelope) message = message.subspan(1);
  switch (TypeOf(message)) {
    case MessageType::kPing: {
      const auto ping = Decode<Ping>(message);
      if (!ping) return absl::InvalidArgumentError("malformed ping");
      if (!ping->node.empty() && ping->node != options_.name) {
        return absl::NotFoundError(absl::StrFormat(
            "the ping is for \"%s\", but this node is \"%s\"", ping->node, options_.name));
      }
      if (uses_envelopes_ && !has_envelope && !ping->source_node.empty() &&
          FindSender(*ping) == nullptr) {
        return absl::PermissionDeniedError(absl::StrFormat(
            "the ping is from \"%s\", which is not a member of this pool", ping->source_node));
      }
      return EncodeMessage(MessageType::kAck, Ack{.sequence = ping->sequence, .payload = {}});
    }
    case MessageType::kUser: {
      MsgPackReader reader(message, 1);
      UserStreamHeader header;
      ReadValue(reader, header);
      if (!reader.ok() || reader.remaining() < header.octets || header.octets == 0) {
        return absl::InvalidArgumentError("malformed user message");
      }
      delegate_.OnUserMessage(message.subspan(reader.offset(), header.octets), now);
      return std::string();
    }
    case MessageType::kPushPull: {
      const std::optional<PushPull> state = DecodePushPull(message);
      if (!state) {
        ++counters_.messages_malformed;
        return absl::InvalidArgumentError("malformed push/pull");
      }
      ++counters_.exchanges_in;
      if (const std::string why = delegate_.WhyForeign(state->nodes); !why.empty()) {
        ++counters_.exchanges_refused;
        AddNote(LogLevel::kWarn, "Refused to exchange state with another pool: " + why);
        return EncodeMessage(MessageType::kError, StreamError{.error = why});
      }
      std::string answer = EncodeState(state->join);
      if (const absl::Status merged = Merge(*state, now); !merged.ok()) {
        ++counters_.exchanges_refused;
        AddNote(LogLevel::kWarn, absl::StrFormat("Refused to merge the state of another node: %s",
                                                 std::string(merged.message())));
      }
      return answer;
    }
    default:
      ++counters_.messages_unknown;
      return absl::InvalidArgumentError(
          absl::StrFormat("unexpected message type %d in a stream", message[0]));
  }
}

void Swim::OnStreamAnswer(uint64_t dial, const absl::StatusOr<std::string>& answer,
                          MonotonicTime now) {
  NoticeStall(now);
  const auto found = dials_.find(dial);
  if (found == dials_.end()) return;
  const DialKind kind = found->second;
  dials_.erase(found);
  const Octets message = answer.ok() ? AsOctets(*answer) : Octets();
  if (kind == DialKind::kIdentify) return OnIdentified(dial, message, now);
  if (kind == DialKind::kPing) {
    if (!probe_ || probe_->dial != dial || message.empty() ||
        TypeOf(message) != MessageType::kAck) {
      return;
    }
    const auto ack = Decode<Ack>(message);
    if (ack && ack->sequence == probe_->sequence) probe_->tcp_answered = true;
    return;
  }
  absl::Status status = answer.status();
  if (status.ok()) {
    if (TypeOf(message) == MessageType::kError) {
      const auto error = Decode<StreamError>(message);
      status = absl::FailedPreconditionError(
          absl::StrFormat("the other node refused: %s", error ? error->error : ""));
    } else if (const std::optional<PushPull> state = TypeOf(message) == MessageType::kPushPull
                                                         ? DecodePushPull(message)
                                                         : std::nullopt) {
      const std::string why = delegate_.WhyForeign(state->nodes);
      status = why.empty() ? Merge(*state, now) : absl::FailedPreconditionError(why);
    } else {
      ++counters_.messages_malformed;
      status = absl::InvalidArgumentError("malformed response");
    }
  }
  if (kind == DialKind::kJoin) return delegate_.OnExchanged(dial, status, now);
  if (!status.ok()) {
    AddNote(LogLevel::kWarn,
            absl::StrFormat("State exchange failed: %s", std::string(status.message())));
  }
}

absl::Status Swim::CheckVersions(std::span<const NodeState> nodes) const {
  int min = 0, max = 255, delegate_min = 0, delegate_max = 255;
  struct Current {
    const std::string* name;
    Versions versions;
  };
  std::vector<Current> all;
  const auto add = [&](const std::string& name, bool alive, const Versions& versions) {
    all.push_back({&name, versions});
    if (!alive) return;
    min = std::max<int>(min, versions.protocol_min);
    max = std::min<int>(max, versions.protocol_max);
    delegate_min = std::max<int>(delegate_min, versions.delegate_min);
    delegate_max = std::min<int>(delegate_max, versions.delegate_max);
  };
  for (const NodeState& node : nodes) {
    const std::optional<Versions> versions = Versions::Parse(node.versions);
    if (versions) add(node.name, node.state == 0, *versions);
  }
  for (const SwimNode* node : probe_order_) {
    add(node->name, node->status == NodeStatus::kAlive, node->versions);
  }
  for (const auto& [name, versions] : all) {
    if (versions.protocol_current < min || versions.protocol_current > max) {
      return absl::FailedPreconditionError(
          absl::StrFormat("node %s uses protocol version %d; expected %d to %d", *name,
                          versions.protocol_current, min, max));
    }
    if (versions.delegate_current < delegate_min || versions.delegate_current > delegate_max) {
      return absl::FailedPreconditionError(
          absl::StrFormat("node %s uses Serf protocol version %d; expected %d to %d", *name,
                          versions.delegate_current, delegate_min, delegate_max));
    }
  }
  return absl::OkStatus();
}

absl::Status Swim::Merge(const PushPull& state, MonotonicTime now) {
  RETURN_IF_ERROR(CheckVersions(state.nodes));
  if (state.join) {
    const std::string why = delegate_.WhyNotMerged(state.nodes);
    if (!why.empty()) return absl::FailedPreconditionError(why);
  }
  for (const NodeState& node : state.nodes) {
    switch (static_cast<NodeStatus>(node.state)) {
      case NodeStatus::kAlive:
        HandleAlive({.incarnation = node.incarnation,
                     .node = node.name,
                     .address = node.address,
                     .port = node.port,
                     .meta = node.meta,
                     .versions = node.versions},
                    now);
        break;
      case NodeStatus::kLeft:
        HandleDead({.incarnation = node.incarnation, .node = node.name, .from = node.name}, now);
        break;
      case NodeStatus::kDead:
      case NodeStatus::kSuspect:
        // That another one thinks it dead is a suspicion here, and can be refuted.
        HandleSuspect({.incarnation = node.incarnation, .node = node.name, .from = options_.name},
                      now);
        break;
    }
  }
  if (!state.user_state.empty()) {
    delegate_.MergeRemoteState(AsOctets(state.user_state), state.join, now);
  }
  return absl::OkStatus();
}

}  // namespace pharos::gossip
