// `pharos cache`: the answers of recursors that an agent keeps.

#include <nlohmann/json.hpp>
#include <string>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/status_macros.h"
#include "cli/client/api_command.h"

namespace pharos::agent {
namespace {

using nlohmann::json;
using Rows = std::vector<std::vector<std::string>>;

constexpr const char* kPath = "dns/cache";

absl::StatusOr<int> Flush(const ApiClient& client, const ParsedFlags& parsed, std::ostream& out) {
  if (parsed.arguments.size() > 1) {
    return absl::InvalidArgumentError(
        absl::StrFormat("got %d names; expected at most one", parsed.arguments.size()));
  }
  QueryPairs query;
  if (!parsed.arguments.empty()) query.emplace_back("name", parsed.arguments[0]);
  ASSIGN_OR_RETURN(const json flushed, client.SendJson("DELETE", kPath, nullptr, query));
  out << absl::StrFormat("Flushed %d cached answers\n", flushed.value("Flushed", uint64_t{0}));
  return kExitOk;
}

std::string Share(uint64_t part, uint64_t whole) {
  return whole == 0 ? ""
                    : absl::StrFormat(" (%.1f %%)", 100.0 * static_cast<double>(part) /
                                                        static_cast<double>(whole));
}

absl::StatusOr<int> Stats(const ApiClient& client, const ParsedFlags&, std::ostream& out) {
  ASSIGN_OR_RETURN(const json stats, client.GetJson(kPath));
  const auto number = [&stats](const char* key) { return stats.value(key, uint64_t{0}); };
  const uint64_t hits = number("Hits"), misses = number("Misses");
  Rows rows = {
      {"Entries:", absl::StrFormat("%d", number("Entries"))},
      {"Bytes:", absl::StrFormat("%d of %d%s", number("Bytes"), number("BytesMax"),
                                 Share(number("Bytes"), number("BytesMax")))},
      {"Hits:", absl::StrFormat("%d%s", hits, Share(hits, hits + misses))},
      {"Misses:", absl::StrFormat("%d", misses)},
      {"Stale answers:", absl::StrFormat("%d", number("Stale"))},
      {"Cached failures:", absl::StrFormat("%d", number("Failures"))},
      {"Prefetches:", absl::StrFormat("%d", number("Prefetches"))},
      {"Evictions:", absl::StrFormat("%d", number("Evictions"))},
      {"Flushed:", absl::StrFormat("%d", number("Flushed"))},
  };
  out << FormatTable(rows);
  const json upstreams = stats.value("Upstreams", json::array());
  if (upstreams.empty()) return kExitOk;
  rows = {{"Recursor", "State", "Round trip", "Queries", "Replies", "Failures", "Limitations"}};
  for (const json& upstream : upstreams) {
    const json& round_trip = upstream["RoundTripMs"];
    rows.push_back(
        {upstream.value("Address", ""), upstream.value("State", ""),
         round_trip.is_number() ? absl::StrFormat("%.1f ms", round_trip.get<double>()) : "-",
         absl::StrFormat("%d", upstream.value("Queries", uint64_t{0})),
         absl::StrFormat("%d", upstream.value("Replies", uint64_t{0})),
         absl::StrFormat("%d", upstream.value("Failures", uint64_t{0})),
         absl::StrJoin(upstream.value("Lacks", std::vector<std::string>()), ", ")});
  }
  out << "\n" << FormatTable(rows);
  return kExitOk;
}

}  // namespace

int RunCache(Arguments arguments, const Streams& streams) {
  return Subcommands(
      "cache",
      {{"flush", "Removes cached answers",
        ApiCommand("Usage: pharos cache flush [options] [NAME]\n\n"
                   "  Removes the cached answers for NAME and all names below it. Without NAME,\n"
                   "  flushes the entire cache.",
                   {}, "Error flushing the cache", Flush, Operands::kAnywhere)},
       {"stats", "Shows cache statistics and the state of each recursor",
        ApiCommand(
            "Usage: pharos cache stats [options]\n\n"
            "  Shows the size and hit rate of the DNS cache, and the state of each recursor.",
            {}, "Error reading cache statistics", Stats)}})(arguments, streams);
}

}  // namespace pharos::agent
