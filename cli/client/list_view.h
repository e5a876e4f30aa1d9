// A list of the web interface (/v1/ui/) as a table or as JSON. The agent filters, sorts and counts.
#pragma once

#include <cstddef>
#include <limits>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "cli/client/api_command.h"

namespace pharos::agent {

inline constexpr Flag kFilterFlag = {
    "filter", "terms",
    "Terms that must all match, such as web, tag:v2, node:app-* or meta.zone:b."};

struct ListView {
  std::string path;                                   // Below /v1/ui/.
  QueryPairs query = {};                              // Besides -filter, -status and -sort.
  size_t limit = std::numeric_limits<size_t>::max();  // Of rows.
  std::string none;                                   // What is printed in place of an empty table.
  std::vector<std::string> heading;
  std::vector<std::string> (*cells)(const nlohmann::json& row);
  // Gets the list before anything is printed. It returns the lines above the table, or an error.
  std::function<absl::StatusOr<std::vector<std::string>>(const nlohmann::json&)> summary = nullptr;
};

// Reads all pages and prints them in the format that the options select. It also works without a
// leader. If the list may be outdated or incomplete, it says so on `streams.err`.
absl::StatusOr<int> ShowList(const ApiClient& client, const ParsedFlags& parsed,
                             const ListView& view, const Streams& streams);

// Cells for a row's members: a time, in the local zone, and the check in `Failing`.
std::string TimeCell(const nlohmann::json& row, const char* member);
std::string FailingCell(const nlohmann::json& row);

}  // namespace pharos::agent
