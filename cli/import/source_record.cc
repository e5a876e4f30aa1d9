#include "cli/import/source_record.h"

#include <algorithm>
#include <tuple>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/status_macros.h"
#include "cli/client/key_client.h"
#include "cli/import/import_journal.h"
#include "cli/import/import_json.h"

namespace pharos::agent {
namespace {

std::string SourcesFolder() { return std::string(kImportFolder) + "sources/"; }

}  // namespace

absl::StatusOr<std::set<std::string>> ReadServerIds(const ApiClient& client) {
  ASSIGN_OR_RETURN(const nlohmann::json raft, client.GetJson("operator/raft/configuration"));
  std::set<std::string> ids;
  for (const nlohmann::json& server : FieldOf(raft, "Servers")) ids.insert(TextField(server, "ID"));
  return ids;
}

absl::StatusOr<SourceState> ReadSourceIndexes(const ApiClient& source) {
  SourceState state;
  // A missing key has the index of the last change to any key.
  ASSIGN_OR_RETURN(const ApiReply keys, source.GetOrMissing(ExactKeyPath(kImportFolder) + "missing",
                                                            {{"consistent", ""}}));
  state.key_index = keys.index();
  ASSIGN_OR_RETURN(
      const ApiReply nodes,
      source.Get("catalog/nodes", {{"node-meta", "pharos-import:missing"}, {"consistent", ""}}));
  state.node_index = nodes.index();
  return state;
}

bool HaveCommonServer(const std::set<std::string>& a, const std::set<std::string>& b) {
  return std::ranges::any_of(a, [&b](const std::string& id) { return b.contains(id); });
}

absl::StatusOr<SourceRecord> SourceRecord::Find(const ApiClient& target, std::string address,
                                                const std::set<std::string>& servers) {
  SourceRecord record(target, std::move(address));
  const absl::StatusOr<KeyList> all =
      ReadKeys(target, SourcesFolder(), {{"recurse", ""}, {"consistent", ""}});
  if (absl::IsPermissionDenied(all.status())) return record;
  RETURN_IF_ERROR(all.status());
  // The same for two imports that start together.
  record.id_ = absl::StrFormat("%016x", ImportDigest(absl::StrJoin(servers, ",")));
  record.state_.servers = servers;
  for (const KeyEntry& entry : all->entries) {
    const nlohmann::json stored = nlohmann::json::parse(entry.value, nullptr, false);
    SourceState state{.servers = {},
                      .key_index = NumberField(stored, "KeyIndex"),
                      .node_index = NumberField(stored, "NodeIndex")};
    for (const nlohmann::json& id : FieldOf(stored, "Servers")) {
      if (id.is_string()) state.servers.insert(id.get<std::string>());
    }
    const bool is_same = HaveCommonServer(state.servers, servers);
    if (!is_same && TextField(stored, "Address") != record.address_) continue;
    record.id_ = entry.key.substr(SourcesFolder().size());
    record.stopped_ = TextField(stored, "Stopped");
    record.state_ = std::move(state);
    if (is_same) break;
  }
  return record;
}

std::string SourceRecord::folder() const {
  return id_.empty() ? "" : std::string(kImportFolder) + id_ + "/";
}

bool SourceRecord::IsSameCluster(const SourceState& state) const {
  return state.servers.empty() || state_.servers.empty() ||
         HaveCommonServer(state.servers, state_.servers);
}

std::map<std::string, std::string> SourceRecord::FallenIndexes(const SourceState& state) const {
  const std::tuple<const char*, uint64_t, uint64_t> indexes[] = {
      {"keys", state_.key_index, state.key_index}, {"nodes", state_.node_index, state.node_index}};
  std::map<std::string, std::string> fallen;
  for (const auto& [kind, before, now] : indexes) {
    if (!stopped_.empty()) fallen[kind] = stopped_;
    if (now >= before) continue;
    fallen[kind] = absl::StrFormat(
        "the index of the source's %s has fallen from %d to %d, so it has lost data or was "
        "restored from a snapshot",
        kind, before, now);
  }
  return fallen;
}

void SourceRecord::Update(const SourceState& state) {
  stopped_.clear();
  if (!state.servers.empty()) state_.servers = state.servers;
  state_.key_index = state.key_index;
  state_.node_index = state.node_index;
}

absl::Status SourceRecord::Save() const {
  if (id_.empty()) return absl::OkStatus();
  nlohmann::json stored = {{"Address", address_},
                           {"Servers", state_.servers},
                           {"KeyIndex", state_.key_index},
                           {"NodeIndex", state_.node_index}};
  if (!stopped_.empty()) stored["Stopped"] = stopped_;
  return ChangeKey(target_, "PUT", SourcesFolder() + id_, {},
                   stored.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace))
      .status();
}

}  // namespace pharos::agent
