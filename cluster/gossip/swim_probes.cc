// The part of Swim that probes nodes: directly, then through others and over TCP.

#include <algorithm>

#include "absl/strings/str_format.h"
#include "cluster/gossip/swim.h"

namespace pharos::gossip {

SwimNode* Swim::NextToProbe(MonotonicTime now) {
  for (size_t checked = 0; checked <= probe_order_.size(); ++checked) {
    if (next_to_probe_ >= probe_order_.size()) {
      ForgetTheDead(now);
      next_to_probe_ = 0;
    }
    if (probe_order_.empty()) return nullptr;
    SwimNode* const node = probe_order_[next_to_probe_++];
    if (node != self_ && IsUp(*node)) return node;
  }
  return nullptr;
}

void Swim::StartProbe(MonotonicTime now) {
  SwimNode* const node = NextToProbe(now);
  if (node == nullptr || leaving_) return;
  const Profile& profile = options_.profile;
  ++counters_.probes;
  probe_ = Probe{.sequence = ++next_sequence_,
                 .node = node->name,
                 .start = now,
                 .timeout = now + profile.probe_timeout,
                 .deadline = now + profile.probe_interval * (1 + health_score_)};
  std::string ping =
      EncodeMessage(MessageType::kPing, Ping{.sequence = probe_->sequence,
                                             .node = node->name,
                                             .source_address = PackAddress(options_.address.ip),
                                             .source_port = options_.address.port,
                                             .source_node = options_.name});
  const bool with_crc = node->versions.protocol_max >= kVersionOfCrc;
  if (node->status == NodeStatus::kAlive) return SendWithBroadcasts(node->address, std::move(ping));
  // Who is suspected hears of it at once, and can refute.
  Send(node->address,
       {std::move(ping),
        EncodeMessage(
            MessageType::kSuspect,
            Suspect{.incarnation = node->incarnation, .node = node->name, .from = options_.name})},
       with_crc);
}

void Swim::WidenProbe(MonotonicTime now) {
  probe_->widened = true;
  const SwimNode* const node = Find(probe_->node);
  if (node == nullptr || !IsUp(*node)) return EndProbe(0);
  const auto helpers =
      Choose(static_cast<size_t>(options_.profile.indirect_checks), [&](const SwimNode& helper) {
        return &helper != self_ && &helper != node && helper.status == NodeStatus::kAlive;
      });
  ++counters_.probes_indirect;
  for (const SwimNode* helper : helpers) {
    const bool nack = helper->versions.protocol_max >= kVersionOfNack;
    if (nack) ++probe_->nacks_wanted;
    SendWithBroadcasts(
        helper->address,
        EncodeMessage(MessageType::kIndirectPing,
                      IndirectPing{.sequence = probe_->sequence,
                                   .target = node->address_octets,
                                   .port = node->address.port,
                                   .node = node->name,
                                   .nack = nack,
                                   .source_address = PackAddress(options_.address.ip),
                                   .source_port = options_.address.port,
                                   .source_node = options_.name}));
  }
  if (!options_.profile.tcp_pings || node->versions.protocol_max < kVersionOfTcpPing) return;
  probe_->dial = AddDial(
      DialKind::kPing, node->address,
      EncodeMessage(MessageType::kPing, Ping{.sequence = probe_->sequence,
                                             .node = node->name,
                                             .source_address = PackAddress(options_.address.ip),
                                             .source_port = options_.address.port,
                                             .source_node = options_.name}),
      std::max(absl::Milliseconds(1), probe_->deadline - now));
}

void Swim::FailProbe(MonotonicTime now) {
  const Probe probe = *probe_;
  const auto found = nodes_.find(probe.node);
  if (found == nodes_.end() || !IsUp(*found->second)) return EndProbe(0);
  if (probe.tcp_answered) {
    ++counters_.tcp_only;
    AddNote(LogLevel::kWarn,
            absl::StrFormat("Node is reachable over TCP but not UDP: from=%s to=%s", options_.name,
                            probe.node));
    return EndProbe(-1);
  }
  ++counters_.probes_failed;
  // Helpers that do not even say that they heard nothing: the fault may be here.
  EndProbe(probe.nacks_wanted > 0 ? std::max(0, probe.nacks_wanted - probe.nacks) : 1);
  ++counters_.suspected_by_us;
  AddNote(LogLevel::kInfo, absl::StrFormat("Suspect %s has failed, no acks received", probe.node));
  HandleSuspect(
      {.incarnation = found->second->incarnation, .node = probe.node, .from = options_.name}, now);
}

void Swim::TestAddress(const std::string& name, const SocketAddress& address, bool also_tcp) {
  if (address_tests_.size() >= kAddressTestsMax) address_tests_.erase(address_tests_.begin());
  address_tests_[++next_sequence_] = name;
  // Without the source's name, since a node joins the pool of an unknown source.
  const std::string ping =
      EncodeMessage(MessageType::kPing, Ping{.sequence = next_sequence_,
                                             .node = name,
                                             .source_address = PackAddress(options_.address.ip),
                                             .source_port = options_.address.port});
  Send(address, {ping}, false);
  if (also_tcp) AddDial(DialKind::kPing, address, ping, options_.profile.tcp_timeout);
}

void Swim::EndProbe(int health_delta) {
  AddHealth(health_delta);
  probe_.reset();
}

void Swim::EndRelays(MonotonicTime now) {
  for (const auto& [sequence, relay] : relays_.TakeDue(now)) {
    if (!relay.nack) continue;
    SendWithBroadcasts(relay.asker,
                       EncodeMessage(MessageType::kNack, Nack{.sequence = relay.asked_sequence}));
  }
}

}  // namespace pharos::gossip
