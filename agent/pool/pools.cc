#include "agent/pool/pools.h"

#include <algorithm>
#include <latch>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "agent/pool/joined_cluster.h"
#include "agent/pool/key_repair.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "base/text/go_duration.h"
#include "base/text/text.h"
#include "base/threads/thread_priority.h"
#include "base/times.h"
#include "base/version.h"
#include "cluster/gossip/coordinate.h"
#include "cluster/gossip/keyring_file.h"
#include "cluster/gossip/snapshot_file.h"
#include "cluster/members/gossip_tags.h"
#include "net/discover/discover.h"

namespace pharos::agent {
namespace {

using gossip::Member;
using gossip::Pool;
using gossip::PoolOptions;
using gossip::Tags;

constexpr absl::Duration kPublishEvery = absl::Seconds(2);
constexpr absl::Duration kFloodEvery = absl::Minutes(1);
constexpr absl::Duration kFloodAgainFirst = absl::Milliseconds(250);
// For so long, those who are to be joined may know of datacenters that were not heard of.
constexpr absl::Duration kWanJoinMax = absl::Minutes(10);

// As Consul's agents have them, but for the role and the segment.
Tags MakeTags(const Config& config, const std::string& node_id) {
  Tags tags = {{cluster::kRoleTag, cluster::kRole},
               {"acls", config.acl.enabled ? "1" : "0"},
               {"build", std::string(kVersion) + ":"},
               {"dc", config.datacenter},
               {"id", node_id},
               {cluster::kSegmentTag, cluster::kSegment},
               {"vsn", "2"},
               {"vsn_max", "3"},
               {"vsn_min", "2"}};
  if (config.cluster.verify_server_hostname) tags[cluster::kVerifiesNamesTag] = "1";
  const absl::Duration kept = config.gossip.advertise_reconnect_timeout;
  if (!config.server && kept > absl::ZeroDuration())
    tags[gossip::kReconnectTimeoutTag] = FormatGoDuration(kept);
  if (!config.server) return tags;
  tags[cluster::kServerTag] = "1";
  tags["port"] = absl::StrCat(config.ports.server);
  tags["raft_vsn"] = "3";
  if (config.ports.serf_wan > 0) tags["wan_join_port"] = absl::StrCat(config.ports.serf_wan);
  if (config.bootstrap && !config.dev_mode) tags["bootstrap"] = "1";
  if (config.bootstrap_expect > 0) tags["expect"] = absl::StrCat(config.bootstrap_expect);
  return tags;
}

gossip::Software SoftwareOf(const Tags& tags) {
  const auto role = tags.find(cluster::kRoleTag);
  if (role == tags.end()) return gossip::Software::kOther;
  if (role->second == cluster::kRole) return gossip::Software::kPharos;
  return role->second == "consul" || role->second == "node" ? gossip::Software::kConsul
                                                            : gossip::Software::kOther;
}

PoolOptions MakeOptions(const Config& config, const PoolConfig& pool, const std::string& name,
                        const std::string& file) {
  PoolOptions options;
  options.log_component =
      absl::StrCat(config.server ? "agent.server.serf." : "agent.client.serf.", name);
  options.serf.profile = pool.profile;
  options.serf.reconnect_timeout = pool.reconnect_timeout;
  options.serf.software_of = SoftwareOf;
  options.serf.reads_envelopes = [](const Tags& tags) {
    const auto segment = tags.find(cluster::kSegmentTag);
    return segment != tags.end() && segment->second == cluster::kSegment;
  };
  options.allowed = pool.allowed;
  options.encrypt_key = config.gossip.encrypt;
  options.verify_incoming = config.gossip.verify_incoming;
  options.verify_outgoing = config.gossip.verify_outgoing;
  options.rejoin_after_leave = config.gossip.rejoin_after_leave;
  options.start_join = pool.start_join;
  options.retry_join = pool.retry_join;
  options.discover =
      [](const std::string& given,
         const std::function<bool()>& wanted) -> absl::StatusOr<std::vector<std::string>> {
    if (!net::IsDiscovery(given)) return std::vector<std::string>{given};
    return net::Discover(given, wanted);
  };
  options.retry_interval = pool.retry_interval;
  options.retry_max = pool.retry_max;
  options.snapshot_file = gossip::MemberListFile(config.data_dir, file);
  if (config.gossip.keep_keys) {
    options.keyring_file = gossip::KeyringFile(config.data_dir, file);
    options.removed_keys_file = gossip::RemovedKeysFile(config.data_dir, file);
  }
  return options;
}

bool MayHaveRestarted(const gossip::MemberEvent& event) {
  return event.kind == gossip::MemberEvent::Kind::kJoin ||
         event.kind == gossip::MemberEvent::Kind::kUpdate;
}

// A server is `NODE.DATACENTER` there, on the port that its tags name, if they name one.
bool IsOfWanPool(const std::string& name, uint16_t port, const Tags& tags) {
  const auto dc = tags.find("dc"), wan_port = tags.find("wan_join_port");
  return dc != tags.end() && absl::EndsWithIgnoreCase(name, "." + dc->second) &&
         (wan_port == tags.end() || wan_port->second == absl::StrCat(port));
}

std::vector<uint64_t> ConfiguredFingerprints(const GossipConfig& settings) {
  std::vector<uint64_t> keys = {
      StableHash(gossip::DigestOfKey(gossip::ParseKey(settings.encrypt).value_or("")))};
  if (!settings.verify_incoming || !settings.verify_outgoing)
    keys.push_back(StableHash(gossip::DigestOfKey("")));
  return keys;
}

// `keys`, then the keyring's present keys, then its removed keys with the newest first.
std::vector<uint64_t> WithFingerprintsOf(const gossip::Keyring& keyring,
                                         std::vector<uint64_t> keys) {
  for (const std::string& key : keyring.keys())
    keys.push_back(StableHash(gossip::DigestOfKey(key)));
  for (auto digest = keyring.removed().rbegin(); digest != keyring.removed().rend(); ++digest)
    keys.push_back(StableHash(*digest));
  return keys;
}

}  // namespace

std::vector<uint64_t> KeyFingerprints(const Config& config) {
  if (config.ports.serf_lan <= 0) return {};
  const PoolOptions lan = MakeOptions(config, config.gossip.lan, "lan", "local");
  absl::StatusOr<gossip::LoadedKeyring> stored = gossip::LoadKeyring(lan.keyring_file, "");
  if (!stored.ok()) return {};
  gossip::LoadRemovedKeys(lan.removed_keys_file, stored->keyring);
  const bool is_configured = !config.gossip.encrypt.empty() || stored->keyring.empty();
  return WithFingerprintsOf(stored->keyring, is_configured ? ConfiguredFingerprints(config.gossip)
                                                           : std::vector<uint64_t>());
}

PoolOptions MakeLanOptions(const Config& config, const std::string& node_id) {
  PoolOptions options = MakeOptions(config, config.gossip.lan, "lan", "local");
  const auto port = static_cast<uint16_t>(config.ports.serf_lan);
  options.bind = {config.gossip.lan.bind, port};
  options.advertise = {config.advertise_addr, port};
  options.default_port = port;
  // Servers that can elect a leader; a client needs any.
  const int needed =
      !config.server || config.bootstrap ? 1 : std::max(config.bootstrap_expect / 2 + 1, 2);
  options.lacks_members = [needed](const gossip::Serf& serf) {
    return std::ranges::count_if(serf.members(), [](const auto& each) {
             return each.second.status == gossip::MemberStatus::kAlive && IsServer(each.second);
           }) < needed;
  };
  options.is_needed = IsServer;
  options.serf.name = config.node_name;
  options.serf.tags = MakeTags(config, node_id);
  options.serf.why_not_admitted = [datacenter = config.datacenter](const std::string&,
                                                                   const Tags& tags) {
    // Agents say where they are; members of other programs that do not may be in the pool.
    const auto dc = tags.find("dc");
    const bool agent = SoftwareOf(tags) == gossip::Software::kPharos;
    if (!agent || (dc != tags.end() && dc->second == datacenter)) return std::string();
    return absl::StrCat("it belongs to datacenter \"", dc == tags.end() ? "" : dc->second,
                        "\"; expected \"", datacenter, "\"");
  };
  options.serf.why_of_other_pool = [port](const std::string& name, uint16_t its_port,
                                          const Tags& tags) -> std::string {
    // A node's own name may end in the datacenter too: only the port tells.
    const bool is_wan_port = its_port != port && tags.contains("wan_join_port");
    if (!is_wan_port || !IsOfWanPool(name, its_port, tags)) return {};
    return absl::StrCat("port ", its_port, " is a WAN gossip port; expected its ports.serf_lan");
  };
  return options;
}

PoolOptions MakeWanOptions(const Config& config, const std::string& node_id) {
  PoolOptions options = MakeOptions(config, config.gossip.wan, "wan", "remote");
  const auto port = static_cast<uint16_t>(config.ports.serf_wan);
  options.bind = {config.gossip.wan.bind, port};
  options.advertise = {config.advertise_addr_wan, port};
  options.default_port = port;
  // The LAN pool leads to the servers of this datacenter.
  options.is_needed = [datacenter = config.datacenter](const Member& member) {
    return member.Tag("dc") != datacenter;
  };
  options.serf.name = absl::StrCat(config.node_name, ".", config.datacenter);
  options.serf.tags = MakeTags(config, node_id);
  options.serf.why_not_admitted = [](const std::string&, const Tags& tags) {
    const auto port_tag = tags.find("port");
    int number = 0;
    const bool server = port_tag != tags.end() && absl::SimpleAtoi(port_tag->second, &number);
    return server ? std::string()
                  : std::string("it is not a server, and only servers can join this pool");
  };
  options.serf.why_of_other_pool = [](const std::string& name, uint16_t its_port,
                                      const Tags& tags) -> std::string {
    if (!tags.contains("port") || IsOfWanPool(name, its_port, tags)) return {};
    return absl::StrCat("port ", its_port, " is a LAN gossip port; expected its ports.serf_wan");
  };
  return options;
}

absl::StatusOr<std::unique_ptr<Pools>> Pools::Start(const Config& config,
                                                    const std::string& node_id,
                                                    const Events& events) {
  if (config.ports.serf_lan <= 0) return nullptr;
  std::unique_ptr<Pools> gossip(new Pools);
  gossip->loop_ = std::make_unique<Loop>("gossip", Loop::Visits::kAllowed);
  gossip->loop_->Post(UseDefaultTimeSlice);
  RETURN_IF_ERROR(gossip->StartPools(config, node_id, events));
  return gossip;
}

absl::Status Pools::StartPools(const Config& config, const std::string& node_id,
                               const Events& events) {
  datacenter_ = config.datacenter;
  node_name_ = config.node_name;
  started_ = MonotonicTime::Now();
  on_servers_ = events.servers;
  is_leader_ = events.is_leader;
  is_server_ = config.server;
  // Without `encrypt`, the keyring file decides whether the pool is encrypted.
  if (!config.gossip.encrypt.empty()) configured_keys_ = ConfiguredFingerprints(config.gossip);
  knows_keys_ = !KeyFingerprints(config).empty();
  mailbox_ = std::make_shared<LoopMailbox>(*loop_);
  const auto complete = [id = events.cluster_id()](PoolOptions options,
                                                   const std::function<bool()>& wants_join) {
    if (!id.empty()) options.serf.tags[cluster::kClusterIdTag] = id;
    options.lacks_members = [lacks = options.lacks_members, wants_join](const gossip::Serf& serf) {
      return wants_join() || lacks(serf);
    };
    return options;
  };
  const auto announcing = [this, &events](const std::unique_ptr<Pool>& pool, const auto& joined) {
    return [this, &pool, joined, own_id = events.cluster_id](
               const gossip::Serf& serf, gossip::JoinReason reason,
               const gossip::JoinedAddresses& addresses) {
      const std::string from = own_id();
      if (joined) joined(serf, reason, addresses);
      if (reason != gossip::JoinReason::kCommand) return;
      const std::string id = FindJoinedCluster(serf.members(), addresses);
      if (id.empty() || from.empty()) return;
      LoopMailbox::Post(mailbox_, [&pool, tag = MakeJoinedTag(serf.self(), from, id)] {
        pool->SetTag(cluster::kJoinedTag, tag);
      });
    };
  };
  // The WAN pool first: who hears of this server in the LAN pool brings it into the other at once.
  if (config.server && config.ports.serf_wan > 0) {
    wan_complete_ = events.wan_complete;
    const auto on_member = [this, member = events.wan_member](const gossip::MemberEvent& event) {
      member(event);
      if (MayHaveRestarted(event)) joined_wan_.insert(event.member.name);
      if (publish_timer_ == nullptr) return;
      loop_->Post([this] {
        if (publish_timer_ != nullptr) TellWanComplete();
      });
    };
    PoolOptions options = complete(MakeWanOptions(config, node_id), events.wants_wan_join);
    options.serf.tags[cluster::kConfirmedTag] = absl::StrCat(events.confirmed_unix_ms());
    ASSIGN_OR_RETURN(
        wan_, Pool::Start(*loop_, std::move(options),
                          {.member = on_member, .joined = announcing(wan_, events.wan_joined)}));
    distance_ = events.distance;
  }
  ASSIGN_OR_RETURN(
      lan_, Pool::Start(*loop_, complete(MakeLanOptions(config, node_id), events.wants_join),
                        {.member =
                             [this, member = events.member](const gossip::MemberEvent& event) {
                               member(event);
                               if (is_server_ && MayHaveRestarted(event))
                                 joined_lan_.insert(event.member.name);
                               const bool server = IsServer(event.member);
                               // Not at once: this is a call of the pool itself.
                               if (server && publish_timer_ != nullptr) {
                                 loop_->Post([this] {
                                   if (publish_timer_ == nullptr) return;  // Stop has begun.
                                   TellServers();
                                   Flood();
                                   if (!is_server_) ConfirmAddress();
                                 });
                               }
                             },
                         .user_event = events.user_event,
                         .failed = events.failed,
                         .joined = announcing(lan_, events.joined)}));
  loop_->PostAndWait([this, &events] {
    publish_timer_ = std::make_unique<LoopTimer>(loop_->uv());
    publish_timer_->Every(kPublishEvery, [this, events] {
      lan_->SetTag(cluster::kClusterIdTag, events.cluster_id());
      if (wan_ != nullptr) {
        wan_->SetTag(cluster::kClusterIdTag, events.cluster_id());
        wan_->SetTag(cluster::kConfirmedTag, absl::StrCat(events.confirmed_unix_ms()));
      }
      Publish();
      TellServers();
      RepairKeys(*lan_, std::exchange(joined_lan_, {}), is_leader_(), mailbox_);
      if (wan_ != nullptr)
        RepairKeys(*wan_, std::exchange(joined_wan_, {}), is_leader_(), mailbox_);
      TellWanComplete();
      WatchNamesakes();
      TellKeys(events);
      CountAnsweredRounds();
      CheckAddress(events);
      ReportFault(FaultKind::kJoinedOtherCluster,
                  CheckNoOtherClusterJoined(lan_->serf().members(), events.cluster_id()));
    });
    Publish();
    TellServers();
    TellKeys(events);
    CheckAddress(events);
    if (wan_ == nullptr) return;
    flood_timer_ = std::make_unique<LoopTimer>(loop_->uv());
    Flood();
  });
  return absl::OkStatus();
}

void Pools::Stop() {
  if (std::exchange(stopped_, true)) return;
  if (loop_ == nullptr) return;
  if (mailbox_ != nullptr) mailbox_->Close();
  loop_->PostAndWait([this] {
    publish_timer_.reset();
    flood_timer_.reset();
  });
  wan_.reset();
  lan_.reset();
  loop_->Stop();
}

void Pools::ReadMembers(Pool& pool, std::function<void(std::vector<Member>)> done) {
  loop_->Post([&pool, done = std::move(done)] {
    std::vector<Member> members;
    members.reserve(pool.serf().members().size());
    for (const auto& [name, member] : pool.serf().members()) members.push_back(member);
    done(std::move(members));
  });
}

void Pools::Leave(gossip::LeaveReason reason) {
  std::latch left(2);
  for (Pool* const pool : {wan_.get(), lan_.get()}) {
    const bool posted = pool != nullptr && loop_->Post([pool, reason, &left] {
      pool->Leave(reason, [&left] { left.count_down(); });
    });
    if (!posted) left.count_down();
  }
  left.wait();
}

std::shared_ptr<const Coordinates> Pools::coordinates() const {
  const MutexLock lock(mutex_);
  return coordinates_;
}

void Pools::SetCoordinate(const std::string& node, const gossip::Coordinate& coordinate) {
  const MutexLock lock(mutex_);
  std::string key = node;
  absl::AsciiStrToLower(&key);
  if (other_coordinates_.size() >= kOtherCoordinatesMax && !other_coordinates_.contains(key)) {
    return;
  }
  other_coordinates_[key] = coordinate;
}

std::shared_ptr<const Coordinates> Pools::ReadCoordinates() const {
  const gossip::Serf& serf = lan_->serf();
  auto coordinates = std::make_shared<Coordinates>(other_coordinates_);
  const auto add = [&](std::string name, const gossip::Coordinate& coordinate) {
    absl::AsciiStrToLower(&name);
    (*coordinates)[name] = coordinate;
  };
  for (const auto& [name, coordinate] : serf.member_coordinates()) add(name, coordinate);
  add(serf.self().name, serf.coordinate());
  return coordinates;
}

void Pools::Publish() {
  std::vector<PoolFigures> figures = {ReadFigures("lan", *lan_)};
  if (wan_ != nullptr) figures.push_back(ReadFigures("wan", *wan_));
  TellDistances();
  const MutexLock lock(mutex_);
  figures_ = std::move(figures);
  const std::shared_ptr<const Coordinates> now = ReadCoordinates();
  if (coordinates_ != nullptr && *coordinates_ == *now) return;
  coordinates_ = now;
  // A time, so that whoever asks another agent next, or this one after its start, is told.
  const auto now_ms =
      static_cast<uint64_t>(std::max<int64_t>(absl::ToUnixMillis(WallTime::Now()), 1));
  coordinates_index_ = std::max(coordinates_index_ + 1, now_ms);
}

uint64_t Pools::coordinates_index() const {
  const MutexLock lock(mutex_);
  return coordinates_index_;
}

void Pools::TellServers() {
  std::vector<PoolServer> servers;
  const auto add = [&](const Member& member) {
    const bool left = member.status == gossip::MemberStatus::kLeft;
    const bool alive = member.status == gossip::MemberStatus::kAlive;
    uint32_t port = 0;
    if (!(left || alive) || !IsServer(member) || member.Tag("dc") != datacenter_) return;
    if (!absl::SimpleAtoi(member.Tag("port"), &port) || port > 65535) return;
    const SocketAddress address{member.address.ip, static_cast<uint16_t>(port)};
    servers.push_back({.address = address.ToString(), .node_id = member.Tag("id"), .left = left});
  };
  for (const auto& [name, member] : lan_->serf().members()) add(member);
  if (wan_ != nullptr) {
    // A copy of this server may have found only the WAN pool.
    const Member& self = wan_->serf().self();
    for (const auto& [name, member] : wan_->serf().members()) {
      if (name != self.name && member.status == gossip::MemberStatus::kAlive &&
          !self.Tag("id").empty() && member.Tag("id") == self.Tag("id"))
        add(member);
    }
  }
  on_servers_(servers);
}

void Pools::TellKeys(const Events& events) {
  const gossip::Keyring& keyring = lan_->keyring();
  if (keyring.empty() || !knows_keys_) return;
  const std::vector<uint64_t> keys = WithFingerprintsOf(keyring, configured_keys_);
  if (std::exchange(told_keys_, keys) != keys) events.keys(keys);
}

void Pools::CountAnsweredRounds() {
  const gossip::Swim& swim = lan_->serf().swim();
  const uint64_t acks = swim.counters().acks_received + swim.counters().tcp_only;
  const MonotonicTime now = MonotonicTime::Now();
  if (std::exchange(acks_, acks) != acks) acked_at_ = now;
  // The probes may all have gone to members that are failing.
  if (is_server_ && acked_at_ != now && swim.alive_count() > 1) {
    for (const bool at_servers : {true, false}) TestAddress(at_servers, /*also_tcp=*/false);
  }
  const bool is_answered =
      now - acked_at_ <= kPublishEvery + 3 * swim.options().profile.probe_interval;
  answered_rounds_ = is_answered ? answered_rounds_ + 1 : 0;
}

void Pools::CheckAddress(const Events& events) {
  const gossip::Serf& serf = lan_->serf();
  const uint64_t received =
      serf.swim().counters().messages_received + serf.swim().counters().streams_received;
  const bool has_received = std::exchange(received_, received) != received;

  // A server that the leader does not reach has no leader, and so reports no contact.
  if (is_server_ || serf.leaving()) return;
  const bool was_unreachable = address_check_.is_unreachable();
  int members = 0, servers = 0, confirmations = 0;
  for (const auto& [name, member] : serf.members()) {
    if (member.status == gossip::MemberStatus::kLeft) continue;
    ++members;
    if (!IsServer(member)) continue;
    ++servers;
    if (lan_->was_reached_by(name)) ++confirmations;
  }
  const int counted = lan_->was_reached_by_unknown() ? servers : confirmations;
  const bool is_silent = address_check_.Next({.has_received = has_received,
                                              .servers = servers,
                                              .confirmations = counted,
                                              .has_server = events.has_server(),
                                              .has_third_member = members > 2,
                                              .has_other_key = lan_->has_met_other_key()});
  if (is_silent) {
    TestAddress(/*at_servers=*/true, /*also_tcp=*/true);
    TestAddress(/*at_servers=*/false, /*also_tcp=*/false);
  } else if (confirmations < servers) {
    ConfirmAddress();
  }
  if (address_check_.should_exchange_state()) {
    lan_->Run([this](gossip::Serf& running, MonotonicTime now) {
      const std::vector<const Member*> servers = ChooseMembers(running, /*are_servers=*/true);
      if (!servers.empty()) running.ExchangeState(*servers.front(), now);
    });
  }
  if (address_check_.is_unreachable() == was_unreachable) return;
  events.unreachable(!was_unreachable);
  ReportFault(FaultKind::kAddressUnreachable,
              was_unreachable ? absl::OkStatus()
                              : absl::UnavailableError(absl::StrCat(
                                    "nothing arrives at its advertised address, ",
                                    serf.self().address.ToString(),
                                    ", although it reaches a server. Check advertise_addr, and the "
                                    "firewall for ports.serf_lan (TCP and UDP)")));
}

void Pools::ConfirmAddress() {
  lan_->Run([this](gossip::Serf& serf, MonotonicTime) {
    for (const auto& [name, member] : serf.members()) {
      if (member.status == gossip::MemberStatus::kAlive && IsServer(member) &&
          !lan_->was_reached_by(name))
        serf.TestAddress(member, /*also_tcp=*/false);
    }
  });
}

std::vector<const Member*> Pools::ChooseMembers(const gossip::Serf& serf, bool are_servers) const {
  std::vector<const Member*> members;
  for (const auto& [name, member] : serf.members()) {
    if (name != node_name_ && member.status != gossip::MemberStatus::kLeft &&
        IsServer(member) == are_servers)
      members.push_back(&member);
  }
  constexpr size_t kChosenMax = 3;
  const size_t count = std::min(members.size(), kChosenMax);
  for (size_t i = 0; i < count; ++i)
    std::swap(members[i], members[i + SecureRandomU64() % (members.size() - i)]);
  members.resize(count);
  return members;
}

void Pools::TestAddress(bool at_servers, bool also_tcp) {
  lan_->Run([&](gossip::Serf& serf, MonotonicTime) {
    for (const Member* member : ChooseMembers(serf, at_servers))
      serf.TestAddress(*member, also_tcp);
  });
}

void Pools::TellDistances() const {
  if (wan_ == nullptr || !distance_) return;
  const gossip::Serf& serf = wan_->serf();
  // To its nearest server, as that is how near it can be had.
  std::map<std::string, absl::Duration> nearest;
  for (const auto& [name, coordinate] : serf.member_coordinates()) {
    const auto member = serf.members().find(name);
    if (member == serf.members().end()) continue;
    const absl::Duration round_trip = gossip::EstimateRoundTrip(serf.coordinate(), coordinate);
    const auto [at, added] = nearest.emplace(member->second.Tag("dc"), round_trip);
    if (!added) at->second = std::min(at->second, round_trip);
  }
  for (const auto& [datacenter, round_trip] : nearest) distance_(datacenter, round_trip);
}

std::vector<PoolFigures> Pools::figures() const {
  const MutexLock lock(mutex_);
  return figures_;
}

PoolsView Pools::view() const {
  return {datacenter_, node_name_, lan_->serf().members(), wan_->serf().members()};
}

void Pools::Flood() {
  if (flood_timer_ == nullptr || flooding_) return;
  TellWanComplete();
  flood_timer_->Once(kFloodEvery, [this] { Flood(); });
  std::vector<std::string> missing = FindMissingInWan(view());
  if (missing.empty()) {
    flood_wait_ = absl::ZeroDuration();
    return;
  }
  flooding_ = true;
  wan_->Join(std::move(missing), [this](int, const auto& errors) {
    flooding_ = false;
    if (flood_timer_ == nullptr) return;
    // A server that has just started may not listen there yet, and another may have come since.
    flood_wait_ = std::clamp(2 * flood_wait_, kFloodAgainFirst, kFloodEvery);
    flood_timer_->Once(flood_wait_, [this] { Flood(); });
    if (flood_wait_ < kFloodEvery) return;
    for (const auto& [server, why] : errors) {
      PHAROS_LOG(kWarn, "agent.server",
                 "Cannot join a server in this datacenter to the WAN pool, so it may not know "
                 "about other datacenters: server=%s: %s",
                 server, std::string(why.message()));
    }
  });
}

void Pools::TellWanComplete() {
  if (wan_ == nullptr) return;
  const bool seeks = lan_->seeks_others() || wan_->seeks_others();
  wan_complete_(MonotonicTime::Now() - started_ >= kWanJoinMax ||
                (!seeks && FindMissingInWan(view()).empty()));
}

void Pools::WatchNamesakes() {
  if (wan_ == nullptr) return;
  const std::vector<std::string> lines = namesakes_.Watch(view(), MonotonicTime::Now());
  ReportFault(FaultKind::kSharedDatacenterName,
              lines.empty() ? absl::OkStatus() : absl::FailedPreconditionError(lines.front()));
}

}  // namespace pharos::agent
