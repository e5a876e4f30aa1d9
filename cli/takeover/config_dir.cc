#include "cli/takeover/config_dir.h"

#include <google/protobuf/text_format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "base/file.h"
#include "base/program_output.h"
#include "base/status_macros.h"
#include "cli/takeover/pool_client.h"
#include "config/syntax/hcl.h"

namespace pharos::agent {
namespace {

constexpr char kOverridesFile[] = "/00-consul.json";  // Read before the operator's own files.
constexpr char kJournalFolder[] = "/takeover", kJournalFile[] = "/takeover/journal";

// The package's example describes a server.
bool IsPackageExample(const std::string& path) {
  const auto example = ReadFile("/usr/share/pharos/pharos.hcl", kConfigOctetsMax);
  return example.ok() && ReadFile(path, kConfigOctetsMax) == example;
}

// A drop-in gives the agent the directory's group, but a script or supervisor would not.
absl::Status ChangeGroup(const std::string& config_dir, const Journal& journal, gid_t from,
                         gid_t to) {
  if (!journal.pharos().is_linked() || journal.config_group() == 0) return absl::OkStatus();
  const std::vector<std::string> words = {"chown", "-R", absl::StrCat("--from=:", from),
                                          absl::StrCat(":", to), config_dir};
  return RunForOutput({words[0], words, {}}).status();
}

}  // namespace

absl::StatusOr<LoadedConfig> PlanOverrides(const TakeoverContext& context, const std::string& key,
                                           Journal& journal) {
  ASSIGN_OR_RETURN(const PoolClient pool, PoolClient::For(context.pharos, Config()));
  nlohmann::json own = {{"data_dir", context.data_dir}};
  for (const SocketAddress& server : pool.servers()) own["retry_join"].push_back(server.ToString());
  if (!key.empty()) own["encrypt"] = key;
  auto& files = *journal.mutable_files();
  files[context.config_dir + kOverridesFile] = own.dump(2) + "\n";
  files[ConsulCommandPath(context.config_dir)] = CommandOf(journal.consul()).Format();

  // Options take the place of the file, which is not written yet.
  AgentProcess trial = journal.pharos();
  *trial.mutable_arguments() = journal.consul().arguments();
  trial.add_arguments("-data-dir=" + context.data_dir);
  trial.add_arguments("-hcl=" + own.dump());
  if (!key.empty()) trial.add_arguments("-encrypt=" + key);
  auto paths = ListDirectory(context.config_dir).value_or(std::vector<std::string>());
  for (std::string& path : paths) path = absl::StrCat(context.config_dir, "/", path);
  std::erase_if(paths, [](const std::string& path) {
    return !(path.ends_with(".hcl") || path.ends_with(".json")) || IsPackageExample(path);
  });
  std::ranges::sort(paths);
  return LoadAgentConfig(trial, paths);
}

absl::Status WriteOverrides(const std::string& config_dir, const Journal& journal) {
  const gid_t group = journal.pharos().user().gid();
  for (const auto& [path, text] : journal.files()) {
    RETURN_IF_ERROR(ReplaceFile(path, text, 0640));
    if (chown(path.c_str(), static_cast<uid_t>(-1), group) != 0)
      return FileError("share", path, errno);
  }
  // Not removed, as rpm would install it again.
  if (const std::string example = config_dir + "/pharos.hcl"; IsPackageExample(example))
    RETURN_IF_ERROR(ReplaceFile(example, "# Settings here override those of Consul.\n", 0640));
  return ChangeGroup(config_dir, journal, journal.config_group(), group);
}

absl::Status RemoveOverridesAndJournal(const std::string& config_dir, const Journal& journal) {
  for (const auto& [path, text] : journal.files()) {
    // 0.4.0 has also copied definitions. Those that were edited since stay.
    if (path.ends_with(kOverridesFile) || path.ends_with(kConsulCommandFile) ||
        ReadFile(path, kConfigOctetsMax).value_or("") == text)
      RETURN_IF_ERROR(RemoveFile(path));
  }
  RETURN_IF_ERROR(
      ChangeGroup(config_dir, journal, journal.pharos().user().gid(), journal.config_group()));
  RETURN_IF_ERROR(RemoveFile(config_dir + kJournalFile));
  rmdir((config_dir + kJournalFolder).c_str());
  return absl::OkStatus();
}

absl::StatusOr<Journal> LoadJournal(const std::string& config_dir) {
  ASSIGN_OR_RETURN(const std::string text, ReadFile(config_dir + kJournalFile, size_t{256} << 20));
  Journal journal;
  if (!google::protobuf::TextFormat::ParseFromString(text, &journal) || journal.node_id().empty() ||
      journal.data_dir().empty()) {
    return absl::DataLossError(config_dir + kJournalFile + " is damaged");
  }
  return journal;
}

absl::Status SaveJournal(const std::string& config_dir, const Journal& journal) {
  std::string text;
  google::protobuf::TextFormat::PrintToString(journal, &text);
  RETURN_IF_ERROR(CreateDirectories(config_dir + kJournalFolder));
  return ReplaceFile(config_dir + kJournalFile, text);
}

}  // namespace pharos::agent
