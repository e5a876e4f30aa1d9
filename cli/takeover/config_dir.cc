#include "cli/takeover/config_dir.h"

#include <fcntl.h>
#include <google/protobuf/text_format.h>
#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "base/files/file.h"
#include "base/machine/program_output.h"
#include "base/sockets/socket.h"
#include "base/status_macros.h"
#include "cli/client/processes.h"
#include "cli/takeover/packaged_files.h"
#include "cli/takeover/pool_client.h"
#include "cli/takeover/switch_plan.h"
#include "config/syntax/hcl.h"

namespace pharos::agent {
namespace {

constexpr char kOverridesFile[] = "/00-consul.json";  // Read before the operator's own files.
constexpr char kJournalFolder[] = "/takeover", kJournalFile[] = "/takeover/journal";

// The package's example describes a server.
bool IsPackageExample(const std::string& path) {
  const auto text = ReadFile(path, kConfigOctetsMax);
  return text.ok() && (*text == kExampleText ||
                       text == ReadFile("/usr/share/pharos/pharos.hcl", kConfigOctetsMax));
}

bool IsForPharosUser(const struct stat& file) {
  const passwd* const user = getpwnam("pharos");
  const group* const users = getgrnam("pharos");
  return (S_ISREG(file.st_mode) || S_ISDIR(file.st_mode)) &&
         ((user != nullptr && file.st_uid == user->pw_uid) ||
          (users != nullptr && file.st_gid == users->gr_gid && (file.st_mode & S_IRGRP) != 0));
}

void PlanSharedFiles(const std::string& config_dir, Journal& journal) {
  if (getuid() != 0) return;
  std::vector<std::string> paths = {config_dir};
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator at(config_dir, error), end;
       !error && at != end; at.increment(error)) {
    if (at->path() == config_dir + kJournalFolder) {
      at.disable_recursion_pending();
    } else {
      paths.push_back(at->path());
    }
  }
  for (const std::string& path : paths) {
    struct stat file {};
    if (lstat(path.c_str(), &file) != 0 || !IsForPharosUser(file)) continue;
    const ActAsAgent acting(journal.pharos());
    const int access = S_ISDIR(file.st_mode) ? R_OK | X_OK : R_OK;
    if (faccessat(AT_FDCWD, path.c_str(), access, AT_EACCESS) == 0) continue;
    takeover::v1::FileAccess& before = (*journal.mutable_shared_files())[path];
    before.set_group(file.st_gid);
    before.set_mode(file.st_mode & ALLPERMS);
  }
}

absl::Status ShareFiles(const Journal& journal, bool shares) {
  const gid_t agents_group = journal.pharos().user().gid();
  for (const auto& [path, before] : journal.shared_files()) {
    // The user `pharos` may have replaced it meanwhile.
    const Socket opened(open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
    struct stat file {};
    if (fstat(opened.fd(), &file) != 0 ||
        !(IsForPharosUser(file) || (!shares && file.st_gid == agents_group)))
      continue;
    const mode_t readable =
        (before.mode() & ~S_IRWXG) | S_IRGRP | (S_ISDIR(file.st_mode) ? S_IXGRP : 0);
    if (fchown(opened.fd(), static_cast<uid_t>(-1), shares ? agents_group : before.group()) != 0 ||
        fchmod(opened.fd(), shares ? readable : before.mode()) != 0)
      return FileError("change the group of", path, errno);
  }
  return absl::OkStatus();
}

// A failure matters only if the configuration names a file there, and then the start reports it.
void MakeLogDirectory(const Journal& journal) {
  const std::string owner = absl::StrCat(journal.pharos().user().uid());
  const bool is_new = mkdir(kLogDirectory, 0750) == 0;
  const std::vector<std::string> words = {"chown", "-R", is_new ? "--from=0" : "--from=pharos",
                                          owner, kLogDirectory};
  if (is_new || MayTakeLogDirectory()) RunForOutput({words[0], words, {}}).status().IgnoreError();
}

// Not removed, as rpm would install it again.
absl::Status EmptyExample(const std::string& path) {
  struct stat file {};
  if (!IsPackageExample(path) || stat(path.c_str(), &file) != 0) return absl::OkStatus();
  RETURN_IF_ERROR(ReplaceFile(path, "# Settings here override those of Consul.\n",
                              static_cast<int>(file.st_mode & ACCESSPERMS)));
  return lchown(path.c_str(), file.st_uid, file.st_gid) == 0 ? absl::OkStatus()
                                                             : FileError("share", path, errno);
}

// A drop-in gives the agent the directory's group, but a script or supervisor would not.
absl::Status ChangeGroup(const std::string& config_dir, const Journal& journal, gid_t from,
                         gid_t to) {
  if (!(journal.pharos().is_linked() || MountsLauncher(journal)) || journal.config_group() == 0)
    return absl::OkStatus();
  const std::vector<std::string> words = {"chown", "-R", absl::StrCat("--from=:", from),
                                          absl::StrCat(":", to), config_dir};
  return RunForOutput({words[0], words, {}}).status();
}

}  // namespace

bool MayTakeLogDirectory() {
  if (!Exists(kLogDirectory)) return true;
  const passwd* const user = getpwnam("pharos");
  return user != nullptr && std::ranges::none_of(ListProcesses(), [user](const std::string& pid) {
           struct stat process {};
           return stat(("/proc/" + pid).c_str(), &process) == 0 && process.st_uid == user->pw_uid;
         });
}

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
  PlanSharedFiles(context.config_dir, journal);
  return LoadAgentConfig(trial, paths, !journal.shared_files().empty());
}

absl::Status WriteOverrides(const std::string& config_dir, const Journal& journal) {
  const gid_t group = journal.pharos().user().gid();
  for (const auto& [path, text] : journal.files()) {
    RETURN_IF_ERROR(ReplaceFile(path, text, 0640));
    if (chown(path.c_str(), static_cast<uid_t>(-1), group) != 0)
      return FileError("share", path, errno);
  }
  RETURN_IF_ERROR(EmptyExample(config_dir + "/pharos.hcl"));
  RETURN_IF_ERROR(ShareFiles(journal, true));
  if (config_dir == kDefaultConfigDir) MakeLogDirectory(journal);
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
  RETURN_IF_ERROR(ShareFiles(journal, false));
  if (config_dir == kDefaultConfigDir) rmdir(kLogDirectory);
  RETURN_IF_ERROR(RemoveFile(config_dir + kJournalFile));
  rmdir((config_dir + kJournalFolder).c_str());
  return absl::OkStatus();
}

std::string JournalPath(const std::string& config_dir) { return config_dir + kJournalFile; }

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
