#include "http/api/read_options.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "base/status_macros.h"
#include "base/text/go_duration.h"
#include "base/text/text.h"

namespace pharos::http {
namespace {

absl::Status CheckScope(const Request& request, const ReadDefaults& defaults) {
  const std::string_view dc = request.Parameter("dc").value_or("");
  if (!dc.empty() &&
      absl::AsciiStrToLower(absl::string_view(dc.data(), dc.size())) != defaults.datacenter) {
    return absl::InternalError("No path to datacenter");
  }
  return absl::OkStatus();
}

absl::Status ParseCacheControl(const Request& request, ReadOptions& options) {
  const std::string_view header = request.Header("cache-control").value_or("");
  const std::string control =
      absl::AsciiStrToLower(absl::string_view(header.data(), header.size()));
  for (const absl::string_view part : absl::StrSplit(control, ',')) {
    const std::pair<absl::string_view, absl::string_view> directive =
        absl::StrSplit(absl::StripAsciiWhitespace(part), absl::MaxSplits('=', 1));
    if (directive.first == "must-revalidate") options.must_revalidate = true;
    const bool is_age = directive.first == "max-age";
    if (!is_age && directive.first != "stale-if-error") continue;
    uint32_t seconds = 0;
    if (!absl::SimpleAtoi(directive.second, &seconds)) {
      return absl::InvalidArgumentError("Invalid Cache-Control header.");
    }
    (is_age ? options.max_age : options.stale_if_error) = absl::Seconds(seconds);
    if (is_age && seconds == 0) options.must_revalidate = true;
  }
  return absl::OkStatus();
}

absl::Status ParseConsistency(const Request& request, const ReadDefaults& defaults,
                              ReadOptions& options) {
  const bool stale = request.HasParameter("stale"), consistent = request.HasParameter("consistent");
  if (stale && consistent) {
    return absl::InvalidArgumentError(
        "Cannot specify ?stale with ?consistent, conflicting semantics.");
  }
  if (stale || defaults.stale) options.consistency = Consistency::kStale;
  if (consistent) options.consistency = Consistency::kConsistent;
  const std::string_view max_stale = request.Parameter("max_stale").value_or("");
  if (!max_stale.empty()) {
    const absl::StatusOr<absl::Duration> given = ParseGoDuration(max_stale);
    if (!given.ok()) {
      return absl::InvalidArgumentError(
          absl::StrFormat("Invalid max_stale value \"%s\"", max_stale));
    }
    options.max_stale = *given;
  }
  options.cached = defaults.use_cache && request.HasParameter("cached");
  if (options.cached && options.consistency == Consistency::kConsistent) {
    return absl::InvalidArgumentError(
        "Cannot specify ?cached with ?consistent, conflicting semantics.");
  }
  return options.cached ? ParseCacheControl(request, options) : absl::OkStatus();
}

absl::Status ParseBlocking(const Request& request, const ReadDefaults& defaults,
                           ReadOptions& options) {
  const std::string_view index = request.Parameter("index").value_or("");
  if (!index.empty()) {
    if (!ParseInteger(index, options.index)) {
      return absl::InvalidArgumentError("Invalid index");
    }
  }
  options.wait = defaults.wait;
  const std::string_view wait = request.Parameter("wait").value_or("");
  if (!wait.empty()) {
    const absl::StatusOr<absl::Duration> given = ParseGoDuration(wait);
    if (!given.ok()) return absl::InvalidArgumentError("Invalid wait time");
    if (*given > absl::ZeroDuration()) options.wait = *given;
  }
  options.wait = std::min(options.wait, defaults.wait_max);
  options.hash = request.Parameter("hash").value_or("");
  return absl::OkStatus();
}

}  // namespace

bool WantsPretty(const Request& request, const ReadDefaults& defaults) {
  return defaults.pretty || request.HasParameter("pretty");
}

absl::StatusOr<ReadOptions> ParseReadOptions(const Request& request, const ReadDefaults& defaults) {
  ReadOptions options;
  RETURN_IF_ERROR(ParseConsistency(request, defaults, options));
  RETURN_IF_ERROR(ParseBlocking(request, defaults, options));
  RETURN_IF_ERROR(CheckScope(request, defaults));
  options.pretty = WantsPretty(request, defaults);
  options.translate = defaults.translate;
  for (const auto& [name, value] : request.query) {
    if (name == "filter") options.filter = value;
    if (name == "near") options.near = value;
    if (name == "tag" && !value.empty()) options.tags.push_back(value);
    if (name != "node-meta") continue;
    const size_t colon = value.find(':');
    options.node_meta.emplace_back(value.substr(0, colon),
                                   colon == std::string::npos ? "" : value.substr(colon + 1));
  }
  return options;
}

}  // namespace pharos::http
