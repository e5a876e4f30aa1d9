#include "agent/data_dir.h"

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <system_error>

#include "agent/node_id.h"
#include "base/clock.h"
#include "base/files/file.h"
#include "base/files/mount_watch.h"
#include "base/files/read_error.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/sockets/ip_address.h"
#include "base/storage/data_file.h"
#include "base/version.h"
#include "cluster/gossip/snapshot_file.h"
#include "cluster/peer/certificate_renewal.h"
#include "cluster/unused_cluster.h"

namespace pharos::agent {
namespace {

// The member list is the only file that versions up to 0.2 rewrite at every start.
void DiscardOutdatedCopies(const std::string& data_dir) {
  const DataFile members = gossip::MemberListFile(data_dir, "local");
  if (!gossip::IsOfOlderVersion(members)) return;
  absl::Status discarded = DiscardCopies(data_dir);
  discarded.Update(DiscardCopies(data_dir + "/raft"));
  // Rewrites the file in this version's form, even if gossip is now off.
  if (discarded.ok()) gossip::SnapshotFile::Open(members, gossip::RejoinAfter::kAnyLeave);
  ReportFault(FaultKind::kOlderChangesUndone, discarded);
}

void VerifyIssuedCertificate(const std::string& data_dir) {
  const DataFile file = cluster::IssuedCertificateFile(data_dir);
  const absl::Status read = file.Read().status();
  // Nothing is logged for a directory that cannot be used at all; other reports cover that.
  if (read.ok() || absl::IsNotFound(read) || IsUnreadable(read) || !file.Remove().ok()) return;
  PHAROS_LOG(kWarn, "agent.tls", "Discarding the stored certificate: %s", read.message());
}

}  // namespace

bool HasAgentData(const std::string& data_dir) {
  if (data_dir.empty()) return false;
  for (const char* name : {"/node-id", "/raft", "/serf", "/replica"}) {
    if (std::error_code error; std::filesystem::exists(data_dir + name, error) || error)
      return true;
  }
  return false;
}

bool HasOnlyClientData(const std::string& data_dir) {
  return !data_dir.empty() && Exists(data_dir + "/replica") && !Exists(data_dir + "/raft");
}

bool HasServedOthers(const std::string& data_dir) {
  const std::string text = DataFile(data_dir + "/raft", "known-servers.json").Peek().value_or("");
  const auto known = nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (!known.contains("servers")) return false;
  return std::ranges::any_of(known["servers"], [](const nlohmann::json& server) {
    if (!server.contains("address") || !server["address"].is_string()) return false;
    const auto address = ParseSocketAddress(server["address"].get<std::string>(), 0);
    return address.ok() && !address->ip.IsLoopback();
  });
}

bool HasUsedCluster(const Config& config) {
  const std::string log = config.data_dir + "/raft";
  if (config.data_dir.empty() || !Exists(log)) return false;
  cluster::ServerCatalogOptions options;
  options.data_dir = config.data_dir;
  options.node_id = ReadNodeId(config.data_dir).value_or(config.node_id);
  options.version = kApiVersion;
  const RealClock clock;
  return !cluster::SetClusterAsideIfUnused(options, clock).ok() || Exists(log);
}

void PrepareDataDir(const std::string& data_dir) {
  if (data_dir.empty()) return;
  RememberMountOf(data_dir);
  DiscardOutdatedCopies(data_dir);
  VerifyIssuedCertificate(data_dir);
}

}  // namespace pharos::agent
