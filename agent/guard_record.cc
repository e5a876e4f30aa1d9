#include "agent/guard_record.h"

#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/data_file.h"
#include "base/disk_writer.h"
#include "base/log.h"
#include "base/read_error.h"
#include "cluster/gossip/keyring_file.h"

namespace pharos::agent {
namespace {

// Lines of the record, such as "api: https verifies clients". A stricter configuration has all
// lines of a weaker one, unless it changes a list of networks or the owner of a socket. Later
// versions must keep these words.
using Guards = std::set<std::string>;

constexpr char kApiGuard[] = "api: ", kServerPortGuard[] = "server port: ";
constexpr std::string_view kAclGuard = "api: ACLs deny by default";

DataFile GuardRecordFile(const std::string& data_dir) {
  const auto is_valid = [](std::string_view text) { return text.ends_with("\nend\n"); };
  return {data_dir, "guards", {.is_valid = is_valid, .restore_if_missing = true}};
}

void AddApiGuards(const Config& config, Guards& guards) {
  const auto add = [&guards](bool is_on, const auto&... name) {
    if (is_on) guards.insert(absl::StrCat(kApiGuard, name...));
  };
  const auto add_listener = [&add](const char* name, bool listens, bool verifies,
                                   const std::vector<ListenAddress>& addresses) {
    const auto is_unix = [](const ListenAddress& at) { return !at.unix_path.empty(); };
    const auto is_local = [&](const ListenAddress& at) {
      return is_unix(at) || at.ip.IsLoopback();
    };
    const auto is_wildcard = [&](const ListenAddress& at) {
      return !is_unix(at) && at.ip.IsUnspecified();
    };
    add(!listens, name, " is off");
    add(!listens || verifies, name, " requires a client certificate");
    add(!listens || std::ranges::all_of(addresses, is_unix), name, " has no TCP port");
    add(!listens || std::ranges::all_of(addresses, is_local), name, " is local");
    add(!listens || std::ranges::none_of(addresses, is_wildcard), name, " has no wildcard address");
  };
  const Ports& ports = config.ports;
  const HttpConfig& http = config.http;
  add_listener("http", ports.http > 0, false, config.addresses.http);
  add_listener("https", ports.https > 0 && config.tls.has_certificate(), http.verify_incoming,
               config.addresses.https);
  add_listener("grpc", ports.grpc > 0, false, config.addresses.grpc);
  add_listener("grpc_tls", ports.grpc_tls > 0 && config.grpc.tls.has_certificate(),
               config.grpc.verify_incoming, config.addresses.grpc_tls);
  // The order of the networks does not matter.
  const Guards writers(http.allow_write_http_from.begin(), http.allow_write_http_from.end());
  add(!writers.empty(), "allow_write_http_from ", absl::StrJoin(writers, " "));
  for (const std::string& path : http.block_endpoints) add(true, "block_endpoints ", path);
  add(!http.unix_mode.empty(), "unix_sockets.mode ", http.unix_mode);
  add(!config.enable_script_checks, "enable_script_checks is off");
  add(config.keys.lists_need_permission, "enable_key_list_policy");
  if (config.acl.enabled && config.acl.deny) guards.emplace(kAclGuard);
}

void AddServerPortGuards(const Config& config, Guards& guards) {
  const auto add = [&guards](bool is_on, const auto&... name) {
    if (is_on) guards.insert(absl::StrCat(kServerPortGuard, name...));
  };
  const ClusterConfig& peers = config.cluster;
  const GossipConfig& pools = config.gossip;
  // The stored keyring outlasts `encrypt`.
  const bool has_key =
      !pools.encrypt.empty() ||
      (pools.keep_keys && gossip::KeyringFile(config.data_dir, "local").Peek().ok());
  add(config.bind_addr.IsLoopback(), "local");
  add(!config.bind_addr.IsUnspecified(), "no wildcard address");
  add(peers.tls.has_certificate(), "certificate");
  add(peers.verify_incoming, "verify_incoming");
  add(peers.verify_server_hostname, "verify_server_hostname");
  add(has_key && pools.verify_incoming, "gossip key");
  add(!pools.lan.allowed.empty(), "serf_lan_allowed_cidrs");
  add(!pools.wan.allowed.empty(), "serf_wan_allowed_cidrs");
}

Guards GuardsOf(const Config& config) {
  Guards guards;
  AddApiGuards(config, guards);
  if (config.server) AddServerPortGuards(config, guards);
  return guards;
}

// The lines of the record that `loaded` lacks.
std::vector<std::string> FindLostGuards(const LoadedConfig& loaded) {
  const absl::StatusOr<std::string> record = GuardRecordFile(loaded.config.data_dir).Read();
  if (!record.ok()) {
    // Releases without the record have run with a broken link in a directory, but with no other.
    if (absl::IsNotFound(record.status()) && !loaded.is_broken_link_named) return {};
    return {absl::StrCat(kApiGuard, "unknown"), absl::StrCat(kServerPortGuard, "unknown")};
  }
  const Guards present = GuardsOf(loaded.config);
  std::vector<std::string> lost = absl::StrSplit(*record, '\n');
  std::erase_if(lost, [&present](const std::string& line) {
    return present.contains(line) ||
           !(line.starts_with(kApiGuard) || line.starts_with(kServerPortGuard));
  });
  return lost;
}

}  // namespace

void CloseListenersThatLostGuards(LoadedConfig& loaded) {
  if (loaded.broken_links.empty()) return;
  ClosedListeners& closed = loaded.config.closed;
  for (const std::string& guard : FindLostGuards(loaded)) {
    PHAROS_LOG(kError, "agent", "A broken link may hide this guard of the %s", guard);
    const std::string why =
        absl::StrFormat("%s (lost guard of the %s)", loaded.broken_links.front(), guard);
    if (guard.starts_with(kApiGuard) && (closed.api.empty() || closed.api_is_for_acls)) {
      closed.api = why;
      closed.api_is_for_acls = guard == kAclGuard;
    }
    if (guard.starts_with(kServerPortGuard) && loaded.config.server && closed.server_port.empty())
      closed.server_port = why;
  }
}

void RecordGuards(const Config& config) {
  const DataFile file = GuardRecordFile(config.data_dir);
  if (!file.is_stored() || !config.closed.api.empty() || !config.closed.server_port.empty()) return;
  const auto run = [file, text = absl::StrJoin(GuardsOf(config), "\n") + "\nend\n"] {
    const absl::StatusOr<std::string> stored = file.Read();
    if (IsUnreadable(stored.status())) return stored.status();
    return stored.value_or("") == text ? absl::OkStatus() : file.Write(text);
  };
  DiskWriter::Shared().Write(
      {.path = file.path(),
       .run = run,
       .fault = Fault(FaultKind::kNotSaved, "the listeners' guards for the next start")});
}

}  // namespace pharos::agent
