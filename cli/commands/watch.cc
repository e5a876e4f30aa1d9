// `pharos watch`: shows, or runs a command at, each change of what is registered.

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "agent/watches.h"
#include "base/status_macros.h"
#include "base/text/url.h"
#include "cli/client/api_command.h"
#include "cli/client/child_command.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr std::chrono::seconds kRetryDelay(5);

// Which types an option is for.
constexpr std::pair<std::string_view, std::string_view> kOptionsOfTypes[] = {
    {"service", "service and checks"},
    {"tag", "service"},
    {"passingonly", "service"},
    {"state", "checks"},
    {"name", "event"},
    {"key", "key"},
    {"prefix", "keyprefix"},
};

struct Watched {
  std::string path;
  QueryPairs query;
  WatchedKeys keys = WatchedKeys::kNone;
};

absl::StatusOr<Watched> ReadWatched(const ParsedFlags& parsed) {
  const std::string type(parsed.Last("type")), service(parsed.Last("service"));
  const std::string state(parsed.Last("state"));
  for (const auto& [option, of] : kOptionsOfTypes) {
    if (parsed.Last(option).empty() || of.find(type) != std::string_view::npos) continue;
    return absl::InvalidArgumentError(absl::StrFormat(
        "-%s has no effect on a watch of type %s; it applies only to %s", option, type, of));
  }
  if (!service.empty() && !state.empty()) {
    return absl::InvalidArgumentError("-service and -state cannot be used together");
  }
  Watched watched;
  if (const std::string filter(parsed.Last("filter")); !filter.empty()) {
    watched.query.emplace_back("filter", filter);
  }
  if (type == "services" || type == "nodes") {
    watched.path = "catalog/" + type;
  } else if (type == "service" && !service.empty()) {
    watched.path = "health/service/" + EncodePathPart(service);
    for (const auto& [name, value] : parsed.values) {
      if (name == "tag") watched.query.emplace_back("tag", value);
    }
    if (parsed.Has("passingonly")) watched.query.emplace_back("passing", "1");
  } else if (type == "service") {
    return absl::InvalidArgumentError("a watch of type service requires -service");
  } else if (type == "checks" && !service.empty()) {
    watched.path = "health/checks/" + EncodePathPart(service);
  } else if (type == "checks") {
    watched.path = "health/state/" + EncodePathPart(state.empty() ? "any" : state);
  } else if (type == "event") {
    watched.path = "event/list";
    if (!parsed.Last("name").empty()) watched.query.emplace_back("name", parsed.Last("name"));
  } else if (type == "key" || type == "keyprefix") {
    const std::string_view option = type == "key" ? "key" : "prefix";
    if (parsed.Last(option).empty()) {
      return absl::InvalidArgumentError(
          absl::StrFormat("Must specify a single %s to watch", option));
    }
    watched.path = KeyPath(parsed.Last(option));
    watched.keys = type == "key" ? WatchedKeys::kOne : WatchedKeys::kPrefix;
    if (type == "keyprefix") watched.query.emplace_back("recurse", "");
  } else {
    return BadFlag("type", type, "services, nodes, service, checks, event, key or keyprefix");
  }
  return watched;
}

absl::StatusOr<ApiReply> ReadState(const ApiClient& client, const Watched& watched,
                                   const QueryPairs& query) {
  if (watched.keys == WatchedKeys::kNone) return client.Get(watched.path, query);
  ASSIGN_OR_RETURN(ApiReply reply, client.GetOrMissing(watched.path, query));
  reply.body = WatchedEntries(reply.body, watched.keys);
  return reply;
}

// What runs at each change: a line for a shell, or the command as it was given.
std::vector<std::string> CommandOf(const ParsedFlags& parsed) {
  if (parsed.Last("shell", "true") != "true") return parsed.arguments;
  return {"/bin/sh", "-c", absl::StrJoin(parsed.arguments, " ")};
}

absl::StatusOr<int> Watch(const ApiClient& client, const ParsedFlags& parsed, std::ostream& out,
                          std::ostream& err) {
  ASSIGN_OR_RETURN(const Watched watched, ReadWatched(parsed));
  if (parsed.arguments.empty()) {
    ASSIGN_OR_RETURN(const ApiReply reply, ReadState(client, watched, watched.query));
    Verbatim(out) << (watched.keys == WatchedKeys::kNone
                          ? json::parse(reply.body, nullptr, false).dump(4)
                          : nlohmann::ordered_json::parse(reply.body, nullptr, false).dump(4))
                  << "\n";
    return kExitOk;
  }
  uint64_t index = 0;
  std::string last;
  while (true) {
    QueryPairs query = watched.query;
    if (index > 0) query.emplace_back("index", absl::StrCat(index));
    const absl::StatusOr<ApiReply> reply = ReadState(client, watched, query);
    if (!reply.ok()) {
      err << "Error watching: " << std::string(reply.status().message()) << "\n";
      std::this_thread::sleep_for(kRetryDelay);
      continue;
    }
    const uint64_t now = std::max<uint64_t>(reply->index(), 1);
    // An index that went back is of another history: begin anew.
    index = now < index ? 0 : now;
    if (reply->body == last) continue;
    const std::string input =
        parsed.Last("type") == "event" ? NewEvents(reply->body, last) : reply->body;
    last = reply->body;
    setenv("CONSUL_INDEX", absl::StrCat(now).c_str(), 1);
    const absl::StatusOr<int> status = RunChildCommand(CommandOf(parsed), input);
    if (!status.ok()) {
      err << std::string(status.status().message()) << "\n";
    } else if (*status != kExitOk) {
      err << "the command exited with status " << *status << "\n";
    }
  }
}

}  // namespace

int RunWatch(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos watch [options] [COMMAND...]\n\n"
      "  Runs COMMAND whenever the watched data changes, passing the new state as JSON\n"
      "  on standard input and its index in CONSUL_INDEX. Without COMMAND, prints the\n"
      "  current state once.",
      {{"type", "type",
        "What to watch: services, nodes, service, checks, event, key or keyprefix."},
       {"key", "key", "Key to watch."},
       {"prefix", "prefix", "Watch the keys that begin with this."},
       {"service", "name", "Service to watch."},
       {"tag", "tag", "Watch only instances with this tag. Repeatable."},
       {"passingonly", "", "Watch only instances whose checks are all passing."},
       {"state", "state", "Watch only checks in this state."},
       {"name", "name", "Watch only events with this name."},
       {"filter", "expression", "Filter the results with this expression."},
       {"shell", "", "Run COMMAND through a shell. Default: true."}},
      "Error watching", arguments, streams,
      [&streams](const ApiClient& client, const ParsedFlags& parsed, std::ostream& out) {
        return Watch(client, parsed, out, streams.err);
      },
      Operands::kCommand);
}

}  // namespace pharos::agent
