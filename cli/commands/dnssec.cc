// `pharos dnssec`: the keys that sign DNS answers.

#include <algorithm>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/status_macros.h"
#include "cli/client/api_command.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr char kDnssecPath[] = "operator/dnssec";
constexpr char kNoDnssecKeys[] =
    "there are no DNSSEC keys yet; set dns_config.dnssec.enabled on an agent, or see `pharos "
    "doctor` on one that has it";

absl::StatusOr<json> ReadDnssecState(const ApiClient& client) {
  absl::StatusOr<json> state = client.GetJson(kDnssecPath);
  if (state.ok() && !state->is_object())
    return absl::DataLossError("the response is not an object");
  return state;
}

// Only the primary datacenter changes the keys, and knows the signers of all others.
absl::StatusOr<ApiClient> ClientOfPrimary(const ApiClient& client) {
  ASSIGN_OR_RETURN(const json state, ReadDnssecState(client));
  ApiOptions options = client.options();
  options.datacenter = state.value("PrimaryDatacenter", "");
  return ApiClient(std::move(options));
}

absl::StatusOr<int> PrintDs(const ApiClient& client, const ParsedFlags&, std::ostream& out) {
  ASSIGN_OR_RETURN(json state, ReadDnssecState(client));
  // A datacenter copies the keys only when one of its agents signs.
  if (state["Keys"].empty()) {
    ASSIGN_OR_RETURN(const ApiClient primary, ClientOfPrimary(client));
    ASSIGN_OR_RETURN(state, ReadDnssecState(primary));
  }
  if (state["Keys"].empty()) return absl::NotFoundError(kNoDnssecKeys);
  for (const json& key : state["Keys"]) {
    for (const auto& record : key.value("DS", std::vector<std::string>())) out << record << "\n";
  }
  return kExitOk;
}

std::string DescribeDelay(const json& datacenter) {
  if (!datacenter.value("ServersCurrent", false)) return "its servers";
  const auto nodes = datacenter.value("BehindNodes", std::vector<std::string>());
  const size_t all = datacenter.value("Behind", size_t{0});
  if (all == 0) return "-";
  return absl::StrCat(absl::StrJoin(nodes, ", "),
                      all > nodes.size() ? absl::StrCat(" and ", all - nodes.size(), " more") : "");
}

void PrintDnssecState(json state, std::ostream& out) {
  const auto has = [&state](const char* role, const char* key_state) {
    return std::ranges::any_of(state["Keys"], [&](const json& key) {
      return key.value("Role", "") == role && key.value("State", "") == key_state;
    });
  };
  std::vector<std::vector<std::string>> rows = {{"Key", "Tag", "State"}};
  for (const json& key : state["Keys"]) {
    rows.push_back(
        {key.value("Role", ""), absl::StrCat(key.value("Tag", 0)), key.value("State", "")});
  }
  out << FormatTable(rows) << "\n";
  rows = {{"Datacenter", "Signing agents", "Waiting for"}};
  for (const json& each : state["Datacenters"]) {
    rows.push_back(
        {each.value("Name", ""), absl::StrCat(each.value("Signers", 0)), DescribeDelay(each)});
  }
  out << FormatTable(rows);
  const std::string next = state.value("NextStep", "");
  const std::string when = next.empty() ? "after all agents have the current keys" : "at " + next;
  if (has("zone", "next")) out << "\nThe next zone key starts to sign " << when << ".\n";
  if (has("zone", "previous")) out << "\nThe previous zone key is withdrawn " << when << ".\n";
  if (has("key-signing", "previous")) {
    out << "\nBoth key-signing keys sign. Install the new record of `pharos dnssec ds`\n"
           "everywhere, then run `pharos dnssec rotate -ksk -finish`.\n";
  }
}

absl::StatusOr<int> ShowDnssecStatus(const ApiClient& client, const ParsedFlags& parsed,
                                     std::ostream& out) {
  ASSIGN_OR_RETURN(const bool as_json, WantsJson(parsed));
  ASSIGN_OR_RETURN(const ApiClient primary, ClientOfPrimary(client));
  ASSIGN_OR_RETURN(json state, ReadDnssecState(primary));
  if (as_json) {
    Verbatim(out) << state.dump(2) << "\n";
    return kExitOk;
  }
  if (state["Keys"].empty()) return absl::NotFoundError(kNoDnssecKeys);
  PrintDnssecState(std::move(state), out);
  return kExitOk;
}

absl::StatusOr<int> RotateDnssecKey(const ApiClient& client, const ParsedFlags& parsed,
                                    std::ostream& out) {
  QueryPairs query;
  for (const char* flag : {"ksk", "finish", "now"}) {
    if (parsed.Has(flag)) query.emplace_back(flag, "true");
  }
  ASSIGN_OR_RETURN(const ApiClient primary, ClientOfPrimary(client));
  RETURN_IF_ERROR(primary.Put(absl::StrCat(kDnssecPath, "/rotate"), query));
  ASSIGN_OR_RETURN(json state, ReadDnssecState(primary));
  PrintDnssecState(std::move(state), out);
  return kExitOk;
}

absl::StatusOr<int> ConfirmDnssecKeys(const ApiClient& client, const ParsedFlags& parsed,
                                      std::ostream& out) {
  ASSIGN_OR_RETURN(const ApiClient primary, ClientOfPrimary(client));
  RETURN_IF_ERROR(primary.Put(absl::StrCat(kDnssecPath, "/confirm")));
  out << "All agents will sign with the servers' keys. Resolvers need these records:\n";
  return PrintDs(primary, parsed, out);
}

}  // namespace

int RunDnssec(Arguments arguments, const Streams& streams) {
  return Subcommands(
      "dnssec",
      {{"confirm", "Makes agents accept the keys of rebuilt servers",
        ApiCommand("Usage: pharos dnssec confirm [options]\n\n"
                   "  Replaces the keys that agents have kept with those of the primary\n"
                   "  datacenter, which makes new ones if it has none. Validation fails until\n"
                   "  resolvers have the DS records that this prints.",
                   {}, "Error confirming the keys", ConfirmDnssecKeys)},
       {"ds", "Prints the DS records, for trust anchors or a parent zone",
        ApiCommand("Usage: pharos dnssec ds [options]\n\n"
                   "  Prints a DS record for each domain and key-signing key.",
                   {}, "Error reading the DNSSEC keys", PrintDs)},
       {"rotate", "Replaces a key",
        ApiCommand("Usage: pharos dnssec rotate [options]\n\n"
                   "  Starts a rollover of the zone key, which ends by itself. With -ksk, adds a\n"
                   "  key-signing key; both sign until -ksk -finish removes the old one.",
                   {{"finish", "", "With -ksk: remove the old key-signing key."},
                    {"ksk", "", "Replace the key-signing key instead of the zone key."},
                    {"now", "",
                     "Skip all waits, for a stolen key. Validation can fail until all agents have "
                     "the new keys and resolvers' caches expire."}},
                   "Error rotating the key", RotateDnssecKey)},
       {"status", "Shows the keys, and the agents that delay a rollover",
        ApiCommand("Usage: pharos dnssec status [options]\n\n"
                   "  Shows the keys, the state of a rollover, and the agents that delay it.",
                   {kFormatFlag}, "Error reading the DNSSEC keys", ShowDnssecStatus)}})(arguments,
                                                                                        streams);
}

}  // namespace pharos::agent
