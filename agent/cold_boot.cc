#include "agent/cold_boot.h"

#include <string>

#include "absl/strings/str_format.h"
#include "agent/data_dir.h"
#include "agent/guard_record.h"
#include "agent/start_check.h"
#include "base/log/fault.h"

namespace pharos::agent {
namespace {

std::string DescribeUsedCluster(const Config& config) {
  return absl::StrFormat(
      "this agent is told to join others, but %s/raft has the data of the package's single "
      "server; beside retry_join or start_join, add bootstrap_expect = 1 to keep that server, or "
      "delete the server's lines from pharos.hcl to join without its data",
      config.data_dir);
}

}  // namespace

absl::StatusOr<LoadedConfig> LoadForStart(
    ConfigRequest request,
    const std::function<absl::StatusOr<LoadedConfig>(const ConfigRequest&)>& load) {
  absl::StatusOr<LoadedConfig> joining = load(request);
  // A broken link may hide the addresses to join. A client agent must not found a cluster then.
  if (!joining.ok() || !joining->broken_links.empty()) {
    ConfigRequest as_client = request;
    as_client.was_client = true;
    absl::StatusOr<LoadedConfig> client = load(as_client);
    const absl::StatusOr<LoadedConfig>& either = joining.ok() ? joining : client;
    if (either.ok() && !either->broken_links.empty() && HasOnlyClientData(either->config.data_dir))
      return client;
  }
  if (joining.ok() &&
      (joining->package_server != PackageServer::kLost || !HasUsedCluster(joining->config)))
    return joining;
  request.keeps_package_server = true;
  absl::StatusOr<LoadedConfig> single = load(request);
  if (!single.ok() || single->package_server != PackageServer::kKept) return joining;
  Config& config = single->config;
  if (joining.ok()) {
    config.refusals.push_back(DescribeUsedCluster(config));
  } else {
    // Its writes would go to a cluster of its own.
    config.closed.api = std::string(joining.status().message());
    config.closed.api_is_for_acls = false;
    config.refusals.push_back(config.closed.api);
  }
  return single;
}

void AddRefusalOfUsedCluster(LoadedConfig& loaded) {
  if (loaded.package_server == PackageServer::kLost && HasServedOthers(loaded.config.data_dir))
    loaded.config.refusals.push_back(DescribeUsedCluster(loaded.config));
}

void TolerateRefusals(LoadedConfig& loaded) {
  CloseListenersThatLostGuards(loaded);
  ReportFault(FaultKind::kProtectionNotEnforced, CheckHasNoRefusals(loaded.config));
  loaded.config.refusals.clear();
}

}  // namespace pharos::agent
