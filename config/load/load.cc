#include "config/load/load.h"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <system_error>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/files/file.h"
#include "base/files/text_file.h"
#include "config/keys/home_path.h"
#include "config/load/consul_settings.h"
#include "config/load/no_effect.h"
#include "config/load/package_server.h"
#include "config/local_config.h"
#include "config/merge.h"
#include "config/repeated_keys.h"
#include "config/schema.h"
#include "config/syntax/hcl.h"
#include "config/syntax/json_reader.h"
#include "config/syntax/map_builder.h"
#include "config/syntax/source_text.h"

namespace pharos::agent {
namespace {

// The source of what -dev sets; no file's index is this one.
constexpr uint32_t kDevSource = 0;
constexpr std::string_view kDevDefaults = R"(
  bind_addr            = "127.0.0.1"
  server               = true
  log_level            = "DEBUG"
  disable_keyring_file = true
  enable_debug         = true
  ui_config   { enabled = true }
  connect     { enabled = true }
  ports       { grpc = 8502 }
  performance { raft_multiplier = 1 }
)";

// Reads sources one after the other and lays each over those before it.
class Sources {
 public:
  Sources(const ConfigRequest& request, Joined joined_in_hcl)
      : request_(request), joined_in_hcl_(joined_in_hcl), problems_(names_) {}

  void ReadAll(const Machine& machine) {
    names_.emplace_back("-dev");
    if (request_.dev_mode) Lay(ReadHcl(kDevDefaults, names_[kDevSource], kDevSource));
    for (const std::string& path : request_.paths) {
      ReadPath(ExpandHome("the configuration path", path, machine.home, warnings_));
    }
    const std::optional<uint32_t> local = LayLocalConfig();
    for (const std::string& text : request_.hcl) {
      LayText(text, AddName("-hcl"), /*is_json=*/false);
    }
    for (const FlagSetting& setting : request_.flags) LayFlag(setting);
    if (local) DropRepeatedEntries(*local, merged_);
    if (request_.overrides) {
      AdaptConsulSettings(machine, merged_, warnings_);
      format_ = {};
      for (const std::string& path : *request_.overrides) ReadPath(path);
      DropReplacedDefinitions(merged_);
    }
    if (package_source_) SettlePackageServer(*package_source_);
  }

  const Value& merged() const { return merged_; }
  const SourceNames& names() const { return names_; }
  Problems& problems() { return problems_; }
  std::vector<std::string>& warnings() { return warnings_; }
  const std::vector<std::string>& broken_links() const { return broken_links_; }
  bool is_broken_link_named() const { return is_broken_link_named_; }
  PackageServer package_server() const { return package_server_; }

 private:
  uint32_t AddName(std::string name) {
    names_.push_back(std::move(name));
    return static_cast<uint32_t>(names_.size() - 1);
  }

  void Lay(const absl::StatusOr<Value>& tree) {
    if (!tree.ok()) {
      std::string problem(tree.status().message());
      // A parser quotes its input, and the variable may be one word of base64 with secrets in it.
      if (problem.starts_with(std::string(kLocalConfigVariable) + ":"))
        problem = problem.substr(0, problem.find(' ')) + " invalid syntax; expected JSON";
      AddUnread(std::move(problem));
    } else {
      merged_ = Merge(std::move(merged_), CheckAgainstSchema(*tree, problems_));
    }
  }

  // A source that is left out altogether.
  void AddUnread(std::string problem) {
    problems_.SetIncomplete();
    problems_.Add(std::move(problem));
  }

  void LayText(const std::string& text, uint32_t source, bool is_json) {
    absl::StatusOr<std::string> decoded = DecodeText(text, names_[source]);
    if (!decoded.ok()) return AddUnread(std::string(decoded.status().message()));
    // HCL readers take JSON too, whatever the file is called.
    const size_t first = decoded->find_first_not_of(" \t\r\n");
    is_json |= first != std::string::npos && (*decoded)[first] == '{';
    if (is_json) EndLinesInLf(*decoded);
    absl::StatusOr<Value> tree = is_json ? ReadJson(*decoded, names_[source], source)
                                         : ReadHcl(*decoded, names_[source], source);
    if (tree.ok() && is_json) ResolveRepeatedJsonKeys(*tree, problems_);
    if (tree.ok() && !is_json) ResolveRepeatedKeys(*tree, joined_in_hcl_, problems_);
    if (tree.ok() && HasPackageServer(names_[source], *tree)) {
      package_source_ = source;
      before_package_ = merged_;
    }
    Lay(tree);
  }

  void SettlePackageServer(uint32_t source) {
    using enum PackageServer;
    Value without = merged_;
    std::optional<std::string> dropped =
        DropPackageServer(source, before_package_, names_, request_.was_client, without);
    if (!dropped) return;
    if (request_.keeps_package_server) {
      package_server_ = kKept;
      return;
    }
    package_server_ = without.Find("server") == nullptr ? kLost : kReplaced;
    merged_ = std::move(without);
    warnings_.push_back(*std::move(dropped));
  }

  // True if `path` is a link that cannot be followed.
  bool NoteIfBrokenLink(const std::string& path) {
    std::error_code unreachable, error;
    if (std::filesystem::exists(std::filesystem::status(path, unreachable))) return false;
    const std::string target = std::filesystem::read_symlink(path, error);
    if (error) return false;
    broken_links_.push_back(
        absl::StrFormat("cannot read %s, a link to %s: %s; restore the target, or remove the link",
                        path, target, unreachable.message()));
    return true;
  }

  void ReadPath(const std::string& path) {
    std::error_code error;
    if (!request_.pipes->contains(path)) {
      if (std::filesystem::is_directory(path, error)) return ReadFolder(path);
      // With a slash at its end, a path names the link's target.
      if (NoteIfBrokenLink(path.substr(0, path.find_last_not_of('/') + 1))) {
        is_broken_link_named_ = true;
        return;
      }
      if (!std::filesystem::exists(path, error)) {
        AddUnread(absl::StrFormat("cannot read %s: No such file or directory", path));
        return;
      }
    }
    // In a directory, such as one with a disabled `old.JSON`, only lower case counts.
    const std::string_view format = FormatOf(absl::AsciiStrToLower(path));
    if (format.empty()) {
      AddUnread(absl::StrFormat("%s: extension must be .hcl or .json, or config format must be set",
                                path));
      return;
    }
    const absl::StatusOr<std::optional<std::string>> piped = ReadPipedText(path, *request_.pipes);
    if (!piped.ok()) return AddUnread(std::string(piped.status().message()));
    if (piped->has_value()) return LayText(**piped, AddName(path), format == "json");
    ReadOneFile(path);
  }

  void ReadFolder(const std::string& folder) {
    std::error_code error;
    std::vector<std::string> paths;
    std::filesystem::directory_iterator at(folder, error);
    for (; !error && at != std::filesystem::directory_iterator(); at.increment(error)) {
      std::error_code status_error;
      const std::string path = at->path();
      // Emacs locks NAME with a link `.#NAME` that has no target.
      const bool is_lock = at->path().filename().string().starts_with(".#");
      if (at->is_regular_file(status_error)) {
        paths.push_back(path);
      } else if (!is_lock && !FormatOf(path).empty()) {
        NoteIfBrokenLink(path);
      }
    }
    if (error) AddUnread(absl::StrFormat("cannot read %s: %s", folder, error.message()));
    std::sort(paths.begin(), paths.end());
    for (const std::string& path : paths) {
      if (!FormatOf(path).empty()) {
        ReadOneFile(path, /*was_listed=*/true);
      } else if (!path.ends_with(kConsulCommandFile)) {
        warnings_.push_back(absl::StrFormat(
            "skipping file %s, extension must be .hcl or .json, or config format must be set",
            path));
      }
    }
  }

  void ReadOneFile(const std::string& path, bool was_listed = false) {
    const absl::StatusOr<std::string> text = ReadFile(path, kConfigOctetsMax);
    // Removed since its directory was listed.
    std::error_code error;
    if (was_listed && absl::IsNotFound(text.status()) &&
        !std::filesystem::is_symlink(path, error)) {
      return;
    }
    if (!text.ok()) {
      AddUnread(std::string(text.status().message()));
      return;
    }
    LayText(*text, AddName(path), FormatOf(absl::AsciiStrToLower(path)) == "json");
  }

  // "hcl", "json", or empty for a file that is neither.
  std::string_view FormatOf(std::string_view path) const {
    if (!format_.empty()) return format_;
    if (path.ends_with(".hcl")) return "hcl";
    if (path.ends_with(".json")) return "json";
    return {};
  }

  // Returns its source, if it has any text.
  std::optional<uint32_t> LayLocalConfig() {
    if (request_.local_config.empty()) return std::nullopt;
    const uint32_t source = AddName(kLocalConfigVariable);
    Value files = std::exchange(merged_, Value::Map({}));
    LayText(request_.local_config, source, /*is_json=*/false);
    for (uint32_t file = 0; file < source; ++file) {
      std::error_code error;
      if (std::filesystem::equivalent(names_[file], request_.local_config_file, error))
        DropOutdatedEntries(file, merged_, files, problems_);
    }
    merged_ = MergeLocalConfig(std::move(files), std::move(merged_), names_, problems_, warnings_);
    return source;
  }

  void LayFlag(const FlagSetting& setting) {
    const uint32_t source = AddName(absl::StrFormat("flag %s", setting.flag));
    Value value = setting.value;
    SetSource(value, source);
    const std::vector<std::string> keys = absl::StrSplit(setting.path, '.');
    for (size_t i = keys.size(); i > 0; --i) {
      MapBuilder outer(Position{source, 0, 0});
      outer.Set(keys[i - 1], Position{source, 0, 0}, std::move(value));
      value = std::move(outer).Take();
    }
    Lay(std::move(value));
  }

  // A flag's value is at most a list or a map of texts.
  static void SetSource(Value& value, uint32_t source) {
    value.at = Position{source, 0, 0};
    for (Value& element : value.list) element.at = value.at;
    for (Entry& entry : value.map) entry.at = entry.value.at = value.at;
  }

  const ConfigRequest& request_;
  const Joined joined_in_hcl_;
  std::string_view format_ = request_.format;
  SourceNames names_;
  Problems problems_;
  std::vector<std::string> warnings_;
  Value merged_ = Value::Map({});
  std::vector<std::string> broken_links_;
  bool is_broken_link_named_ = false;
  std::optional<uint32_t> package_source_;
  Value before_package_;
  PackageServer package_server_ = PackageServer::kUnaffected;
};

absl::StatusOr<LoadedConfig> LoadSources(const ConfigRequest& request, const Machine& machine,
                                         Joined joined_in_hcl) {
  Sources sources(request, joined_in_hcl);
  sources.ReadAll(machine);
  // All that is wrong is said at once, and of each place only the first thing.
  sources.problems().HideKnownPlaces();

  LoadedConfig loaded;
  BuildNotes notes;
  loaded.config = BuildConfig(sources.merged(), sources.names(), machine, request.dev_mode,
                              sources.problems(), notes);
  loaded.broken_links = sources.broken_links();
  loaded.is_broken_link_named = sources.is_broken_link_named();
  loaded.package_server = sources.package_server();
  std::vector<std::string>& refusals = loaded.config.refusals;
  refusals.insert(refusals.begin(), loaded.broken_links.begin(), loaded.broken_links.end());
  if (!sources.problems().empty()) {
    // Their targets may have what is missing.
    for (const std::string& link : loaded.broken_links) sources.problems().Add(link);
    return sources.problems().ToStatus();
  }
  loaded.warnings = std::move(sources.warnings());
  std::ranges::copy(sources.problems().warnings(), std::back_inserter(loaded.warnings));
  loaded.warnings.insert(loaded.warnings.end(), notes.warnings.begin(), notes.warnings.end());
  NoEffect no_effect = FindNoEffect(sources.merged(), sources.names(), kDevSource);
  loaded.warnings.insert(loaded.warnings.end(), no_effect.warnings.begin(),
                         no_effect.warnings.end());
  loaded.no_effect_keys = std::move(no_effect.keys);
  loaded.no_effect_keys.insert(loaded.no_effect_keys.end(), notes.no_effect_keys.begin(),
                               notes.no_effect_keys.end());
  std::sort(loaded.no_effect_keys.begin(), loaded.no_effect_keys.end());
  loaded.settings = sources.merged();
  loaded.names = sources.names();
  loaded.machine = machine;
  return loaded;
}

// What keys alone do not say: the machine's addresses may have changed since the start.
void KeepWhatWasStarted(const Config& running, Config& next) {
  next.data_dir = running.data_dir;
  next.server = running.server;
  next.bootstrap = running.bootstrap;
  next.bootstrap_expect = running.bootstrap_expect;
  next.bind_addr = running.bind_addr;
  next.advertise_addr = running.advertise_addr;
  next.is_advertise_addr_provisional = running.is_advertise_addr_provisional;
  next.advertise_addr_wan = running.advertise_addr_wan;
  next.tagged_addresses = running.tagged_addresses;
  next.addresses = running.addresses;
  next.gossip = running.gossip;
  next.refusals = running.refusals;
  next.closed = running.closed;
  // Whether a port has TLS at all is settled at the start.
  const auto reloaded = [](const TlsSettings& before, const TlsSettings& after) {
    const bool is_alike =
        before.has_certificate() == after.has_certificate() && before.issued == after.issued;
    return is_alike ? after : before;
  };
  TlsSettings peers = reloaded(running.cluster.tls, next.cluster.tls);
  TlsSettings grpc = reloaded(running.grpc.tls, next.grpc.tls);
  next.cluster = running.cluster;
  next.cluster.tls = std::move(peers);
  next.grpc = running.grpc;
  next.grpc.tls = std::move(grpc);
}

void SetPosition(Value& value, const Position& at) {
  value.at = at;
  for (Value& element : value.list) SetPosition(element, at);
  for (Entry& entry : value.map) {
    entry.at = at;
    SetPosition(entry.value, at);
  }
}

// Both are the maps at `prefix`, which ends with a dot or is empty. What is taken from `running` is
// said to be written at `kept`.
Value ReloadedSettings(const std::string& prefix, const Value& running, const Value& fresh,
                       const Position& kept) {
  const Value none = Value::Map(kept);
  Value settings = Value::Map(fresh.at);
  for (const Entry& entry : running.map) {
    const std::string path = prefix + entry.key;
    const Key* const key = FindKey(path);
    if (key == nullptr) {  // A group.
      const Value* const other = fresh.Find(entry.key);
      settings.map.push_back(
          {entry.key, kept,
           ReloadedSettings(path + ".", entry.value, other == nullptr ? none : *other, kept)});
    } else if (key->change == Change::kRestart) {
      settings.map.push_back({entry.key, kept, entry.value});
      SetPosition(settings.map.back().value, kept);
    }
  }
  for (const Entry& entry : fresh.map) {
    const std::string path = prefix + entry.key;
    const Key* const key = FindKey(path);
    if (key == nullptr && running.Find(entry.key) == nullptr) {
      settings.map.push_back(
          {entry.key, entry.at, ReloadedSettings(path + ".", none, entry.value, kept)});
    } else if (key != nullptr && key->change == Change::kReload) {
      settings.map.push_back(entry);
    }
  }
  return settings;
}

}  // namespace

Machine ReadMachine() {
  Machine machine;
  char name[256] = {};
  if (gethostname(name, sizeof name - 1) == 0) machine.host_name = name;
  machine.home = HomeDirectory();
  absl::StatusOr<std::vector<InterfaceAddress>> interfaces = ReadInterfaceAddresses();
  if (interfaces.ok()) machine.interfaces = *std::move(interfaces);
  return machine;
}

absl::StatusOr<LoadedConfig> LoadConfig(const ConfigRequest& request, const Machine& machine) {
  if (!request.format.empty() && request.format != "hcl" && request.format != "json") {
    return absl::InvalidArgumentError(
        absl::StrFormat("-config-format is \"%s\"; expected hcl or json", request.format));
  }
  absl::StatusOr<LoadedConfig> loaded = LoadSources(request, machine, Joined::kBlocksAndLists);
  if (loaded.ok()) return loaded;
  // Up to 0.6.0, a repeated list replaced the earlier one, so agents run with errors in those.
  absl::StatusOr<LoadedConfig> partly = LoadSources(request, machine, Joined::kBlocks);
  if (!partly.ok()) return loaded;
  partly->joined_lists = loaded.status();
  partly->warnings.push_back(
      absl::StrCat("Repeated lists are not joined, because the result would be invalid: ",
                   loaded.status().message()));
  return partly;
}

std::vector<std::string> KeysThatNeedRestart(const LoadedConfig& running,
                                             const LoadedConfig& fresh) {
  std::vector<std::string> keys;
  for (const Key& key : ConfigKeys()) {
    if (key.change == Change::kReload || key.effect == Effect::kNone) continue;
    const Value* before = running.settings.FindPath(key.path);
    const Value* after = fresh.settings.FindPath(key.path);
    const bool same =
        before == nullptr || after == nullptr ? before == after : SameContent(*before, *after);
    if (!same) keys.emplace_back(key.path);
  }
  return keys;
}

absl::StatusOr<LoadedConfig> ReloadedConfig(const LoadedConfig& running,
                                            const LoadedConfig& fresh) {
  if (running.joined_lists.ok() && !fresh.joined_lists.ok()) return fresh.joined_lists;
  LoadedConfig next;
  next.joined_lists = fresh.joined_lists;
  next.names = fresh.names;
  next.names.emplace_back("the running configuration");
  const Position kept{static_cast<uint32_t>(next.names.size() - 1), 0, 0};
  next.settings = ReloadedSettings("", running.settings, fresh.settings, kept);
  next.machine = {.host_name = running.machine.host_name,
                  .interfaces = fresh.machine.interfaces,
                  .home = running.machine.home};
  Problems problems(next.names);
  BuildNotes notes;
  next.config = BuildConfig(next.settings, next.names, next.machine, running.config.dev_mode,
                            problems, notes);
  if (const absl::Status valid = problems.ToStatus(); !valid.ok()) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "%s (these keys keep their old values until a restart: %s)", std::string(valid.message()),
        absl::StrJoin(KeysThatNeedRestart(running, fresh), ", ")));
  }
  KeepWhatWasStarted(running.config, next.config);
  return next;
}

}  // namespace pharos::agent
