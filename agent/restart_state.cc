#include "agent/restart_state.h"

#include <exception>
#include <msgpack/adaptor/bool.hpp>
#include <msgpack/adaptor/cpp11/tuple.hpp>
#include <msgpack/adaptor/float.hpp>
#include <msgpack/adaptor/int.hpp>
#include <msgpack/adaptor/string.hpp>
#include <msgpack/adaptor/vector.hpp>
#include <msgpack/object.hpp>
#include <msgpack/pack.hpp>
#include <msgpack/sbuffer.hpp>
#include <msgpack/unpack.hpp>
#include <nlohmann/json.hpp>
#include <optional>
#include <string_view>
#include <tuple>
#include <vector>

#include "absl/strings/escaping.h"
#include "agent/node_id.h"
#include "agent/tokens/own_tokens.h"
#include "base/log/fault.h"
#include "base/status_macros.h"
#include "cluster/gossip/keyring_file.h"

namespace pharos::agent {
namespace {

// The state is a line of JSON that all versions read, and then the configuration in MessagePack.
// Other versions skip its first object, and read the settings.
std::string_view FirstLineOf(std::string_view state) { return state.substr(0, state.find('\n')); }

auto ScalarsOf(auto& value) {
  return std::tie(value.at.source, value.at.line, value.at.column, value.boolean, value.integer,
                  value.number, value.text);
}

void PackSettings(const Value& value, msgpack::sbuffer& out) {
  msgpack::pack(out, std::tuple(static_cast<int>(value.kind), value.list.size(), value.map.size()));
  msgpack::pack(out, ScalarsOf(value));
  for (const Value& element : value.list) PackSettings(element, out);
  for (const Entry& entry : value.map) {
    msgpack::pack(out, entry.key);
    PackSettings(entry.value, out);
  }
}

void UnpackNext(std::string_view& in, auto&& target) {
  size_t used = 0;
  msgpack::unpack(in.data(), in.size(), used)->convert(target);
  in.remove_prefix(used);
}

void UnpackSettings(std::string_view& in, Value& value) {
  size_t kind = 0, elements = 0, entries = 0;
  UnpackNext(in, std::tie(kind, elements, entries));
  UnpackNext(in, ScalarsOf(value));
  value.kind = static_cast<Value::Kind>(kind);
  value.list.resize(elements);
  value.map.resize(entries);
  for (Value& element : value.list) UnpackSettings(in, element);
  for (Entry& entry : value.map) {
    UnpackNext(in, entry.key);
    UnpackSettings(in, entry.value);
    entry.at = entry.value.at;
  }
}

auto FieldsOf(auto& closed) {
  return std::tie(closed.api, closed.server_port, closed.api_is_for_acls);
}

std::optional<Value> SavedSettingsOf(std::string_view state) {
  if (FirstLineOf(state) == state) return std::nullopt;
  std::string_view in = state.substr(FirstLineOf(state).size() + 1);
  try {
    UnpackNext(in, msgpack::object());
    Value settings;
    UnpackSettings(in, settings);
    return settings;
  } catch (const std::exception&) {
    return std::nullopt;
  }
}

}  // namespace

void MarkRestartInPlace(const std::string& state, LoadedConfig& loaded) {
  const std::optional<Value> saved = SavedSettingsOf(state);
  const auto is_unchanged = [&](const char* key) {
    if (!saved) return true;
    const Value *const before = saved->FindPath(key), *const now = loaded.settings.FindPath(key);
    return before == nullptr || now == nullptr ? before == now : SameContent(*before, *now);
  };
  GossipConfig& pools = loaded.config.gossip;
  pools.lan.is_restart_in_place = is_unchanged("retry_join") && is_unchanged("start_join");
  pools.wan.is_restart_in_place = is_unchanged("retry_join_wan") && is_unchanged("start_join_wan");
}

std::string SaveRestartState(const LoadedConfig& running, const std::string& node_id,
                             const PipedTexts& pipes) {
  std::vector<std::string> pools_without_keys = {"local", "remote"};
  std::erase_if(pools_without_keys, [&](const std::string& pool) {
    return !absl::IsNotFound(gossip::KeyringFile(running.config.data_dir, pool).Read().status());
  });
  const std::string refusal = CurrentFaults()[FaultKind::kProtectionNotEnforced];
  msgpack::sbuffer config;
  msgpack::pack(config, std::tie(running.names, running.machine.host_name, running.config.dev_mode,
                                 node_id, pools_without_keys));
  PackSettings(running.settings, config);
  msgpack::pack(config, refusal);
  msgpack::pack(config, FieldsOf(running.config.closed));
  nlohmann::json shared = {{"tokens", RequestedOwnTokens()}};
  // A text may be UTF-16, and a path any bytes.
  for (const auto& [path, piped] : pipes) {
    shared["pipes"][absl::Base64Escape(path)] = {{"text", absl::Base64Escape(piped.text)},
                                                 {"is_named", piped.is_named}};
  }
  const std::string line = shared.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  return line + "\n" + std::string(config.data(), config.size());
}

void RestoreTokens(const std::string& state) {
  const auto shared = nlohmann::json::parse(FirstLineOf(state), nullptr, false);
  if (shared.contains("tokens")) InheritOwnTokens(shared["tokens"]);
}

PipedTexts RestorePipes(const std::string& state) {
  const auto shared = nlohmann::json::parse(FirstLineOf(state), nullptr, false);
  PipedTexts pipes;
  if (!shared.contains("pipes")) return pipes;
  for (const auto& [encoded_path, saved] : shared["pipes"].items()) {
    std::string path;
    PipedText piped = {.text = {}, .is_named = saved.value("is_named", false)};
    if (absl::Base64Unescape(encoded_path, &path) &&
        absl::Base64Unescape(saved.value("text", ""), &piped.text))
      pipes[path] = std::move(piped);
  }
  return pipes;
}

absl::StatusOr<LoadedConfig> RestoreConfig(const std::string& state) {
  std::string_view in = std::string_view(state).substr(FirstLineOf(state).size() + 1);
  LoadedConfig loaded;
  loaded.machine = ReadMachine();
  bool dev_mode = false;
  std::string node_id;
  std::vector<std::string> pools_without_keys;
  UnpackNext(
      in, std::tie(loaded.names, loaded.machine.host_name, dev_mode, node_id, pools_without_keys));
  UnpackSettings(in, loaded.settings);
  Problems problems(loaded.names);
  BuildNotes notes;
  loaded.config =
      BuildConfig(loaded.settings, loaded.names, loaded.machine, dev_mode, problems, notes);
  RETURN_IF_ERROR(problems.ToStatus());
  Config& config = loaded.config;
  // The settings do not show a broken link.
  std::string refusal;
  UnpackNext(in, refusal);
  UnpackNext(in, FieldsOf(config.closed));
  if (!refusal.empty()) config.refusals = {refusal};
  if (!node_id.empty()) LoadNodeId(node_id, config.data_dir, config.node_name);
  for (const std::string& pool : pools_without_keys) {
    // A disk that refuses this has not stored a key either.
    gossip::KeyringFile(config.data_dir, pool).Remove().IgnoreError();
  }
  return loaded;
}

}  // namespace pharos::agent
