// The part of Swim that keeps a pool apart from another that has the same key, when an address
// passes from a node of one to a node of the other. Most messages of memberlist do not say which
// pool they belong to. So a node puts them in an envelope, which memberlist discards. It exchanges
// messages without one only with the members that cannot read envelopes.

#include <algorithm>

#include "cluster/gossip/swim.h"
#include "cluster/gossip/wire/packet.h"

namespace pharos::gossip {
namespace {

std::optional<SocketAddress> MakeAddress(std::string_view octets, uint16_t port) {
  const std::optional<IpAddress> ip = ParseAddress(octets);
  if (!ip || port == 0) return std::nullopt;
  return SocketAddress{*ip, port};
}

template <typename T>
std::optional<T> DecodeIf(MessageType type, const std::string& message) {
  if (TypeOf(AsOctets(message)) != type) return std::nullopt;
  return DecodeRecord<T>(AsOctets(message).subspan(1));
}

}  // namespace

bool Swim::IsPlain(const SocketAddress& address) const {
  return !uses_envelopes_ || plain_.contains(address) ||
         (former_place_ && former_place_->is_plain && former_place_->address == address);
}

std::string Swim::Envelop(const SocketAddress& to, std::string message) const {
  if (!IsPlain(to)) message.insert(message.begin(), static_cast<char>(MessageType::kEnvelope));
  return message;
}

void Swim::IndexPlain(const SwimNode& node) {
  if (!uses_envelopes_) return;
  if (node.reads_envelopes) {
    plain_.erase(node.address);  // A plain node with another name may have had it.
    return;
  }
  plain_[node.address] = &node;
  if (node.source) plain_[*node.source] = &node;
}

void Swim::UnindexPlain(const SwimNode& node) {
  for (const SocketAddress& address : {node.address, node.source.value_or(node.address)}) {
    const auto found = plain_.find(address);
    if (found != plain_.end() && found->second == &node) plain_.erase(found);
  }
}

SwimNode* Swim::FindSender(const Ping& ping) {
  const auto found = nodes_.find(ping.source_node);
  if (found == nodes_.end()) return nullptr;
  SwimNode& node = *found->second;
  // A node that reads envelopes sends none until it hears that this one has been upgraded.
  const bool may_send = !node.reads_envelopes || IsUp(node);
  return may_send && MakeAddress(ping.source_address, ping.source_port) == node.address ? &node
                                                                                        : nullptr;
}

bool Swim::ReceiveFromStranger(const SocketAddress& from, const std::vector<std::string>& messages,
                               MonotonicTime now) {
  const Ping ping = DecodeIf<Ping>(MessageType::kPing, messages.front()).value_or(Ping());
  const std::optional<SocketAddress> source = MakeAddress(ping.source_address, ping.source_port);
  SwimNode* const sender = FindSender(ping);
  const bool is_plain = sender != nullptr && !sender->reads_envelopes;
  if (is_plain) {
    UnindexPlain(*sender);
    sender->source = from;
    IndexPlain(*sender);
  }
  const auto introduces_sender = [&](const std::string& message) {
    const std::optional<Alive> claim = DecodeIf<Alive>(MessageType::kAlive, message);
    return claim && MakeAddress(claim->address, claim->port) == source.value_or(from) &&
           delegate_.WhyNotAdmitted(*claim).empty();
  };
  const bool is_member = is_plain || std::ranges::any_of(messages, introduces_sender);
  bool is_accepted = false;
  for (const std::string& message : messages) {
    const MessageType type = TypeOf(AsOctets(message));
    // A response has an effect only with the sequence number of a ping from here.
    if (is_member || type == MessageType::kAck || type == MessageType::kNack ||
        (type == MessageType::kPing && sender != nullptr)) {
      ReceiveMessage(from, AsOctets(message), now);
      is_accepted = true;
    }
  }
  // Its state will tell whether it belongs to this pool.
  if (!is_accepted && source && ping.node == options_.name && !ping.source_node.empty()) {
    MeetStranger(ping.source_node, *source, now);
  }
  return is_accepted;
}

}  // namespace pharos::gossip
