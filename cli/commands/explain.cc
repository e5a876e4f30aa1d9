// `pharos explain`: why DNS answers a question as it does.

#include <nlohmann/json.hpp>
#include <string>

#include "base/status_macros.h"
#include "cli/client/api_command.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

absl::StatusOr<int> ShowExplanation(const ApiClient& client, const ParsedFlags& parsed,
                                    std::ostream& out) {
  const std::vector<std::string>& asked = parsed.arguments;
  if (asked.empty() || asked.size() > 2) {
    return absl::InvalidArgumentError("expected a name and an optional record type");
  }
  ASSIGN_OR_RETURN(const bool as_json, WantsJson(parsed));
  QueryPairs query = {{"name", asked[0]}};
  if (asked.size() == 2) query.emplace_back("type", asked[1]);
  if (parsed.Has("tcp")) query.emplace_back("transport", "tcp");
  for (const char* name : {"edns", "client"}) {
    const std::string value(parsed.Last(name));
    if (!value.empty()) query.emplace_back(name, value);
  }
  ASSIGN_OR_RETURN(const json explained, client.GetJson("dns/explain", query));
  if (as_json) {
    Verbatim(out) << explained.dump(4) << "\n";
    return kExitOk;
  }
  std::vector<std::vector<std::string>> rows;
  for (const json& step : explained.value("Steps", json::array())) {
    rows.push_back({step.value("Topic", ""), step.value("Text", "")});
  }
  out << FormatProse(rows);
  if (explained.contains("Reply")) out << "\n" << explained.value("Reply", "");
  return kExitOk;
}

}  // namespace

int RunExplain(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos explain [options] NAME [TYPE]\n\n"
      "  Explains step by step how the agent answers a DNS query: how the name is\n"
      "  interpreted, which instances are included or excluded and why, which limits\n"
      "  apply, and the resulting response.",
      {{"client", "address", "Source address of the query. Default: 127.0.0.1."},
       {"edns", "bytes", "EDNS UDP payload size; 0 disables EDNS. Default: 1232."},
       kFormatFlag,
       {"tcp", "", "Treat the query as received over TCP."}},
      "Error explaining the answer", arguments, streams, ShowExplanation, Operands::kAnywhere);
}

}  // namespace pharos::agent
