// `pharos import`: copies data from a running Consul cluster, or back to one.

#include <algorithm>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "base/status_macros.h"
#include "base/times.h"
#include "cli/client/api_command.h"
#include "cli/import/import_kinds.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kFollowInterval = absl::Milliseconds(500);
constexpr absl::Duration kFollowRetryInterval = absl::Seconds(5);
constexpr absl::Duration kImportRequestTimeout = absl::Minutes(5);
constexpr size_t kProgressStep = 10000;
constexpr size_t kNotesMax = 20;  // Of each kind, except in a dry run.
constexpr std::string_view kFromPrefix = "from-";

struct ImportRun {
  ImportSide source, target;
  bool is_dry = false, prunes = false;
  const Streams& streams;
};

// Copies one kind, in rounds. After the first, only what has changed in the source is written, so
// that the target's own changes last.
class KindCopier {
 public:
  KindCopier(ImportKind kind, const ImportRun& run) : kind_(std::move(kind)), run_(run) {}

  // An error ends the round; items that the target refuses are only reported.
  absl::Status Copy();
  bool has_failures() const { return !failed_.empty(); }

 private:
  absl::StatusOr<std::vector<uint64_t>> ReadIndexes() const;
  void Plan(const std::string& name, const ImportItem* wanted, const ImportItems& target);
  void PlanDeletion(const std::string& name, const ImportItems& target);
  absl::Status Apply();
  void Note(const std::string& line);
  bool has_nodes() const { return kind_.group == "services"; }
  std::string Describe(const std::string& name) const {
    return absl::StrFormat("%s \"%s\"", kind_.noun, absl::Utf8SafeCEscape(name));
  }

  ImportKind kind_;
  const ImportRun& run_;
  bool is_first_ = true;
  std::vector<uint64_t> indexes_;
  ImportItems last_;  // Of the source.
  std::set<std::string> failed_;
  MonotonicTime next_retry_ = MonotonicTime::InfiniteFuture();
  // Of this round.
  std::vector<ImportChange> changes_;
  size_t skipped_ = 0, notes_ = 0;
};

absl::StatusOr<std::vector<uint64_t>> KindCopier::ReadIndexes() const {
  std::vector<uint64_t> indexes;
  for (const std::string& path : kind_.index_paths) {
    ASSIGN_OR_RETURN(const ApiReply reply, run_.source.client.GetOrMissing(path, {}));
    indexes.push_back(reply.index());
    if (!has_nodes()) continue;
    // A leader removes a copy while it still remembers that the node's agent has left.
    const absl::StatusOr<ApiReply> of_target = run_.target.client.Get(path);
    indexes.push_back(of_target.ok() ? of_target->index() : 0);
  }
  return indexes;
}

void KindCopier::Plan(const std::string& name, const ImportItem* wanted,
                      const ImportItems& target) {
  const auto found = target.find(name);
  const ImportItem* const existing = found == target.end() ? nullptr : &found->second;
  std::string keep = wanted == nullptr ? "" : wanted->keep;
  if (keep.empty() && existing != nullptr && !existing->keep.empty()) {
    keep = "in the target, " + existing->keep;
  }
  if (!keep.empty()) {
    ++skipped_;
    if (is_first_ && wanted != nullptr) Note("Skipped " + Describe(name) + ": " + keep);
  } else if (wanted == nullptr ? existing != nullptr
                               : existing == nullptr || existing->content != wanted->content) {
    changes_.push_back({&name, wanted, existing});
  }
}

// For an item that only the target has.
void KindCopier::PlanDeletion(const std::string& name, const ImportItems& target) {
  const auto before = last_.find(name);
  const bool was_copied = before != last_.end() && (before->second.keep.empty() || !has_nodes());
  if (is_first_ && kind_.group == "acl") {
    // The target needs its own tokens and policies, but this may be one that was revoked.
    Note("Only in the target, and kept: " + Describe(name));
  } else if (is_first_ ? run_.prunes : was_copied || failed_.contains(name)) {
    Plan(name, nullptr, target);
  }
}

void KindCopier::Note(const std::string& line) {
  if (run_.is_dry || ++notes_ <= kNotesMax) {
    run_.streams.out << line << "\n";
  } else if (notes_ == kNotesMax + 1) {
    run_.streams.out << "... and more " << kind_.plural << "; -dry-run lists them all\n";
  }
}

absl::Status KindCopier::Apply() {
  std::ostream& out = run_.streams.out;
  size_t created = 0, updated = 0, deleted = 0, seen = 0;
  std::set<std::string> failed;
  absl::Status error;
  const auto report = [&](const ImportChange& change, const absl::Status& status) {
    if (absl::IsUnavailable(status)) error = status;
    if (!error.ok()) return false;
    const std::string why(status.message());
    if (status.ok()) {
      ++(change.wanted == nullptr ? deleted : change.existing == nullptr ? created : updated);
      if (run_.is_dry && change.existing != nullptr) {
        out << "Would " << (change.wanted == nullptr ? "delete " : "replace ")
            << Describe(*change.name) << "\n";
      }
    } else if (absl::IsAlreadyExists(status)) {
      ++skipped_;
      out << "Skipped " << Describe(*change.name) << ": " << why << "\n";
    } else if (failed.insert(*change.name); !failed_.contains(*change.name)) {
      run_.streams.err << "Failed to copy " << Describe(*change.name) << ": " << why << "\n";
    }
    if (++seen % kProgressStep == 0 && !run_.is_dry) {
      out << absl::StrFormat("%s: %d of %d\n", kind_.plural, seen, changes_.size()) << std::flush;
    }
    return true;
  };
  if (run_.is_dry) {
    for (const ImportChange& change : changes_) report(change, absl::OkStatus());
  } else {
    kind_.write(run_.target.client, changes_, report);
  }
  RETURN_IF_ERROR(error);
  if (is_first_ || created + updated + deleted > 0) {
    out << absl::StrFormat("%s: %d new, %d changed, %d deleted, %d skipped, %d failed\n",
                           kind_.plural, created, updated, deleted, skipped_, failed.size())
        << std::flush;
  }
  failed_ = std::move(failed);
  next_retry_ = failed_.empty() ? MonotonicTime::InfiniteFuture()
                                : MonotonicTime::Now() + kFollowRetryInterval;
  return absl::OkStatus();
}

absl::Status KindCopier::Copy() {
  const auto in = [this](const char* side, const absl::Status& status) {
    return absl::UnavailableError(absl::StrFormat("cannot read the %s of the %s: %s", kind_.plural,
                                                  side, std::string(status.message())));
  };
  const absl::StatusOr<std::vector<uint64_t>> indexes = ReadIndexes();
  if (!indexes.ok()) return in("source", indexes.status());
  if (*indexes == indexes_ && MonotonicTime::Now() < next_retry_) return absl::OkStatus();
  absl::StatusOr<ImportItems> source = kind_.read(run_.source);
  if (!source.ok()) return in("source", source.status());
  const absl::StatusOr<ImportItems> target = kind_.read(run_.target);
  if (!target.ok()) return in("target", target.status());
  changes_.clear();
  skipped_ = 0;
  for (const auto& [name, item] : *source) {
    const auto before = last_.find(name);
    if (item.is_mirrored || before == last_.end() || before->second.content != item.content ||
        before->second.keep != item.keep || failed_.contains(name)) {
      Plan(name, &item, *target);
    }
  }
  for (const auto& [name, item] : *target) {
    if (!source->contains(name)) PlanDeletion(name, *target);
  }
  RETURN_IF_ERROR(Apply());
  last_ = *std::move(source);
  indexes_ = *indexes;
  is_first_ = false;
  return absl::OkStatus();
}

// Never the target's environment: its token must not go to the source.
absl::StatusOr<ApiOptions> ReadSourceOptions(const ParsedFlags& parsed) {
  if (parsed.Last("from").empty()) {
    return absl::InvalidArgumentError("-from is missing; expected the address of a Consul agent");
  }
  ParsedFlags own;
  own.values.emplace_back("http-addr", parsed.Last("from"));
  for (const auto& [name, value] : parsed.values) {
    if (name.starts_with(kFromPrefix))
      own.values.emplace_back(name.substr(kFromPrefix.size()), value);
  }
  return ReadApiOptions(own, [](const char*) { return std::string(); });
}

enum class AclAccess : uint8_t { kDisabled, kManagement, kLimited };

absl::StatusOr<AclAccess> FindAclAccess(const ApiClient& client) {
  ASSIGN_OR_RETURN(const ApiReply reply, client.Ask("GET", "acl/token/self"));
  if (reply.status == 401) return AclAccess::kDisabled;
  const bool manages = reply.status == 200 &&
                       absl::StrContains(reply.body, "\"00000000-0000-0000-0000-000000000001\"");
  return manages ? AclAccess::kManagement : AclAccess::kLimited;
}

// Also tells the sides which nodes to take.
absl::StatusOr<std::set<std::string>> ReadImportGroups(const ParsedFlags& parsed, ImportRun& run) {
  const std::set<std::string> all = {"acl", "agents", "keys", "queries", "services"};
  const std::string only(parsed.Last("only"));
  std::set<std::string> groups = absl::StrSplit(only, ',', absl::SkipEmpty());
  if (!std::ranges::includes(all, groups)) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "-only is \"%s\"; expected some of acl, agents, keys, queries and services, with commas",
        only));
  }
  if (groups.empty()) groups = {"acl", "keys", "queries", "services"};
  run.source.takes_agent_nodes = parsed.Has("agent-nodes") || groups.contains("agents");
  run.source.takes_external_nodes = run.target.takes_external_nodes = groups.contains("services");
  if (run.source.takes_agent_nodes) groups.insert("services");
  ASSIGN_OR_RETURN(const AclAccess source, FindAclAccess(run.source.client));
  ASSIGN_OR_RETURN(const AclAccess target, FindAclAccess(run.target.client));
  // Consul leaves out what a token may not read, and may not say so.
  if (source == AclAccess::kLimited) {
    return absl::PermissionDeniedError(
        "the source has ACLs enabled; expected a token with the policy global-management in "
        "-from-token-file, as data could be missing otherwise");
  }
  if (source == AclAccess::kDisabled) groups.erase("acl");
  if (groups.contains("acl") && target == AclAccess::kDisabled) {
    return absl::FailedPreconditionError(
        "the source has ACLs enabled and the target has not; enable them, or use "
        "-only=keys,queries,services to copy the data without its protection");
  }
  return groups;
}

[[noreturn]] void FollowImport(std::vector<KindCopier>& copiers, const Streams& streams) {
  streams.out << "Following changes. Stop with Ctrl-C.\n" << std::flush;
  absl::Status last;
  while (true) {
    absl::SleepFor(last.ok() ? kFollowInterval : kFollowRetryInterval);
    absl::Status status;
    for (KindCopier& copier : copiers) status.Update(copier.Copy());
    if (!status.ok()) {
      streams.err << "Not up to date, retrying: " << std::string(status.message()) << "\n";
    } else if (!last.ok()) {
      streams.out << "Up to date again.\n" << std::flush;
    }
    last = status;
  }
}

absl::StatusOr<int> Import(ApiOptions to, const ParsedFlags& parsed, const Streams& streams) {
  ASSIGN_OR_RETURN(ApiOptions from, ReadSourceOptions(parsed));
  if (parsed.Has("dry-run") && parsed.Has("follow")) {
    return absl::InvalidArgumentError("-dry-run and -follow cannot be used together");
  }
  if (from.base_url == to.base_url && from.unix_path == to.unix_path &&
      from.datacenter == to.datacenter) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "the source and the target are both %s; give the target with -http-addr", to.base_url));
  }
  from.timeout = to.timeout = kImportRequestTimeout;
  to.stale = false;
  const ApiClient source(std::move(from)), target(std::move(to));
  const std::string prefix(parsed.Last("prefix"));
  ImportRun run{.source = {source, prefix, true},
                .target = {target, prefix},
                .is_dry = parsed.Has("dry-run"),
                .prunes = parsed.Has("prune"),
                .streams = streams};
  ASSIGN_OR_RETURN(const std::set<std::string> groups, ReadImportGroups(parsed, run));
  std::vector<KindCopier> copiers;
  for (ImportKind& kind : ImportKinds()) {
    if (!groups.contains(std::string(kind.group))) continue;
    RETURN_IF_ERROR(copiers.emplace_back(std::move(kind), run).Copy());
  }
  for (const std::string& line : ListNotImported(source))
    streams.out << "Not copied: " << line << "\n";
  if (run.is_dry) streams.out << "Dry run: nothing was written.\n";
  if (parsed.Has("follow")) FollowImport(copiers, streams);
  return std::ranges::any_of(copiers, &KindCopier::has_failures) ? kExitError : kExitOk;
}

}  // namespace

int RunImport(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos import -from=ADDRESS [options]\n\n"
      "  Copies ACL policies, roles and tokens, external services, prepared queries and\n"
      "  keys from a running Consul cluster to the cluster at -http-addr. It can be\n"
      "  repeated, and also copies from Pharos back to Consul.",
      {{"from", "address", "Address of an agent of the source cluster."},
       {"from-token-file", "path", "File containing a management token of the source."},
       {"from-datacenter", "name", "Datacenter of the source. Default: that agent's."},
       {"from-ca-file", "path", "File of CA certificates to trust for the source."},
       {"from-client-cert", "path", "Client certificate file for the source."},
       {"from-client-key", "path", "Private key file for that certificate."},
       {"from-tls-server-name", "name", "Name to expect in the source's certificate."},
       {"agent-nodes", "", "Also copy nodes that run an agent, with their services and health."},
       {"dry-run", "", "Write nothing; list what would change and what cannot be copied."},
       {"follow", "", "Keep copying changes, including deletions, until interrupted."},
       {"only", "kinds", "Copy only some of acl, agents, services, queries and keys."},
       {"prefix", "prefix", "Of the keys, take only those that begin with this."},
       {"prune", "", "Delete keys, queries and external nodes that the source lacks."}},
      "Error importing", arguments, streams,
      [&streams](const ApiClient& client, const ParsedFlags& parsed, std::ostream&) {
        return Import(client.options(), parsed, streams);
      });
}

}  // namespace pharos::agent
