#include "cli/takeover/pool_client.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/files/file.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "cli/client/api_command.h"
#include "cli/client/wait_for.h"
#include "cli/import/import_json.h"
#include "cluster/gossip/keyring_file.h"
#include "cluster/gossip/stream_socket.h"
#include "cluster/gossip/wire/serf_messages.h"
#include "cluster/members/gossip_tags.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kExchangeTimeout = absl::Seconds(10);

absl::StatusOr<std::string> SendToPool(const SocketAddress& server, const std::string& message,
                                       const gossip::Security& security) {
  gossip::Nonce nonce;
  std::ranges::generate(nonce, [] { return static_cast<uint8_t>(SecureRandomU64()); });
  gossip::StreamReader reader(gossip::StreamSide::kAcceptor, security);
  absl::StatusOr<bool> is_whole = false;
  uv_loop_t loop{};
  if (uv_loop_init(&loop) != 0) return absl::UnavailableError("cannot create an event loop");
  auto socket = std::make_unique<gossip::StreamSocket>(&loop);
  socket->on_read = [&](const absl::StatusOr<Octets>& bytes) {
    is_whole = bytes.ok() ? reader.Feed(*bytes) : bytes.status();
    if (is_whole.value_or(true)) socket.reset();
  };
  socket->SetDeadline(kExchangeTimeout);
  socket->Connect(server,
                  SealStream(AsOctets(message), gossip::StreamSide::kDialler, nonce, security));
  uv_run(&loop, UV_RUN_DEFAULT);
  uv_loop_close(&loop);
  RETURN_IF_ERROR(is_whole.status());
  return reader.message();
}

absl::StatusOr<gossip::Keyring> ReadKeyring(const Config& config) {
  // Not through the DataFile, which would write a copy into Consul's directory.
  const std::string path = gossip::KeyringFile(config.data_dir, "local").path();
  const std::string& configured = config.gossip.encrypt;
  absl::StatusOr<std::string> text = ReadFile(path, size_t{1} << 20);
  if (!config.gossip.keep_keys || absl::IsNotFound(text.status()))
    text = configured.empty() ? "[]" : nlohmann::json::array({configured}).dump();
  RETURN_IF_ERROR(text.status());
  if (std::optional<gossip::Keyring> keyring = gossip::ParseKeyring(*text)) return *keyring;
  return absl::DataLossError(path + " is damaged; expected a JSON list of keys");
}

}  // namespace

absl::StatusOr<PoolClient> PoolClient::For(const ApiClient& cluster, const Config& config) {
  PoolClient pool;
  pool.encrypts_ = config.gossip.verify_outgoing;
  ASSIGN_OR_RETURN(pool.keyring_, ReadKeyring(config));
  ASSIGN_OR_RETURN(const nlohmann::json members, ReadList(cluster, "agent/members"));
  for (const nlohmann::json& member : members) {
    const std::optional<IpAddress> ip = IpAddress::Parse(TextField(member, "Addr"));
    if (ip && FieldOf(member, "Status") == kAlive &&
        TextField(FieldOf(member, "Tags"), cluster::kRoleTag) == "consul") {
      pool.servers_.push_back({*ip, static_cast<uint16_t>(NumberField(member, "Port"))});
    }
  }
  if (pool.servers_.empty()) {
    return absl::UnavailableError(
        absl::StrFormat("%s lists no live server", cluster.options().base_url));
  }
  return pool;
}

absl::StatusOr<gossip::PushPull> PoolClient::Exchange(const SocketAddress& server,
                                                      const gossip::PushPull& sent) const {
  const absl::StatusOr<std::string> reply =
      SendToPool(server, gossip::EncodePushPull(sent),
                 {.keyring = &keyring_, .verify_incoming = false, .verify_outgoing = encrypts_});
  if (reply.ok() && gossip::TypeOf(AsOctets(*reply)) == gossip::MessageType::kPushPull) {
    if (std::optional<gossip::PushPull> state = gossip::DecodePushPull(AsOctets(*reply)))
      return *std::move(state);
  }
  return absl::UnavailableError(absl::StrFormat(
      "cannot gossip with the server at %s: %s", server.ToString(),
      reply.ok() ? "it refused the request" : std::string(reply.status().message())));
}

absl::StatusOr<std::optional<gossip::NodeState>> PoolClient::FindMember(
    const std::string& name) const {
  std::optional<gossip::NodeState> newest;
  for (const SocketAddress& server : servers_) {
    ASSIGN_OR_RETURN(const gossip::PushPull state, Exchange(server, {}));
    for (const gossip::NodeState& node : state.nodes) {
      if (node.name == name && (!newest || node.incarnation > newest->incarnation)) newest = node;
    }
  }
  return newest;
}

// A server replies before it merges what it was sent, so a later message could overtake this one.
absl::StatusOr<gossip::PushPull> PoolClient::TellServers(const gossip::PushPull& news) const {
  const gossip::NodeState& member = news.nodes[0];
  constexpr auto kIsAlive = static_cast<uint8_t>(gossip::NodeStatus::kAlive);
  gossip::PushPull state;
  for (const SocketAddress& server : servers_) {
    RETURN_IF_ERROR(Exchange(server, news).status());
    RETURN_IF_ERROR(WaitFor(kExchangeTimeout, [&]() -> absl::Status {
      ASSIGN_OR_RETURN(state, Exchange(server, {}));
      const auto known = std::ranges::find(state.nodes, member.name, &gossip::NodeState::name);
      const bool is_merged =
          known == state.nodes.end() ? member.state != kIsAlive
          : member.state == kIsAlive
              ? known->incarnation >= member.incarnation && known->meta == member.meta
              : known->state != kIsAlive;
      if (is_merged) return absl::OkStatus();
      return absl::UnavailableError(absl::StrFormat("the server at %s still takes %s for an agent",
                                                    server.ToString(), member.name));
    }));
  }
  return state;
}

absl::Status PoolClient::Withdraw(gossip::NodeState member) const {
  gossip::Tags tags = gossip::ParseTags(member.meta);
  tags[cluster::kRoleTag] = "moved";
  member.meta = gossip::PackTags(tags);
  // The agent's last refutations may still be on their way to the servers.
  member.incarnation += 16;
  member.state = static_cast<uint8_t>(gossip::NodeStatus::kAlive);
  ASSIGN_OR_RETURN(const gossip::PushPull state, TellServers({.nodes = {member}}));
  member.state = static_cast<uint8_t>(gossip::NodeStatus::kLeft);
  // Without Serf's part, the member would count as failed, and the others would keep dialing it.
  gossip::SerfState left{.left_members = {member.name}};
  if (!state.user_state.empty()) {
    const auto serf =
        gossip::DecodeRecord<gossip::SerfState>(AsOctets(state.user_state).subspan(1));
    left.status_times.emplace_back(member.name, serf ? serf->time : 0);
  }
  return TellServers(
             {.nodes = {member}, .user_state = EncodeMessage(gossip::SerfType::kPushPull, left)})
      .status();
}

}  // namespace pharos::agent
