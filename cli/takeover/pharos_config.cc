#include "cli/takeover/pharos_config.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <set>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "agent/start_check.h"
#include "base/file.h"
#include "base/status_macros.h"
#include "base/text.h"
#include "config/syntax/hcl.h"
#include "config/syntax/value_json.h"

namespace pharos::agent {
namespace {

namespace fs = std::filesystem;

constexpr char kSettingsFile[] = "00-consul.json";

bool IsDefinitionList(const Entry& entry) {
  return IsOneOf(entry.key, {"services", "checks", "watches"});
}

void AddSources(const Value& value, std::set<uint32_t>& sources) {
  if (value.list.empty() && value.map.empty()) sources.insert(value.at.source);
  for (const Value& element : value.list) AddSources(element, sources);
  for (const Entry& entry : value.map) AddSources(entry.value, sources);
}

// Whether the file has nothing but definitions.
bool OnlyDefines(const std::string& path) {
  ConfigRequest request{.paths = {path}};
  request.hcl = {"data_dir = \"/\" bind_addr = \"127.0.0.1\" enable_local_script_checks = true"};
  const absl::StatusOr<LoadedConfig> alone =
      LoadConfig(request, Machine{.host_name = "node", .interfaces = {}});
  if (!alone.ok()) return false;
  std::set<uint32_t> sources;
  for (const Entry& entry : alone->settings.map) {
    if (!IsDefinitionList(entry)) AddSources(entry.value, sources);
  }
  return std::ranges::none_of(sources, [&](uint32_t each) { return alone->names[each] == path; });
}

bool IsPackageExample(const std::string& path) {
  const auto example = ReadFile("/usr/share/pharos/pharos.hcl", kConfigOctetsMax);
  return example.ok() && ReadFile(path, kConfigOctetsMax) == example;
}

absl::Status WriteForAgent(const std::string& path, const std::string& text,
                           const AgentProcess& pharos) {
  RETURN_IF_ERROR(ReplaceFile(path, text));
  if (chown(path.c_str(), static_cast<uid_t>(-1), pharos.user().gid()) != 0 ||
      chmod(path.c_str(), 0640) != 0) {
    return FileError("share", path, errno);
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<ConfigFiles> PlanConfigFiles(const LoadedConfig& consul, const nlohmann::json& own,
                                            const std::string& config_dir) {
  ConfigFiles files;
  std::set<uint32_t> copied;
  for (uint32_t source = 0; source < consul.names.size(); ++source) {
    const fs::path from = consul.names[source];
    const std::string to = fs::path(config_dir) / from.filename();
    if (!IsOneOf(from.extension().string(), {".hcl", ".json"}) ||
        from.filename() == kSettingsFile || files.contains(to) || Exists(to) ||
        !OnlyDefines(from)) {
      continue;
    }
    ASSIGN_OR_RETURN(files[to], ReadFile(from, kConfigOctetsMax));
    copied.insert(source);
  }
  Value rest = consul.settings;
  for (Entry& entry : rest.map) {
    if (!IsDefinitionList(entry)) continue;
    std::erase_if(entry.value.list,
                  [&](const Value& each) { return copied.contains(each.at.source); });
  }
  nlohmann::json settings = ToJson(rest);
  for (const auto& [key, value] : own.items()) {
    settings.erase(key);
    if (!value.is_null()) settings[key] = value;
  }
  files[fs::path(config_dir) / kSettingsFile] = settings.dump(2) + "\n";
  return files;
}

absl::StatusOr<LoadedConfig> TryConfigFiles(const ConfigFiles& files, const std::string& config_dir,
                                            AgentProcess pharos) {
  std::error_code error;
  std::string trial = fs::temp_directory_path(error) / "pharos-takeover-XXXXXX";
  if (mkdtemp(trial.data()) == nullptr) return FileError("create", trial, errno);
  const absl::Cleanup remove = [&] { fs::remove_all(trial, error); };
  std::map<std::string, std::string> paths;  // In the order in which the agent reads them.
  for (const std::string& name : ListDirectory(config_dir).value_or(std::vector<std::string>())) {
    const std::string path = absl::StrCat(config_dir, "/", name);
    if ((name.ends_with(".hcl") || name.ends_with(".json")) && !IsPackageExample(path))
      paths[name] = path;
  }
  for (const auto& [path, text] : files) {
    const std::string name = fs::path(path).filename();
    RETURN_IF_ERROR(WriteForAgent(paths[name] = absl::StrCat(trial, "/", name), text, pharos));
  }
  if (chmod(trial.c_str(), 0711) != 0) return FileError("share", trial, errno);
  pharos.mutable_arguments()->RemoveLast();
  for (const auto& [name, path] : paths) pharos.add_arguments("-config-file=" + path);
  ASSIGN_OR_RETURN(LoadedConfig loaded, LoadAgentConfig(pharos));
  const ActAsAgent acting(pharos);
  RETURN_IF_ERROR(CheckCanStart(loaded.config));
  return loaded;
}

absl::Status WriteConfigFiles(const ConfigFiles& files, const std::string& config_dir,
                              const AgentProcess& pharos) {
  for (const auto& [path, text] : files) RETURN_IF_ERROR(WriteForAgent(path, text, pharos));
  const std::string example = config_dir + "/pharos.hcl";
  return IsPackageExample(example) ? RemoveFile(example) : absl::OkStatus();
}

absl::Status RemoveConfigFiles(const ConfigFiles& files) {
  for (const auto& [path, text] : files) {
    if (path.ends_with(kSettingsFile) || ReadFile(path, kConfigOctetsMax).value_or("") == text)
      RETURN_IF_ERROR(RemoveFile(path));
  }
  return absl::OkStatus();
}

}  // namespace pharos::agent
