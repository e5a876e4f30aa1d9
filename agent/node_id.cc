#include "agent/node_id.h"

#include <openssl/sha.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/file.h"
#include "base/log.h"
#include "base/random.h"
#include "base/trouble.h"

namespace pharos::agent {
namespace {

constexpr size_t kNodeIdFileBytesMax = 256;
constexpr size_t kServerFileOctetsMax = 64 << 10;
constexpr char kNotKept[] = "Cannot save the node ID";

bool IsUuid(std::string_view text) {
  if (text.size() != 36) return false;
  for (size_t i = 0; i < text.size(); ++i) {
    const bool dash = i == 8 || i == 13 || i == 18 || i == 23;
    const bool good =
        dash ? text[i] == '-' : absl::ascii_isxdigit(static_cast<unsigned char>(text[i]));
    if (!good) return false;
  }
  return true;
}

// The same at every start on this machine, for a disk that keeps none. UUIDs of version 8 are made
// as one likes (RFC 9562).
std::string IdOfMachine(const std::string& node_name) {
  const std::string machine = ReadFile("/etc/machine-id", kNodeIdFileBytesMax).value_or("");
  const std::string text = absl::StrCat("pharos node ", machine, " ", node_name);
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest;
  SHA256(reinterpret_cast<const unsigned char*>(text.data()), text.size(), digest.data());
  digest[6] = static_cast<unsigned char>(0x80 | (digest[6] & 0x0f));
  digest[8] = static_cast<unsigned char>(0x80 | (digest[8] & 0x3f));
  std::string id;
  for (size_t i = 0; i < 16; ++i) {
    if (i == 4 || i == 6 || i == 8 || i == 10) id += '-';
    absl::StrAppendFormat(&id, "%02x", digest[i]);
  }
  return id;
}

// Whether a file was cut or emptied by a crash: it holds nothing that a person has written.
bool IsDamaged(std::string_view text) {
  constexpr std::string_view kAnyId = "00000000-0000-0000-0000-000000000000";
  // The beginning of an id, without the line end that an editor would add.
  if (text.size() < kAnyId.size() && IsUuid(std::string(text).append(kAnyId.substr(text.size()))))
    return true;
  return std::none_of(text.begin(), text.end(), [](char c) {
    return absl::ascii_isprint(static_cast<unsigned char>(c)) && c != ' ';
  });
}

// A server's log knows whose it is; empty if there is none that says so.
std::string IdOfLog(const std::string& data_dir) {
  const std::string text =
      ReadFile(data_dir + "/raft/server.json", kServerFileOctetsMax).value_or("");
  const auto server = nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (!server.is_object() || !server.contains("node_id") || !server["node_id"].is_string()) {
    return {};
  }
  std::string id = server["node_id"];
  return IsUuid(id) ? id : std::string();
}

absl::Status Keep(const std::string& data_dir, const std::string& path, const std::string& id) {
  const absl::Status made = CreateDirectories(data_dir);
  return made.ok() ? ReplaceFile(path, id + "\n") : made;
}

}  // namespace

absl::StatusOr<std::string> LoadNodeId(const std::string& given, const std::string& data_dir,
                                       const std::string& node_name) {
  if (data_dir.empty()) return given.empty() ? NewUuid() : given;
  const std::string path = data_dir + "/node-id";
  std::string id = given;
  absl::StatusOr<std::string> kept = ReadFile(path, kNodeIdFileBytesMax);
  if (kept.ok()) {
    std::string text(absl::StripAsciiWhitespace(*kept));
    if (id.empty() && IsDamaged(*kept)) {
      id = IdOfLog(data_dir);
      const bool known = !id.empty();
      if (!known) id = NewUuid();
      PHAROS_LOG(kWarn, "agent", "%s was corrupt and now contains %s, %s", path, id,
                 known ? "recovered from the local Raft log" : "a new ID");
    }
    if (id.empty() && !IsUuid(text)) {
      return absl::DataLossError(
          absl::StrFormat("%s contains \"%s\"; expected this node's UUID. Restore it, or remove "
                          "the file to generate a new one",
                          path, text.substr(0, 64)));
    }
    if (id.empty() || id == text) return text;
  }
  if (absl::IsInvalidArgument(kept.status())) return kept.status();
  const bool none = absl::IsNotFound(kept.status());
  // One that this process has had already, while the disk took nothing, stays.
  if (id.empty() && none) id = Troubles().contains(kNotKept) ? IdOfMachine(node_name) : NewUuid();
  const absl::Status status = kept.ok() || none ? Keep(data_dir, path, id) : kept.status();
  if (!status.ok() && given.empty()) id = IdOfMachine(node_name);
  ReportTrouble("agent", kNotKept, status);
  return id;
}

}  // namespace pharos::agent
