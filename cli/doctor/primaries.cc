#include "cli/doctor/primaries.h"

#include <set>

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "base/times.h"
#include "cli/client/api_command.h"

namespace pharos::agent {
namespace {

// For all datacenters together: a distant fault must not hold up the report on this node.
constexpr absl::Duration kAskPrimariesMax = absl::Seconds(2);

}  // namespace

std::string DescribeOtherPrimaries(const ApiClient& client, const nlohmann::json& self) {
  using nlohmann::json;
  const json config = self.value("DebugConfig", json::object());
  if (!config.value("ServerMode", false) || !config.value("ACLsEnabled", false)) return "";
  const std::string own = config.value("Datacenter", "");
  const std::string primary = config.value("PrimaryDatacenter", "");
  std::set<std::string> datacenters;
  const json members = client.GetJson("agent/members", {{"wan", "1"}}).value_or(json::array());
  for (const json& member : members) {
    const json tags = member.value("Tags", json::object());
    if (member.value("Status", 0) == kAlive && tags.value("acls", "") == "1") {
      datacenters.insert(tags.value("dc", own));
    }
  }
  datacenters.erase(own);

  std::string others;
  ApiOptions options = client.options();
  options.token.clear();  // None is needed, and another primary would not know it.
  const MonotonicTime until = MonotonicTime::Now() + kAskPrimariesMax;
  for (const std::string& datacenter : datacenters) {
    options.datacenter = datacenter;
    options.timeout = until - MonotonicTime::Now();
    if (options.timeout < absl::Milliseconds(1)) break;
    const json replication = ApiClient(options).GetJson("acl/replication").value_or(json());
    if (!replication.is_object()) continue;
    const std::string theirs = replication.value("Enabled", false)
                                   ? replication.value("SourceDatacenter", "")
                                   : datacenter;
    if (!absl::EqualsIgnoreCase(theirs, primary)) {
      absl::StrAppendFormat(&others, ", %s in %s", theirs, datacenter);
    }
  }
  if (others.empty()) return "";
  return absl::StrFormat("The datacenters disagree on primary_datacenter: it is %s in %s%s",
                         primary, own, others);
}

}  // namespace pharos::agent
