#include "cli/doctor/import_findings.h"

#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "kv/import_faults.h"

namespace pharos::agent {

std::vector<Finding> FindImportFindings(const ApiClient& client, const nlohmann::json& self) {
  using nlohmann::json;
  if (self.value("Stats", json::object()).value("catalog", json::object()).contains("why"))
    return {};
  ApiOptions options = client.options();
  options.timeout = absl::Seconds(5);
  options.stale = true;
  const json faults = ApiClient(std::move(options)).GetJson("operator/import").value_or(json());
  const Finding known[] = {
      {false, kv::kImportStale, "",
       "DNS may return instances that have failed, and lack new ones. If the migration is over, "
       "deregister the copies, or delete the keys below _pharos-import/.",
       "pharos import -from=ADDRESS -agent-nodes -follow  # if it is running, read its output"},
      {false, kv::kImportUnmonitored, "",
       "They were imported once, or by an import whose token lacks session:write. DNS may return "
       "instances that have failed since.",
       "pharos import -from=ADDRESS -agent-nodes -follow", true},
      {false, kv::kReverseImportStale, "",
       "The other cluster may return instances that have failed here. If that import is no longer "
       "needed, delete the keys that begin with _pharos-import/agents/to-.",
       "pharos import -from=THIS_CLUSTER -http-addr=OTHER_CLUSTER -only=agents -follow"},
      {false, kv::kImportStopped, "",
       "Changes to that data are not copied, as the source may have lost some. Check them with "
       "-dry-run, and apply them by running the import once with -force.",
       "pharos kv get -recurse _pharos-import/stopped/  # says why"}};
  std::vector<Finding> findings;
  for (const Finding& finding : known) {
    if (!faults.is_object() || !faults.contains(finding.name)) continue;
    std::string& what = findings.emplace_back(finding).what = faults.value(finding.name, "");
    if (!what.empty()) what[0] = absl::ascii_toupper(static_cast<unsigned char>(what[0]));
  }
  return findings;
}

}  // namespace pharos::agent
