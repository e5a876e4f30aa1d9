#include "cluster/gossip/keyring_file.h"

#include <nlohmann/json.hpp>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/json/json_writer.h"
#include "base/log/fault.h"
#include "base/status_macros.h"
#include "base/storage/disk_writer.h"

namespace pharos::gossip {
namespace {

constexpr size_t kFileOctetsMax = 64 << 10;

}  // namespace

std::optional<Keyring> ParseKeyring(std::string_view text) {
  const auto list = nlohmann::json::parse(text, nullptr, false);
  if (!list.is_array()) return std::nullopt;
  Keyring keyring;
  for (const auto& key : list) {
    const absl::StatusOr<std::string> parsed =
        ParseKey(key.is_string() ? key.get<std::string>() : "");
    if (!parsed.ok() || !keyring.Install(*parsed).ok()) return std::nullopt;
  }
  return keyring;
}

DataFile KeyringFile(const std::string& data_dir, const std::string& pool) {
  const auto is_valid = [](std::string_view text) { return ParseKeyring(text).has_value(); };
  return {data_dir,
          absl::StrCat("serf/", pool, ".keyring"),
          {.bytes_max = kFileOctetsMax, .is_valid = is_valid, .editable = true}};
}

DataFile RemovedKeysFile(const std::string& data_dir, const std::string& pool) {
  return {data_dir, absl::StrCat("serf/", pool, ".removed-keys"), {.bytes_max = kFileOctetsMax}};
}

void LoadRemovedKeys(const DataFile& file, Keyring& keyring) {
  keyring.SetRemoved(absl::StrSplit(file.Read().value_or(""), '\n', absl::SkipEmpty()));
}

void SaveRemovedKeys(const DataFile& file, const Keyring& keyring) {
  StoreLater(file, absl::StrJoin(keyring.removed(), "\n") + "\n", FaultKind::kChangesNotStored);
}

absl::StatusOr<LoadedKeyring> LoadKeyring(const DataFile& file, const std::string& configured) {
  const absl::StatusOr<std::string> text = file.Read();
  if (absl::IsDataLoss(text.status())) {
    return absl::DataLossError(absl::StrCat(
        text.status().message(),
        "; expected a JSON list of base64 keys of 16, 24 or 32 bytes. Fix or remove the file"));
  }
  if (!text.ok() && !absl::IsNotFound(text.status())) return text.status();
  LoadedKeyring loaded{.keyring = ParseKeyring(text.value_or("")).value_or(Keyring()),
                       .kept = text.ok()};
  if (configured.empty()) return loaded;
  ASSIGN_OR_RETURN(std::string key, ParseKey(configured));
  if (loaded.kept) {
    // It may have been removed since.
    loaded.passes_over_configured = loaded.keyring.empty() || loaded.keyring.keys().front() != key;
    return loaded;
  }
  RETURN_IF_ERROR(loaded.keyring.Install(std::move(key)));
  return loaded;
}

void SaveKeyring(const DataFile& file, const Keyring& keyring, StoredDone done) {
  JsonWriter json;
  json.BeginArray();
  for (const std::string& key : keyring.keys()) json.String(FormatKey(key));
  json.EndArray();
  StoreLater(file, json.Take() + "\n", {FaultKind::kNotSaved, "the gossip key to " + file.path()},
             std::move(done));
}

}  // namespace pharos::gossip
