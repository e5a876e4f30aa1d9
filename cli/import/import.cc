// `pharos import`: copies data from a running Consul cluster, or back to one.

#include <algorithm>
#include <functional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "base/status_macros.h"
#include "cli/client/api_command.h"
#include "cli/import/dns_comparison.h"
#include "cli/import/import_json.h"
#include "cli/import/importer.h"
#include "cli/import/protection.h"
#include "cli/import/server_copies.h"
#include "cli/import/source_options.h"

namespace pharos::agent {
namespace {

using ImportMode = CopyOptions::Mode;

absl::StatusOr<CopyOptions> ReadCopyOptions(const ParsedFlags& parsed) {
  constexpr std::pair<const char*, const char*> kExclusive[] = {
      {"dry-run", "follow"},   {"verify", "follow"}, {"verify", "dry-run"},
      {"verify", "overwrite"}, {"verify", "prune"},  {"verify", "force"}};
  for (const auto& [a, b] : kExclusive) {
    if (!parsed.Has(a) || !parsed.Has(b)) continue;
    return absl::InvalidArgumentError(absl::StrFormat("-%s and -%s cannot be used together", a, b));
  }
  return CopyOptions{
      .mode = parsed.Has("verify")    ? ImportMode::kVerify
              : parsed.Has("dry-run") ? ImportMode::kDryRun
                                      : ImportMode::kCopy,
      .follows = parsed.Has("follow"),
      .overwrites = parsed.Has("overwrite"),
      .prunes = parsed.Has("prune"),
      .forces = parsed.Has("force"),
      .has_whole_scope = parsed.Last("prefix").empty() && parsed.Last("exclude").empty()};
}

absl::Status ReadKeyScope(const ParsedFlags& parsed, ImportContext& context, std::ostream& err) {
  context.key_prefix = parsed.Last("prefix");
  context.excluded_prefixes = {std::string(kImportFolder)};
  for (const auto& [name, value] : parsed.values) {
    if (name == "prefix" && value != context.key_prefix) {
      if (parsed.Has("verify"))
        return absl::InvalidArgumentError("-prefix is given more than once; expected one");
      err << "Warning: only the last -prefix counts\n";
    }
    if (name != "exclude") continue;
    if (value.empty() || value.starts_with('/') || absl::StrContains(value, ',')) {
      return BadFlag("exclude", value,
                     "one prefix, such as vault/, without a "
                     "leading slash or a comma. The option can be repeated");
    }
    context.excluded_prefixes.push_back(value);
  }
  return absl::OkStatus();
}

// Whether the cluster applies resolvers and splitters to DNS. Any token may use this route.
absl::StatusOr<bool> SteersNames(const ApiClient& cluster) {
  const absl::StatusOr<nlohmann::json> shown =
      cluster.GetJson("ui/targets", {{"service", "consul"}});
  if (absl::IsUnavailable(shown.status()) || absl::IsInternal(shown.status()) ||
      absl::IsResourceExhausted(shown.status())) {
    return shown.status();
  }
  return shown.ok() && shown->contains("Targets");
}

// A move must not change answers, so entries are copied only if both clusters steer by them.
absl::Status KeepEntriesIfBothSteer(const ImportContext& context, bool is_asked,
                                    std::set<std::string>& groups) {
  for (const ApiClient* const cluster : {&context.source, &context.target}) {
    if (!groups.contains("entries")) break;
    ASSIGN_OR_RETURN(const bool steers, SteersNames(*cluster));
    if (steers) continue;
    if (is_asked) {
      return absl::FailedPreconditionError(absl::StrFormat(
          "entries are copied only from Pharos to Pharos, and the %s does not steer names",
          cluster == &context.source ? "source" : "target"));
    }
    groups.erase("entries");
  }
  return absl::OkStatus();
}

// Also tells the context which nodes to take.
absl::StatusOr<std::set<std::string>> ReadImportGroups(const ParsedFlags& parsed,
                                                       ImportContext& context) {
  const std::set<std::string> all = {"acl", "agents", "entries", "keys", "queries", "services"};
  const std::string only(parsed.Last("only"));
  std::set<std::string> groups = absl::StrSplit(only, ',', absl::SkipEmpty());
  if (!std::ranges::includes(all, groups)) {
    return BadFlag("only", only,
                   "some of acl, agents, entries, keys, queries and services, with commas");
  }
  const bool wants_entries = groups.contains("entries");
  if (groups.empty()) groups = {"acl", "entries", "keys", "queries", "services"};
  context.takes_agent_nodes = parsed.Has("agent-nodes") || groups.contains("agents");
  context.takes_external_nodes = groups.contains("services");
  if (context.takes_agent_nodes) groups.insert("services");
  ASSIGN_OR_RETURN(const AclAccess source, FindAclAccess(context.source));
  ASSIGN_OR_RETURN(const AclAccess target, FindAclAccess(context.target));
  // Consul leaves out what a token may not read, and may not say so.
  if (source == AclAccess::kLimited) {
    return absl::PermissionDeniedError(
        "the source has ACLs enabled; expected a token with the policy global-management in "
        "-from-token-file, as data could be missing otherwise");
  }
  if (source == AclAccess::kDisabled) groups.erase("acl");
  if (groups.contains("acl") && target == AclAccess::kDisabled) {
    return absl::FailedPreconditionError(
        "the source has ACLs enabled and the target has not; enable them on its servers with acl { "
        "enabled = true, default_policy = \"deny\" }. "
        "To copy the data without its protection, add acl { default_policy = \"allow\" } there, "
        "and use -only=keys,queries,services");
  }
  if (target == AclAccess::kLimited && parsed.Has("verify")) {
    return absl::PermissionDeniedError(
        "the target has ACLs enabled; -verify expects a token with the policy global-management in "
        "-token-file, as data could be missing otherwise");
  }
  RETURN_IF_ERROR(KeepEntriesIfBothSteer(context, wants_entries, groups));
  return groups;
}

// What a dry run needs to tell what the target would refuse.
void ReadTargetLimits(ImportContext& context, std::ostream& err) {
  const absl::StatusOr<nlohmann::json> self = context.target.GetSelf();
  if (!self.ok()) {
    err << "Warning: cannot tell what the target would refuse, as its limits cannot be read: "
        << std::string(self.status().message()) << "\n";
    return;
  }
  context.is_target_pharos =
      absl::StrContains(TextField(FieldOf(*self, "Config"), "Version"), "pharos");
  const uint64_t limit = NumberField(FieldOf(*self, "DebugConfig"), "KVMaxValueSize");
  if (limit != 0) context.value_bytes_max = limit;
}

// Prints lines such as "sessions: 3", for what the source has that is not copied.
void ListNotImported(const ApiClient& source, bool copies_entries, std::ostream& out) {
  const auto is_steering = [](const std::string& path) {
    return path.ends_with("/service-resolver") || path.ends_with("/service-splitter");
  };
  bool has_entries = false;
  std::vector<std::pair<std::string, std::string>> lists = {
      {"session/list", "sessions"}, {"connect/intentions", "intentions"}, {"peerings", "peerings"}};
  for (const std::string kind :
       {"ingress-gateway", "proxy-defaults", "service-defaults", "service-resolver",
        "service-router", "service-splitter", "terminating-gateway"}) {
    lists.emplace_back("config/" + kind, kind + " configuration entries");
  }
  for (const auto& [path, what] : lists) {
    if (copies_entries && is_steering(path)) continue;
    const absl::StatusOr<ApiReply> reply = source.Ask("GET", path);
    if (!reply.ok() || reply->status == 403) {
      out << "Not copied: " << what << ": unknown, as they cannot be read\n";
    } else if (reply->status == 200) {  // Otherwise that cluster lacks the feature.
      const nlohmann::json list = nlohmann::json::parse(reply->body, nullptr, false);
      if (!list.is_array()) continue;
      const auto count = std::count_if(list.begin(), list.end(), std::not_fn(IsImportSession));
      if (count > 0) out << "Not copied: " << what << ": " << count << "\n";
      has_entries = has_entries || (count > 0 && is_steering(path));
    }
  }
  if (has_entries) {
    out << "Resolvers and splitters are copied only from Pharos to Pharos, as the kind `entries`. "
           "Pharos applies them to DNS, and Consul does not.\n";
  }
}

absl::StatusOr<int> FinishVerifying(size_t differences, const ImportContext& context,
                                    bool compares_dns, const ParsedFlags& parsed,
                                    std::ostream& out) {
  if (compares_dns) {
    ASSIGN_OR_RETURN(
        const size_t in_dns,
        CompareDns({context.source, std::string(parsed.Last("from-dns-addr")), "-from-dns-addr"},
                   {context.target, std::string(parsed.Last("dns-addr")), "-dns-addr"}, out));
    differences += in_dns;
  }
  out << (differences == 0
              ? "The clusters agree.\n"
              : absl::StrFormat("The clusters do not agree. Differences: %d.\n", differences));
  return differences == 0 ? kExitOk : kExitError;
}

absl::StatusOr<int> Import(ApiOptions to, const ParsedFlags& parsed, const Streams& streams) {
  ASSIGN_OR_RETURN(ApiOptions from, ReadSourceOptions(parsed));
  ASSIGN_OR_RETURN(const CopyOptions options, ReadCopyOptions(parsed));
  if (from.base_url == to.base_url && from.unix_path == to.unix_path &&
      from.datacenter == to.datacenter) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "the source and the target are both %s; give the target with -http-addr", to.base_url));
  }
  from.timeout = to.timeout = absl::Minutes(5);
  from.reuses_connection = to.reuses_connection = true;
  to.stale = false;
  const ApiClient source(std::move(from)), target(std::move(to));
  const bool verifies = options.mode == ImportMode::kVerify;
  ImportContext context{.source = source, .target = target, .follows = options.follows || verifies};
  RETURN_IF_ERROR(ReadKeyScope(parsed, context, streams.err));
  ASSIGN_OR_RETURN(const std::set<std::string> groups, ReadImportGroups(parsed, context));
  if (!verifies) RETURN_IF_ERROR(CheckProtectionIsKept(source, target));
  if (options.mode == ImportMode::kDryRun) ReadTargetLimits(context, streams.err);
  Importer importer(context, groups, options, streams);
  RETURN_IF_ERROR(importer.Start());
  if (groups.contains("services"))
    RETURN_IF_ERROR(PlanServerCopies(parsed.Has("agent-nodes"), context, streams.out));
  streams.out << "Reading both clusters.\n" << std::flush;
  RETURN_IF_ERROR(importer.Round());
  if (verifies) RETURN_IF_ERROR(importer.FinishVerifying());
  ListNotImported(source, groups.contains("entries"), streams.out);
  if (importer.has_found_no_key() && !context.key_prefix.empty()) {
    const std::string nothing =
        absl::StrFormat("the source has no key that begins with \"%s\"", context.key_prefix);
    if (verifies) return absl::NotFoundError(nothing);
    streams.err << "Warning: " << nothing << "\n";
  }
  if (verifies) {
    return FinishVerifying(importer.problems(), context, groups.contains("services"), parsed,
                           streams.out);
  }
  if (importer.conflicts() > 0) {
    streams.err << "Conflicts: " << importer.conflicts()
                << ". The target keeps its own versions. -exclude leaves such keys out, and "
                   "-overwrite replaces them with the source's.\n";
  }
  if (options.mode == ImportMode::kDryRun) streams.out << "Dry run: nothing was written.\n";
  if (options.follows) return importer.Follow();
  return importer.problems() > 0 ? kExitError : kExitOk;
}

}  // namespace

int RunImport(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos import -from=ADDRESS [options]\n\n"
      "  Copies ACL policies, roles and tokens, external services, prepared queries and\n"
      "  keys from a running Consul cluster to the cluster at -http-addr. It can be\n"
      "  repeated, and also copies from Pharos back to Consul. It changes only what it\n"
      "  has written itself; anything else that differs is a conflict, with exit status 1.",
      WithSourceFlags(
          {{"from-dns-addr", "address",
            "DNS server of the source, for -verify. Default: that agent's."},
           {"agent-nodes", "",
            "Also copy nodes that run an agent, with their services and health."},
           {"dns-addr", "address", "DNS server of the target, for -verify. Default: that agent's."},
           {"dry-run", "", "Write nothing; list what would change and what cannot be copied."},
           {"exclude", "prefix", "Leave out the keys that begin with this. Repeatable."},
           {"follow", "", "Keep copying changes, including deletions, until interrupted."},
           {"force", "", "Go on once although the source has lost data or deleted much."},
           {"only", "kinds", "Copy only some of acl, agents, services, queries, entries and keys."},
           {"overwrite", "", "Resolve conflicts by replacing the target's items."},
           {"prefix", "prefix", "Of the keys, take only those that begin with this."},
           {"prune", "", "Delete keys, queries, entries and external nodes that the source lacks."},
           {"verify", "",
            "Write nothing; compare data and DNS answers, and exit 0 if they agree."}}),
      "Error importing", arguments, streams,
      [&streams](const ApiClient& client, const ParsedFlags& parsed, std::ostream&) {
        return Import(client.options(), parsed, streams);
      });
}

}  // namespace pharos::agent
