#include "cluster/raft/storage/data_directory.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/files/file.h"
#include "base/files/text_file.h"
#include "base/json/json_body.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "base/storage/blob.h"
#include "base/storage/data_file.h"
#include "base/times.h"
#include "cluster/raft/servers/cluster_id.h"

namespace pharos::cluster {
namespace {

using nlohmann::json;

constexpr size_t kFileOctetsMax = size_t{1} << 20;
constexpr char kKnownServersFile[] = "known-servers.json";

bool IsJsonObject(std::string_view text) { return json::parse(text, nullptr, false).is_object(); }

DataFile JsonFile(const std::string& directory, const char* name) {
  return {directory, name, {.is_valid = IsJsonObject, .restore_if_missing = true}};
}

absl::StatusOr<json> ReadJson(const std::string& directory, const char* name) {
  ASSIGN_OR_RETURN(const std::string text, JsonFile(directory, name).Read());
  return json::parse(text, nullptr, false);
}

std::string TextOf(const json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_string() ? found->get<std::string>() : std::string();
}

bool IsServerList(std::string_view text) {
  const json file = json::parse(text, nullptr, false);
  return file.contains("servers") && std::ranges::all_of(file["servers"], [](const json& server) {
           return server.contains("raft_id");
         });
}

// Up to 0.4.0, the known servers were stored under the name of the operator's file. Read would
// "repair" an operator's text, so use Peek.
DataFile FormerServerList(const std::string& directory) {
  return {directory, "peers.json", {.is_valid = IsServerList, .restore_if_missing = true}};
}

absl::Status CheckListsOnly(const std::string& node_id, const absl::StatusOr<std::string>& text) {
  RETURN_IF_ERROR(text.status());
  const json peers = json::parse(*text, nullptr, false);
  if (peers.is_array() && peers.size() == 1 && TextOf(peers[0], "id") == node_id)
    return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrFormat(
      R"(%sexpected this server alone: [{"id": "%s"}])",
      peers.is_discarded() ? "it is not valid JSON (check its commas and quotes); " : "", node_id));
}

bool IsEmpty(const std::string& path) {
  std::error_code failed;
  const std::filesystem::directory_iterator first(path, failed);
  return failed || first == std::filesystem::directory_iterator();
}

absl::Status RemoveTree(const std::string& path) {
  std::error_code error;
  std::filesystem::remove_all(path, error);
  return error ? FileError("remove", path, error.value()) : absl::OkStatus();
}

absl::Status RenameDurably(const std::string& from, const std::string& to) {
  if (rename(from.c_str(), to.c_str()) != 0) return FileError("rename", from, errno);
  return SyncDirectoryOf(to);
}

}  // namespace

uint64_t NewRaftId() { return (SecureRandomU64() >> 1) | 1; }

absl::StatusOr<std::unique_ptr<DataDirectory>> DataDirectory::Open(const std::string& data_dir,
                                                                   const std::string& node_id) {
  std::unique_ptr<DataDirectory> directory(new DataDirectory(data_dir, node_id));
  if (Exists(directory->path_ + "/raft.db") || Exists(directory->path_ + "/wal")) {
    return absl::FailedPreconditionError(
        absl::StrFormat("%s contains a Consul Raft log, which Pharos cannot read. Give Pharos its "
                        "own data_dir and migrate the catalog through the HTTP API",
                        directory->path_));
  }
  RETURN_IF_ERROR(CreateDirectories(directory->path_));
  RETURN_IF_ERROR(directory->Lock());
  if (const absl::Status loaded = directory->Load(); absl::IsNotFound(loaded)) {
    directory->raft_id_ = NewRaftId();
    RETURN_IF_ERROR(directory->Save());
  } else {
    RETURN_IF_ERROR(loaded);
  }
  Blob::RemoveTemporaries(directory->path_);
  RETURN_IF_ERROR(directory->FinishReplacingLog());
  RETURN_IF_ERROR(directory->ReadConsulPeersFile());
  return directory;
}

absl::StatusOr<std::unique_ptr<DataDirectory>> DataDirectory::OpenReadOnly(
    const std::string& data_dir, const std::string& node_id) {
  std::unique_ptr<DataDirectory> directory(new DataDirectory(data_dir, node_id));
  RETURN_IF_ERROR(directory->Load());
  return directory;
}

DataDirectory::~DataDirectory() {
  if (lock_ < 0) return;
  flock(lock_, LOCK_UN);  // A child process may have a copy of the descriptor.
  close(lock_);
}

std::string HowToStartOver(const std::string& data_dir) {
  return absl::StrFormat(
      "To start over, move %s/raft aside and restart: the server joins the other servers if there "
      "are "
      "any, "
      "and otherwise you can then restore a backup (docs/guides/recovery.md)",
      data_dir);
}

absl::Status DataDirectory::Lock() {
  const std::string path = path_ + "/LOCK";
  lock_ = open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (lock_ < 0) return FileError("open", path, errno);
  if (flock(lock_, LOCK_EX | LOCK_NB) == 0) return absl::OkStatus();
  if (errno != EWOULDBLOCK) return FileError("lock", path, errno);
  return absl::FailedPreconditionError(absl::StrFormat(
      "another process is using %s: stop it first, or give each agent its own data_dir", path_));
}

absl::Status DataDirectory::Load() {
  const std::string path = path_ + "/server.json";
  const absl::StatusOr<json> value = ReadJson(path_, "server.json");
  if (absl::IsNotFound(value.status())) {
    if (!IsEmpty(log_path())) {
      return absl::DataLossError(absl::StrFormat(
          "%s has a Raft log but no server.json, so the owner of the log is unknown. %s", path_,
          HowToStartOver(data_dir_)));
    }
    return value.status();
  }
  if (absl::IsUnavailable(value.status())) return value.status();
  if (!value.ok()) {
    return absl::DataLossError(absl::StrFormat("%s. %s", std::string(value.status().message()),
                                               HowToStartOver(data_dir_)));
  }
  const auto format = value->find("format");
  if (format == value->end() || !format->is_number_integer()) {
    return absl::DataLossError(
        absl::StrFormat("%s has no format version. %s", path, HowToStartOver(data_dir_)));
  }
  if (format->get<int64_t>() > kFormat) {
    return absl::FailedPreconditionError(
        absl::StrFormat("%s has format %d, written by a newer version of Pharos; this version "
                        "supports format %d. Upgrade Pharos",
                        path_, format->get<int64_t>(), kFormat));
  }
  format_ = format->get<int64_t>();
  if (!absl::SimpleAtoi(TextOf(*value, "raft_id"), &raft_id_) || raft_id_ == 0) {
    return absl::DataLossError(
        absl::StrFormat("%s has no raft_id. %s", path, HowToStartOver(data_dir_)));
  }
  cluster_id_ = TextOf(*value, "cluster_id");
  pending_ = TextOf(*value, "pending");
  if (!absl::SimpleAtoi(TextOf(*value, "peak_size"), &peak_size_)) peak_size_ = 0;
  const std::string reached = TextOf(*value, "reached_index");
  if (!reached.empty() && !absl::SimpleAtoi(reached, &reached_index_)) {
    return absl::DataLossError(absl::StrFormat("%s has an invalid reached_index \"%s\". %s", path,
                                               reached, HowToStartOver(data_dir_)));
  }
  const std::string node_id = TextOf(*value, "node_id");
  if (!node_id.empty() && node_id != node_id_) {
    return absl::FailedPreconditionError(absl::StrFormat(
        "%s belongs to node ID %s, but this node's ID is %s: it appears to be a copy. Two servers "
        "must never run from copies of the same directory. Move it aside to join as a new server",
        path_, node_id, node_id_));
  }
  return absl::OkStatus();
}

absl::Status DataDirectory::Save() const {
  json value = {{"format", format_},
                {"raft_id", absl::StrCat(raft_id_)},
                {"cluster_id", cluster_id_},
                {"node_id", node_id_},
                {"peak_size", absl::StrCat(peak_size_)}};
  if (!has_database()) value["reached_index"] = absl::StrCat(reached_index_);
  if (!pending_.empty()) value["pending"] = pending_;
  return JsonFile(path_, "server.json").Write(value.dump(2) + "\n");
}

absl::Status DataDirectory::SetPeakSize(uint32_t size) {
  const uint32_t before = std::exchange(peak_size_, size);
  absl::Status saved = before == size ? absl::OkStatus() : Save();
  if (!saved.ok()) peak_size_ = before;
  return saved;
}

absl::Status DataDirectory::SetPending(std::string pending) {
  pending_ = std::move(pending);
  return Save();
}

absl::Status DataDirectory::BeginRecovery(absl::Time now) {
  if (cluster_id_.empty() || IsEmpty(log_path())) {
    return absl::FailedPreconditionError(
        absl::StrFormat("%s was never part of a cluster: there is nothing to recover", path_));
  }
  cluster_id_ = RecoveredClusterId(cluster_id_, now);
  peak_size_ = 0;
  return SetPending(kRecover);
}

absl::Status DataDirectory::RenewRaftId() {
  RETURN_IF_ERROR(RemoveFile(LastContactPath(data_dir_)));
  raft_id_ = NewRaftId();
  return Save();
}

// `log.new` is complete. It takes effect once server.json has the format that older versions
// refuse.
absl::Status DataDirectory::ReplaceLog(
    const std::function<absl::Status(const std::string&)>& create) {
  const std::string unfinished = log_path() + ".tmp";
  RETURN_IF_ERROR(CreateDirectories(unfinished));
  if (absl::Status created = create(unfinished); !created.ok()) {
    RemoveTree(unfinished).IgnoreError();
    return created;
  }
  RETURN_IF_ERROR(RenameDurably(unfinished, log_path() + ".new"));
  if (std::exchange(format_, kFormat) != kFormat) RETURN_IF_ERROR(Save());
  return FinishReplacingLog();
}

absl::Status DataDirectory::FinishReplacingLog() {
  const std::string replacement = log_path() + ".new";
  RETURN_IF_ERROR(RemoveTree(log_path() + ".tmp"));
  if (!has_database()) return RemoveTree(replacement);
  if (!Exists(replacement)) return absl::OkStatus();
  if (!IsEmpty(log_path())) {
    RETURN_IF_ERROR(RemoveTree(old_log_path()));
    RETURN_IF_ERROR(RenameDurably(log_path(), old_log_path()));
  }
  return RenameDurably(replacement, log_path());
}

// Consul's operators recover a cluster by writing a list of its servers to this file.
absl::Status DataDirectory::ReadConsulPeersFile() {
  const std::string path = path_ + "/peers.json";
  const absl::StatusOr<std::string> text = ReadTextFile(path, kFileOctetsMax);
  if (absl::IsNotFound(text.status()) || (text.ok() && IsServerList(*text)))
    return absl::OkStatus();
  absl::Status begun = CheckListsOnly(node_id_, text);
  if (begun.ok()) {
    begun = BeginRecovery(WallTime::Now());
    // Also if there was nothing to recover: at a later start, it would split a healthy cluster.
    RETURN_IF_ERROR(RenameDurably(path, path + ".old"));
  }
  if (!begun.ok()) {
    PHAROS_LOG(kError, "agent.server",
               "Ignoring %s: %s. To recover from a lost quorum, see docs/guides/recovery.md", path,
               std::string(begun.message()));
    // A file that was renamed had nothing to recover.
    if (Exists(path)) ReportFault(FaultKind::kPeersFileIgnored, begun);
    return absl::OkStatus();
  }
  return SavePeers({});
}

absl::Status DataDirectory::SetClusterId(const std::string& cluster_id) {
  if (cluster_id == cluster_id_) return absl::OkStatus();
  if (!cluster_id_.empty()) {
    // Others' messages are compared before, so this is what the server's own log has begun again.
    return absl::FailedPreconditionError(
        absl::StrFormat("%s belongs to cluster %s, but its log belongs to cluster %s: the log is "
                        "damaged and its first entries are lost. %s",
                        path_, cluster_id_, cluster_id, HowToStartOver(data_dir_)));
  }
  cluster_id_ = cluster_id;
  absl::Status saved = Save();
  if (!saved.ok()) cluster_id_.clear();
  return saved;
}

std::vector<peer::v1::Server> DataDirectory::LoadPeers() const {
  std::vector<peer::v1::Server> peers;
  // If the former file exists, an older version has run last.
  const absl::StatusOr<std::string> former = FormerServerList(path_).Peek();
  const absl::StatusOr<json> value =
      former.ok() ? ParseJsonBody(*former) : ReadJson(path_, kKnownServersFile);
  if (!value.ok()) return peers;
  const auto list = value->find("servers");
  if (list == value->end() || !list->is_array()) return peers;
  for (const json& each : *list) {
    peer::v1::Server server;
    uint64_t raft_id = 0;
    if (!each.is_object() || !absl::SimpleAtoi(TextOf(each, "raft_id"), &raft_id)) continue;
    server.set_raft_id(raft_id);
    server.set_name(TextOf(each, "name"));
    server.set_node_id(TextOf(each, "node_id"));
    server.set_address(TextOf(each, "address"));
    server.set_datacenter(TextOf(each, "datacenter"));
    if (uint32_t version = 0; absl::SimpleAtoi(TextOf(each, "log_version"), &version))
      server.set_log_version(version);
    peers.push_back(std::move(server));
  }
  return peers;
}

absl::Status DataDirectory::SavePeers(const std::vector<peer::v1::Server>& peers) {
  json list = json::array();
  for (const peer::v1::Server& peer : peers) {
    list.push_back({{"raft_id", absl::StrCat(peer.raft_id())},
                    {"name", peer.name()},
                    {"node_id", peer.node_id()},
                    {"address", peer.address()},
                    {"datacenter", peer.datacenter()},
                    {"log_version", absl::StrCat(peer.log_version())}});
  }
  RETURN_IF_ERROR(
      JsonFile(path_, kKnownServersFile)
          .Write(json{{"servers", list}}.dump(2, ' ', false, json::error_handler_t::replace) +
                 "\n"));
  const DataFile former = FormerServerList(path_);
  return IsServerList(ReadFile(former.path(), kFileOctetsMax).value_or(""))
             ? former.Remove()
             : RemoveTree(path_ + "/copies/peers.json");
}

}  // namespace pharos::cluster
