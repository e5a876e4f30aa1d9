#include "cli/image/agent_config.h"

#include <re2/re2.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <set>
#include <string_view>
#include <system_error>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/file.h"
#include "base/mount_table.h"
#include "base/process_arguments.h"
#include "base/status_macros.h"
#include "cli/client/moved_node.h"
#include "config/syntax/hcl.h"

namespace pharos::agent {
namespace {

// Only the image has this file; see scripts/image-root.
constexpr char kImageDefaults[] = "/usr/share/pharos/image.hcl";
constexpr char kImageVolume[] = "/consul/data";
// The entry point sets it, to the option that it has put first, if any.
constexpr char kEntryVariable[] = "PHAROS_IMAGE_DATA_OPTION";

std::string ImageVariable(const char* name) {
  const char* const value = std::getenv(name);
  return value == nullptr ? "" : value;
}

std::set<std::string> KeysInText(std::string text) {
  re2::RE2::GlobalReplace(&text, R"((?m)^\s*(#|//).*)", "");
  const bool is_json = absl::StripLeadingAsciiWhitespace(text).substr(0, 1) == "{";
  const re2::RE2 key(is_json ? R"re((\w+)"\s*:)re" : R"re((\w+)(?:"\s*:|\s*=))re");
  std::set<std::string> keys;
  std::string found;
  for (re2::StringPiece rest = text; re2::RE2::FindAndConsume(&rest, key, &found);)
    keys.insert(found);
  return keys;
}

size_t CountOccurrences(std::string text, const std::string& part) {
  return static_cast<size_t>(re2::RE2::GlobalReplace(&text, re2::RE2::QuoteMeta(part), ""));
}

// Whether `text` has the keys of `pattern`, and the pattern cannot be used as it is, sets a secret,
// or has a placeholder, such as @IP@, that the text has replaced.
bool IsFilledIn(std::string pattern, const std::string& text,
                const std::function<bool()>& is_unusable) {
  const re2::RE2 placeholder(
      R"re((""|\$[{(]?\w+|\{\{ *[\w.]+ *\}\}|[@%<]\w+[@%>]|__\w+__|IP|ADDR|HOST|NAME))re");
  const std::set<std::string> keys = KeysInText(pattern);
  if (keys.empty() || !std::ranges::includes(KeysInText(text), keys)) return false;
  if (is_unusable()) return true;
  // A placeholder of any other form must not become a secret. A gossip key that is usable is none.
  re2::RE2::GlobalReplace(&pattern, R"re(\bencrypt"?\s*[:=]\s*"[^"]+")re", "");
  if (re2::RE2::PartialMatch(pattern, R"re((tokens?|\bencrypt)"?\s*[:={])re")) return true;
  std::string found;
  for (re2::StringPiece rest = pattern; re2::RE2::FindAndConsume(&rest, placeholder, &found);) {
    if (CountOccurrences(text, found) < CountOccurrences(pattern, found)) return true;
  }
  return false;
}

// A second read of a pipe would find it empty, or wait forever.
bool CanLoadAgain(const ConfigRequest& request) {
  return std::ranges::none_of(request.paths, [](const std::string& path) {
    std::error_code error;
    return path != "/dev/null" && std::filesystem::is_other(path, error);
  });
}

// A user's own entry point may pass the text on. Lists must not get their elements twice, and
// placeholders must not replace their values.
bool HasConfigText(const ConfigRequest& request, const std::string& text) {
  if (!CanLoadAgain(request)) return true;  // The pipe may carry it.
  std::vector<std::string> texts = request.hcl, files = request.paths;
  for (const std::string& path : request.paths) {
    for (const std::string& name : ListDirectory(path).value_or(std::vector<std::string>())) {
      if (name.ends_with(".json") || name.ends_with(".hcl"))
        files.push_back(absl::StrCat(path, "/", name));
    }
  }
  for (const std::string& file : files) {
    if (std::error_code error; std::filesystem::is_regular_file(file, error))
      texts.push_back(ReadFile(file, kConfigOctetsMax).value_or(""));
  }
  const auto compact = [](std::string each) {
    std::erase_if(each, absl::ascii_isspace);
    return each;
  };
  std::string decoded;
  if (!absl::Base64Unescape(text, &decoded) || decoded.empty()) decoded = text;
  ConfigRequest with_text = request;
  with_text.hcl.insert(with_text.hcl.begin(), text);
  const auto is_unusable = [&with_text] { return !LoadNodeConfig(with_text).ok(); };
  return std::ranges::any_of(texts, [&](const std::string& each) {
    return compact(each) == compact(decoded) || IsFilledIn(decoded, each, is_unusable);
  });
}

// With a slash at the end.
std::string ResolvedFolder(const std::string& path) {
  std::error_code error;
  return std::filesystem::weakly_canonical(std::filesystem::absolute(path, error), error) / "";
}

// False if that is unknown.
bool EndsWithContainer(const std::string& directory) {
  const absl::StatusOr<MountEntry> mount = FindMountOf(directory);
  return mount.ok() && mount->point == "/" && !ResolvedFolder(directory).starts_with("/data/");
}

// Unless the user mounts one there, /data is an anonymous volume.
bool MayEndWithContainer(const std::string& directory) {
  return ResolvedFolder(directory).starts_with("/data/") || EndsWithContainer(directory);
}

bool HoldsAgentData(const std::string& directory) {
  return Exists(directory + "/node-id") || Exists(directory + "/raft") ||
         Exists(directory + "/serf");
}

// Not with the files of another user or of a Consul server.
bool CanStartIn(const std::string& directory) {
  const std::string id = directory + "/node-id";
  return access(directory.c_str(), W_OK | X_OK) == 0 &&
         (!Exists(id) || access(id.c_str(), R_OK) == 0) && !Exists(directory + "/raft/raft.db") &&
         !Exists(directory + "/raft/wal");
}

// Empty if the request is invalid.
std::string DataDirOf(const ConfigRequest& request) {
  const absl::StatusOr<LoadedConfig> loaded = LoadNodeConfig(request);
  return loaded.ok() ? loaded->config.data_dir : "";
}

// `first` has precedence over `overridden`.
std::string ChooseDataDir(const std::string& first, const std::string& overridden,
                          bool may_use_volume) {
  // A file that was copied there, such as raft/peers.json, does not outweigh a node on the volume.
  const bool is_on_volume = may_use_volume && EndsWithContainer(first) &&
                            !Exists(first + "/node-id") &&
                            Exists(std::string(kImageVolume) + "/node-id");
  if (HoldsAgentData(first) && !is_on_volume) return first;
  // An image may come with nothing but a node ID.
  if (!overridden.empty() && overridden != first && HoldsAgentData(overridden) &&
      CanStartIn(overridden) &&
      (Exists(overridden + "/raft") || Exists(overridden + "/serf") ||
       !MayEndWithContainer(overridden))) {
    return overridden;
  }
  if (!may_use_volume || !EndsWithContainer(first) || !CanStartIn(kImageVolume)) return first;
  std::error_code error;
  if (Exists(first) && !std::filesystem::is_empty(first, error) && !HoldsAgentData(kImageVolume))
    return first;
  // The configuration may put a socket or a PID file there.
  CreateDirectories(first).IgnoreError();
  return kImageVolume;
}

void WarnOfDataDirs(const std::string& configured, LoadedConfig& loaded) {
  const std::string& used = loaded.config.data_dir;
  const auto differ = [](const std::string& one, const std::string& other) {
    return !one.empty() && ResolvedFolder(one) != ResolvedFolder(other);
  };
  const auto warn = [&](const std::string& what) {
    loaded.warnings.push_back(absl::StrFormat(
        "Ignoring %s: the data directory is %s; pass -data-dir to choose another", what, used));
  };
  const std::string variable = ImageVariable("CONSUL_DATA_DIR");
  if (differ(variable, used)) warn("CONSUL_DATA_DIR=" + variable);
  if (differ(configured, used) && differ(configured, kImageVolume)) warn("data_dir " + configured);
  if (!differ(used, kImageVolume)) return;
  if (HoldsAgentData(kImageVolume)) warn(absl::StrCat("the data in ", kImageVolume));
  if (EndsWithContainer(used)) {
    loaded.warnings.push_back(absl::StrFormat(
        "The data directory %s is on no volume, and is lost with the container", used));
  }
}

bool NamesConfiguration(std::string_view argument) {
  if (argument.starts_with("--")) argument.remove_prefix(1);
  argument = argument.substr(0, argument.find('='));
  return argument == "-config-dir" || argument == "-config-file" || argument == "-hcl";
}

}  // namespace

absl::StatusOr<LoadedConfig> LoadAgentConfig(const ConfigRequest& given) {
  if (std::getenv(kEntryVariable) == nullptr && !Exists(kImageDefaults))
    return LoadNodeConfig(given);
  const std::vector<std::string>& words = ProcessArguments();
  const bool has_entry_option = words.size() > 2 && words[2] == ImageVariable(kEntryVariable);
  const bool has_entry_flag = has_entry_option && words[2].starts_with("-data-dir=");

  ConfigRequest request = given;
  const std::string local = ImageVariable("CONSUL_LOCAL_CONFIG");
  // Decided once, as the copy may be edited before a reload.
  static const bool kApplies = !local.empty() && (has_entry_option || !HasConfigText(given, local));
  if (kApplies) request.hcl.insert(request.hcl.begin(), local);
  absl::StatusOr<LoadedConfig> read = LoadNodeConfig(request);
  if (!read.ok() && kApplies)
    return absl::Status(read.status().code(),
                        absl::StrCat(read.status().message(),
                                     " (CONSUL_LOCAL_CONFIG counts as the first -hcl; unset it if "
                                     "a script has already applied it)"));
  ASSIGN_OR_RETURN(LoadedConfig loaded, std::move(read));
  if (!local.empty() && !kApplies)
    loaded.warnings.emplace_back(
        CanLoadAgain(given)
            ? "Ignoring CONSUL_LOCAL_CONFIG: a file or option was made from it, and applies instead"
            : "Ignoring CONSUL_LOCAL_CONFIG: a configuration file is a pipe, which may carry a "
              "copy");
  if (request.dev_mode) return loaded;
  if (!CanLoadAgain(request)) {
    WarnOfDataDirs("", loaded);
    return loaded;
  }

  // The directory that would apply without the entry point's flag, or else without the variable.
  ConfigRequest plain = has_entry_option ? request : given;
  if (has_entry_flag) plain.flags.erase(plain.flags.begin());
  const bool is_plain = has_entry_option ? !has_entry_flag : !kApplies;
  const std::string first = loaded.config.data_dir;
  const std::string overridden = is_plain ? first : DataDirOf(plain);
  const bool is_in_arguments =
      std::ranges::count(request.flags, "data_dir", &FlagSetting::path) > 0 ||
      std::ranges::any_of(given.hcl, [](const std::string& text) {
        return text.find("data_dir") != std::string::npos;
      });
  const bool would_lose_data = !has_entry_option && !overridden.empty() && !HoldsAgentData(first) &&
                               MayEndWithContainer(first) &&
                               (EndsWithContainer(first) || !EndsWithContainer(overridden));
  const std::string chosen =
      would_lose_data ? overridden
                      : ChooseDataDir(first, overridden, has_entry_option && !is_in_arguments);
  if (chosen != first) {
    request.flags.push_back({"-data-dir", "data_dir", Value::Text({}, chosen)});
    ASSIGN_OR_RETURN(loaded, LoadNodeConfig(request));
  }
  WarnOfDataDirs(has_entry_flag ? overridden : first, loaded);
  return loaded;
}

std::vector<std::string> CommandWords() {
  const std::vector<std::string>& all = ProcessArguments();
  if (all.empty()) return {};
  std::vector<std::string> words(all.begin() + 1, all.end());
  if (std::filesystem::path(all[0]).filename() != "docker-entrypoint.sh") return words;
  if (std::error_code error; words.empty()) {
    words = {"agent", "-dev", "-client=0.0.0.0"};
    if (!std::filesystem::is_empty(kDefaultConfigDir, error) && !error)
      words = {"agent", "-data-dir=/data", absl::StrCat("-config-dir=", kDefaultConfigDir)};
  }
  if (words[0] == "consul" || words[0] == "pharos") return {words.begin() + 1, words.end()};
  if (words[0] != "agent") return words;
  std::vector<std::string> added = {std::ranges::any_of(words, NamesConfiguration)
                                        ? absl::StrCat("-config-file=", kImageDefaults)
                                        : absl::StrCat("-data-dir=", kImageVolume),
                                    "-config-dir=/consul/config"};
  for (const auto& [flag, variable] : {std::pair("bind", "CONSUL_BIND_INTERFACE"),
                                       std::pair("client", "CONSUL_CLIENT_INTERFACE")}) {
    if (const std::string name = ImageVariable(variable); !name.empty())
      added.push_back(absl::StrFormat("-%s={{ GetInterfaceIP \"%s\" }}", flag, name));
  }
  words.insert(words.begin() + 1, added.begin(), added.end());
  return words;
}

}  // namespace pharos::agent
