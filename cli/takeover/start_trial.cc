#include "cli/takeover/start_trial.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "agent/start_check.h"
#include "base/files/file.h"
#include "base/status_macros.h"
#include "cli/client/systemd.h"
#include "cli/takeover/agent_process.h"
#include "cli/takeover/config_dir.h"

namespace pharos::agent {
namespace {

// 0, or an errno.
int AccessError(const std::string& path, int access) {
  return faccessat(AT_FDCWD, path.c_str(), access, AT_EACCESS) == 0 ? 0 : errno;
}

std::string FolderOf(const std::string& path) {
  std::error_code error;
  return std::filesystem::absolute(path, error).lexically_normal().parent_path();
}

// The move creates what is missing of it.
absl::Status TryReaching(const std::string& directory) {
  std::string path = directory;
  while (path != "/" && AccessError(path, F_OK) == ENOENT) path = FolderOf(path);
  const int error = AccessError(path, path == directory ? F_OK : X_OK);
  return error == 0 ? absl::OkStatus() : FileError("reach", directory, error);
}

absl::Status TryReading(const Journal& journal, const std::vector<std::string>& paths) {
  for (const std::string& path : paths) {
    const bool will_be_shared = std::ranges::any_of(journal.shared_files(), [&](const auto& each) {
      return (path + "/").starts_with(each.first + "/");
    });
    if (will_be_shared || path.empty()) continue;
    if (const int error = AccessError(path, R_OK); error != 0)
      return FileError("read", path, error);
  }
  return absl::OkStatus();
}

struct Output {
  const char* key;
  std::string path;
  bool is_socket = false;
  bool is_optional = false;  // The agent goes on without it if its file system is read-only.
};

std::vector<Output> OutputsOf(const Config& config) {
  std::vector<Output> outputs = {
      {.key = "log_file", .path = config.log.file.path, .is_optional = true},
      {.key = "pid_file", .path = config.pid_file, .is_optional = true},
      {.key = "query_log.file", .path = config.dns.query_log.file}};
  const Addresses& all = config.addresses;
  const Ports& ports = config.ports;
  for (const auto& [addresses, port] : {std::pair{&all.http, ports.http},
                                        {&all.https, ports.https},
                                        {&all.grpc, ports.grpc},
                                        {&all.grpc_tls, ports.grpc_tls}}) {
    if (port < 0) continue;
    for (const ListenAddress& address : *addresses)
      outputs.push_back({.key = "the socket", .path = address.unix_path, .is_socket = true});
  }
  return outputs;
}

// `prepared` has the directories that the move gives to the agent. The unit's next start mounts
// those in `writable` for writing.
absl::Status TryWriting(const Output& output, const std::vector<std::string>& prepared,
                        const std::vector<std::string>& writable) {
  std::error_code ignored;
  const std::string& path = output.path;
  // These name the descriptors of whoever asks.
  if (path.empty() || path.starts_with("/dev/") || path.starts_with("/proc/"))
    return absl::OkStatus();
  const bool is_folder = std::filesystem::is_directory(path, ignored);
  const std::string folder = FolderOf(is_folder ? path + "/" : path);
  if (std::ranges::count(prepared, folder) + std::ranges::count(prepared, path) > 0)
    return absl::OkStatus();
  int error = output.is_socket || is_folder ? ENOENT : AccessError(path, W_OK);
  if (error == ENOENT || (error != 0 && output.key == std::string_view("pid_file")))
    error = AccessError(folder, W_OK | X_OK);
  const bool will_be_writable = std::ranges::any_of(
      writable, [&path](const std::string& each) { return (path + "/").starts_with(each + "/"); });
  if (error == 0 || (error == EROFS && (output.is_optional || will_be_writable)))
    return absl::OkStatus();
  return FileError(absl::StrCat("write ", output.key), path, error);
}

// Directories that were added to the unit while Consul ran take effect at its next start.
void AddUnitDirectories(const std::string& unit, std::vector<std::string>& prepared,
                        std::vector<std::string>& writable) {
  if (unit.empty()) return;
  const std::string paths = UnitProperty(unit, "ReadWritePaths");
  for (const absl::string_view path : absl::StrSplit(paths, ' ', absl::SkipEmpty()))
    writable.emplace_back(absl::StripSuffix(absl::StripPrefix(path, "-"), "/"));
  for (const auto& [property, root] : {std::pair{"LogsDirectory", "/var/log/"},
                                       {"RuntimeDirectory", "/run/"},
                                       {"StateDirectory", "/var/lib/"}}) {
    const std::vector<std::string> names =
        absl::StrSplit(UnitProperty(unit, property), ' ', absl::SkipEmpty());
    for (const std::string& name : names)
      (Exists(root + name) ? writable : prepared).push_back(root + name);
  }
}

}  // namespace

absl::Status TryStart(const TakeoverContext& context, const Journal& journal,
                      const LoadedConfig& loaded) {
  const Config& config = loaded.config;
  std::vector<std::string> inputs = {context.config_dir}, prepared = {journal.data_dir()};
  inputs.insert(inputs.end(), loaded.names.begin(), loaded.names.end());
  for (const TlsSettings* tls : {&config.tls, &config.cluster.tls}) {
    if (!tls->issued) inputs.insert(inputs.end(), {tls->cert_file, tls->key_file});
    inputs.push_back(tls->ca_file);
  }
  // CheckCanStart knows which of them may be missing.
  std::erase_if(inputs, [](const std::string& path) { return !Exists(path); });
  if (context.config_dir == kDefaultConfigDir && MayTakeLogDirectory())
    prepared.emplace_back(kLogDirectory);
  if (absl::StrContains(journal.drop_in(), "RuntimeDirectory=pharos"))
    prepared.emplace_back(kRuntimeDirectory);
  std::vector<std::string> writable;
  AddUnitDirectories(journal.consul().unit(), prepared, writable);

  const auto try_inputs = [&]() -> absl::Status {
    {
      const ActAsAgent acting(journal.pharos(), !journal.shared_files().empty());
      RETURN_IF_ERROR(CheckCanStart(config));
    }
    const ActAsAgent acting(journal.pharos());
    RETURN_IF_ERROR(TryReading(journal, inputs));
    return TryReaching(journal.data_dir());
  };
  absl::Status tried = TryProgram(journal.pharos(), journal.consul(), [&]() -> absl::Status {
    RETURN_IF_ERROR(try_inputs());
    const ActAsAgent acting(journal.pharos());
    for (const Output& output : OutputsOf(config))
      RETURN_IF_ERROR(TryWriting(output, prepared, writable));
    return absl::OkStatus();
  });
  if (tried.ok() || !context.is_forced) return tried;
  // The unit's next start may provide other mounts, and create directories.
  RETURN_IF_ERROR(TryProgram(journal.pharos(), /*running=*/{}, try_inputs));
  context.Warn(Because("Pharos may not start", tried));
  return absl::OkStatus();
}

}  // namespace pharos::agent
