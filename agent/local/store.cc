#include "agent/local/store.h"

#include <openssl/sha.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "base/json_writer.h"
#include "base/log.h"
#include "base/trouble.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr size_t kStoredFileBytesMax = size_t{64} << 20;

// {"ID": ..., "Body": ...}
std::string Encode(const std::string& id, std::string_view body) {
  JsonWriter writer(JsonWriter::Style::kIndented);
  writer.BeginObject();
  writer.Field("ID", id);
  writer.Field("Body", body);
  writer.EndObject();
  return writer.Take();
}

std::optional<KeptRegistration> Decode(std::string_view text) {
  const json value = json::parse(text, nullptr, false);
  if (!value.is_object() || !value.contains("ID") || !value["ID"].is_string() ||
      !value.contains("Body") || !value["Body"].is_string()) {
    return std::nullopt;
  }
  return KeptRegistration{value["ID"].get<std::string>(), value["Body"].get<std::string>()};
}

bool IsTtlState(std::string_view text) {
  json value = json::parse(text, nullptr, false);
  return value.is_object() && value["CheckID"].is_string() && value["Status"].is_string() &&
         value["Output"].is_string() && value["ExpiresUnixMs"].is_number_integer();
}

std::string FolderOf(Kept kept) {
  switch (kept) {
    case Kept::kService:
      return "services";
    case Kept::kCheck:
      return "checks";
    case Kept::kLease:
      return "leases";
    case Kept::kMaintenance:
      break;
  }
  return "maintenance";
}

}  // namespace

// An id may hold any octets and be long, so a file is named for its hash.
std::string Store::FileName(const std::string& id) {
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest;
  SHA256(reinterpret_cast<const unsigned char*>(id.data()), id.size(), digest.data());
  const absl::string_view octets(reinterpret_cast<const char*>(digest.data()), digest.size());
  return absl::StrCat(absl::BytesToHexString(octets), ".json");
}

DataFile Store::File(Kept kept, const std::string& name) const {
  return {data_dir_,
          absl::StrCat(FolderOf(kept), "/", name),
          {.bytes_max = kStoredFileBytesMax,
           .is_valid = [](std::string_view text) { return Decode(text).has_value(); },
           .durable = kept != Kept::kLease,
           // Losing one of these would return an instance to DNS.
           .restore_if_missing = kept == Kept::kCheck || kept == Kept::kMaintenance}};
}

DataFile Store::TtlFile(const std::string& id) const {
  return {data_dir_,
          "checks/state/" + FileName(id),
          {.bytes_max = kStoredFileBytesMax,
           .is_valid = IsTtlState,
           .durable = false,
           .restore_if_missing = true}};
}

void Store::ReportLoss(Kept kept, const std::string& name, const absl::Status& status) {
  ReportTrouble("agent",
                absl::StrFormat("Cannot load the registration in %s/%s", FolderOf(kept), name),
                status);
}

absl::Status Store::Put(Kept kept, const std::string& id, std::string_view body) {
  const std::string name = FileName(id);
  absl::Status put = File(kept, name).Write(Encode(id, body));
  if (put.ok()) ReportLoss(kept, name, put);
  if (kept != Kept::kLease) {
    ReportTrouble("agent", "The last registration was rejected because it could not be stored",
                  put);
  }
  return put;
}

absl::Status Store::RemoveFile(Kept kept, const std::string& name) {
  ReportLoss(kept, name, absl::OkStatus());
  return File(kept, name).Remove();
}

std::optional<KeptRegistration> Store::Find(Kept kept, const std::string& id) const {
  return Decode(File(kept, FileName(id)).Read().value_or(""));
}

std::vector<KeptRegistration> Store::Load(Kept kept, std::set<std::string>* damaged) const {
  std::vector<KeptRegistration> found;
  for (const std::string& name : ListDataFiles(data_dir_, FolderOf(kept))) {
    if (!name.ends_with(".json")) continue;
    const absl::StatusOr<std::string> text = File(kept, name).Read();
    if (std::optional<KeptRegistration> registration = Decode(text.value_or(""))) {
      found.push_back(*std::move(registration));
    } else if (!absl::IsNotFound(text.status())) {
      ReportLoss(
          kept, name,
          absl::DataLossError(absl::StrFormat(
              "%s. Register it again, or remove the file and restart", text.status().message())));
      if (damaged != nullptr) damaged->insert(name);
    }
  }
  std::sort(found.begin(), found.end(),
            [](const KeptRegistration& a, const KeptRegistration& b) { return a.id < b.id; });
  return found;
}

void Store::PutTtl(const std::string& id, const KeptTtl& ttl) {
  if (data_dir_.empty()) return;
  JsonWriter writer;
  writer.BeginObject();
  writer.Field("CheckID", id);
  writer.Field("Status", HealthName(ttl.status));
  writer.Field("Output", ttl.output);
  writer.IntField("ExpiresUnixMs", absl::ToUnixMillis(ttl.deadline));
  writer.EndObject();
  const absl::Status put = TtlFile(id).Write(writer.Take());
  const bool failed_before = std::exchange(ttl_fails_, !put.ok());
  if (put.ok() || failed_before) return;
  PHAROS_LOG(kError, "agent", "Cannot save TTL check states, so they will be lost on restart: %s",
             std::string(put.message()));
}

void Store::RemoveTtl(const std::string& id) {
  TtlFile(id).Remove().IgnoreError();  // The state expires with its TTL.
}

std::optional<KeptTtl> Store::LoadTtl(const std::string& id) const {
  const absl::StatusOr<std::string> text = TtlFile(id).Read();
  if (!text.ok()) return std::nullopt;
  const json value = json::parse(*text, nullptr, false);
  if (!value.is_object() || value.value("CheckID", "") != id) return std::nullopt;
  return KeptTtl{
      .status =
          registry::ParseHealth(value.value("Status", "")).value_or(registry::Health::kCritical),
      .output = value.value("Output", ""),
      .deadline = absl::FromUnixMillis(value.value("ExpiresUnixMs", int64_t{0}))};
}

}  // namespace pharos::agent
