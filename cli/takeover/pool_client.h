// Speaks to the servers of a LAN gossip pool, of Consul or of Pharos, without being a member.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cli/client/api_client.h"
#include "cluster/gossip/wire/keyring.h"
#include "cluster/gossip/wire/messages.h"
#include "config/config.h"

namespace pharos::agent {

class PoolClient {
 public:
  // For the live servers that `cluster` lists, with the keys of the agent that has `config`.
  static absl::StatusOr<PoolClient> For(const ApiClient& cluster, const Config& config);

  const std::vector<SocketAddress>& servers() const { return servers_; }
  // The primary one, in base64; empty without encryption.
  std::string key() const { return keyring_.empty() ? "" : gossip::FormatKey(keyring_.keys()[0]); }

  // Asks every server, and returns the newest record; nullopt if none has one.
  absl::StatusOr<std::optional<gossip::NodeState>> FindMember(const std::string& name) const;

  // Takes an agent that is not running out of the pool, so that the leader keeps its node in the
  // catalog as it is. A leader ignores members whose role is not an agent's, so this announces
  // another role to all servers, and only then the departure.
  absl::Status Withdraw(gossip::NodeState member) const;

 private:
  absl::StatusOr<gossip::PushPull> Exchange(const SocketAddress& server,
                                            const gossip::PushPull& sent) const;
  // Waits until each has merged the one node in `news`. Returns the state of the last.
  absl::StatusOr<gossip::PushPull> TellServers(const gossip::PushPull& news) const;

  std::vector<SocketAddress> servers_;
  gossip::Keyring keyring_;
  bool encrypts_ = true;
};

}  // namespace pharos::agent
