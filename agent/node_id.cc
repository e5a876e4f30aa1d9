#include "agent/node_id.h"

#include <openssl/sha.h>

#include <array>
#include <nlohmann/json.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/files/file.h"
#include "base/files/read_error.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/random.h"
#include "base/storage/data_file.h"
#include "base/storage/disk_writer.h"
#include "base/text/text.h"

namespace pharos::agent {
namespace {

constexpr size_t kNodeIdFileBytesMax = 256;
constexpr size_t kServerFileOctetsMax = 64 << 10;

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

DataFile NodeIdFile(const std::string& data_dir) {
  const auto is_valid = [](std::string_view text) {
    return IsUuid(std::string(absl::StripAsciiWhitespace(std::string(text))));
  };
  return {data_dir,
          "node-id",
          {.bytes_max = kNodeIdFileBytesMax, .is_valid = is_valid, .editable = true}};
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

void SaveNodeIdLater(const std::string& data_dir, const std::string& id) {
  const DataFile file = NodeIdFile(data_dir);
  const auto run = [file, id] {
    absl::Status saved = file.Write(id + "\n");
    if (saved.ok()) ReportFault(FaultKind::kNodeIdNotSaved, saved);
    return saved;
  };
  DiskWriter::Shared().Write({.path = file.path(), .run = run, .fault = std::nullopt});
}

}  // namespace

absl::StatusOr<std::string> ReadNodeId(const std::string& data_dir) {
  const absl::StatusOr<std::string> stored = NodeIdFile(data_dir).Read();
  if (stored.ok()) return std::string(absl::StripAsciiWhitespace(*stored));
  std::string id = IdOfLog(data_dir);
  if (id.empty()) return stored.status();
  PHAROS_LOG(kWarn, "agent", "%s; recovered the node ID from the local Raft log: id=%s",
             stored.status().message(), id);
  return id;
}

std::string LoadNodeId(const std::string& given, const std::string& data_dir,
                       const std::string& node_name) {
  if (data_dir.empty()) return given.empty() ? NewUuid() : given;
  absl::StatusOr<std::string> id = given.empty() ? ReadNodeId(data_dir) : given;
  const bool is_damaged = absl::IsDataLoss(id.status()) || absl::IsInvalidArgument(id.status());
  if (is_damaged) {
    PHAROS_LOG(kWarn, "agent", "%s; expected this node's UUID. Generating a new one",
               id.status().message());
  }
  const bool is_new = is_damaged || absl::IsNotFound(id.status());
  if (is_new) id = NewUuid();
  absl::Status saved = id.status();
  if (id.ok()) {
    const DataFile file = NodeIdFile(data_dir);
    const std::string before = is_new ? "" : file.Read().value_or("");
    if (absl::StripAsciiWhitespace(before) != *id) saved = file.Write(*id + "\n");
  }
  if (IsUnreadable(id.status())) {
    ReportFault(FaultKind::kNodeIdUnknown,
                absl::UnavailableError(absl::StrCat(
                    id.status().message(), ". Restart the agent once the disk can be read")));
    return IdOfMachine(node_name);
  }
  ReportFault(FaultKind::kNodeIdNotSaved, saved);
  std::string used = id.ok() && (saved.ok() || !is_new) ? *id : IdOfMachine(node_name);
  // A file that could not be read may hold another ID, so it is left alone.
  if (id.ok() && !saved.ok()) SaveNodeIdLater(data_dir, used);
  return used;
}

}  // namespace pharos::agent
