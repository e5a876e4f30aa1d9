#include "agent/local/state/store.h"

#include <openssl/sha.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/string_view.h"
#include "base/files/file.h"
#include "base/files/mount_watch.h"
#include "base/files/read_error.h"
#include "base/json/json_writer.h"
#include "base/log/fault.h"
#include "base/storage/disk_writer.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr size_t kStoredFileBytesMax = size_t{64} << 20;

// {"ID": ..., "Body": ...}
std::string Encode(const std::string& id, std::string_view body, std::string_view subject) {
  JsonWriter writer(JsonWriter::Style::kIndented);
  writer.BeginObject();
  writer.Field("ID", id);
  writer.Field("Body", body);
  if (!subject.empty()) writer.Field("Subject", subject);
  writer.EndObject();
  return writer.Take();
}

std::optional<KeptRegistration> Decode(std::string_view text) {
  const json value = json::parse(text, nullptr, false);
  if (!value.is_object() || !value.contains("ID") || !value["ID"].is_string() ||
      !value.contains("Body") || !value["Body"].is_string()) {
    return std::nullopt;
  }
  const bool has_subject = value.contains("Subject") && value["Subject"].is_string();
  return KeptRegistration{value["ID"].get<std::string>(), value["Body"].get<std::string>(),
                          has_subject ? value["Subject"].get<std::string>() : ""};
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
    case Kept::kTtl:
      return "checks/state";
    case Kept::kAnswered:
      return "checks/answered";
    case Kept::kMaintenanceEnd:
      return "maintenance/ended";
    case Kept::kMaintenance:
      break;
  }
  return "maintenance";
}

bool IsRegistration(std::string_view text) { return Decode(text).has_value(); }

}  // namespace

void PendingWrites::Add() {
  const MutexLock lock(mutex_);
  ++unfinished_;
}

void PendingWrites::Finish(const absl::Status& status) {
  MutexLock lock(mutex_);
  status_.Update(status);
  const std::function<void()> then = --unfinished_ == 0 ? std::exchange(then_, nullptr) : nullptr;
  lock.Unlock();
  if (then) then();
}

std::optional<absl::Status> PendingWrites::Result(std::function<void()> then) {
  const MutexLock lock(mutex_);
  if (unfinished_ == 0) return status_;
  then_ = std::move(then);
  return std::nullopt;
}

Store::Store(std::string data_dir, bool is_owner) : data_dir_(std::move(data_dir)) {
  for (const Kept kept : {Kept::kService, Kept::kCheck, Kept::kMaintenance, Kept::kMaintenanceEnd,
                          Kept::kLease, Kept::kTtl, Kept::kAnswered}) {
    files_.try_emplace(kept);
    if (!data_dir_.empty()) unread_.emplace(kept, "");
  }
  AddRead(UnreadReader(is_owner)());
}

// An id may hold any octets and be long, so a file is named for its hash.
std::string Store::FileName(const std::string& id) {
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest;
  SHA256(reinterpret_cast<const unsigned char*>(id.data()), id.size(), digest.data());
  const absl::string_view octets(reinterpret_cast<const char*>(digest.data()), digest.size());
  return absl::StrCat(absl::BytesToHexString(octets), ".json");
}

DataFile Store::FileIn(const std::string& data_dir, Kept kept, const std::string& name) {
  return {data_dir,
          absl::StrCat(FolderOf(kept), "/", name),
          {.bytes_max = kStoredFileBytesMax,
           .is_valid = kept == Kept::kTtl ? IsTtlState : IsRegistration,
           .durable = kept != Kept::kLease && kept != Kept::kTtl,
           // Losing one of these would return an instance to DNS.
           .restore_if_missing = kept != Kept::kService && kept != Kept::kLease}};
}

void Store::ReportLoss(Kept kept, const std::string& name, const absl::Status& status) {
  ReportFault({FaultKind::kRegistrationDamaged, absl::StrFormat("%s/%s", FolderOf(kept), name)},
              status);
}

std::function<Store::Texts()> Store::UnreadReader(bool is_owner) const {
  return [data_dir = data_dir_, unread = unread_, is_owner] {
    const auto read = [is_owner](const DataFile& file) {
      return is_owner ? file.Read() : file.Peek();
    };
    Texts texts;
    for (const auto& [kept, name] : unread) {
      if (!name.empty()) {
        texts[{kept, name}] = read(FileIn(data_dir, kept, name));
        continue;
      }
      const absl::Status listed = ListDirectory(data_dir + "/" + FolderOf(kept)).status();
      texts[{kept, ""}] = IsUnreadable(listed) ? listed : absl::NotFoundError("it is a folder");
      if (IsUnreadable(listed)) continue;
      for (const std::string& each : ListDataFiles(data_dir, FolderOf(kept))) {
        if (each.ends_with(".json")) texts[{kept, each}] = read(FileIn(data_dir, kept, each));
      }
    }
    // While the disk is unmounted for a repair, all its files seem to be gone.
    return CheckStillMounted(data_dir).ok() ? texts : Texts();
  };
}

bool Store::AddRead(const Texts& texts) {
  bool has_more = false;
  absl::Status error;
  for (const auto& [key, text] : texts) {
    const auto& [kept, name] = key;
    unread_.erase(key);
    if (superseded_.contains(key) || absl::IsNotFound(text.status())) continue;
    if (IsUnreadable(text.status())) {
      unread_.insert(key);
      error.Update(text.status());
      continue;
    }
    has_more = true;
    Content& content = *(files_[kept][name] = std::make_shared<Content>());
    content.text = text.value_or("");
    content.is_stored = true;
    if (kept == Kept::kTtl || kept == Kept::kMaintenanceEnd || kept == Kept::kAnswered ||
        IsRegistration(content.text))
      continue;
    ReportLoss(
        kept, name,
        absl::DataLossError(absl::StrFormat("%s. Register it again, or remove the file and restart",
                                            text.status().message())));
  }
  if (!error.ok()) {
    ReportFault(
        FaultKind::kRegistrationsUnread,
        absl::UnavailableError(absl::StrCat(
            error.message(),
            ". Until it can be read, they stay in the catalog, but their checks do not run")));
  } else if (unread_.empty()) {
    superseded_.clear();
    ReportFault(FaultKind::kRegistrationsUnread, absl::OkStatus());
  }
  return has_more;
}

bool Store::Supersede(const Name& name) {
  if (!unread_.contains(name) && !unread_.contains({name.first, ""})) return false;
  superseded_.insert(name);
  return true;
}

void Store::Submit(const DataFile& file, size_t bytes, std::function<absl::Status()> run) {
  if (is_in_memory_) return;
  writes_->Add();
  DiskWriter::Shared().Write(
      {.path = file.path(),
       .run = std::move(run),
       .bytes = bytes,
       .done = [writes = writes_](const absl::Status& status) { writes->Finish(status); }});
}

std::shared_ptr<PendingWrites> Store::TakeWrites() {
  return std::exchange(writes_, std::make_shared<PendingWrites>());
}

void Store::Put(Kept kept, const std::string& id, std::string_view body, std::string_view subject) {
  ReportLoss(kept, FileName(id), absl::OkStatus());
  PutText(kept, id, Encode(id, body, subject));
}

void Store::PutText(Kept kept, const std::string& id, std::string text) {
  if (data_dir_.empty() && !is_in_memory_) return;
  const std::string name = FileName(id);
  Supersede({kept, name});
  std::shared_ptr<Content>& content = files_[kept][name];
  if (content != nullptr && content->is_stored && content->text == text) return;
  content = std::make_shared<Content>();
  content->text = std::move(text);
  const DataFile file = File(kept, name);
  Submit(file, content->text.size(), [file, content] {
    absl::Status written = file.Write(content->text);
    content->is_stored = written.ok();
    return written;
  });
}

void Store::RemoveByName(Kept kept, const std::string& name, const std::string& successor) {
  const DataFile file = File(kept, name);
  const bool may_exist = Supersede({kept, name});
  if (files_[kept].erase(name) == 0 && !may_exist && !DiskWriter::Shared().IsWaiting(file.path()))
    return;
  ReportLoss(kept, name, absl::OkStatus());
  Submit(file, 0, [file, successor] {
    if (!DiskWriter::Shared().IsWaiting(successor)) return file.Remove();
    return absl::UnavailableError(
        absl::StrFormat("cannot remove %s before %s is written", file.path(), successor));
  });
}

std::string_view Store::TextOf(Kept kept, const std::string& id) const {
  const auto& files = files_.at(kept);
  const auto found = files.find(FileName(id));
  return found == files.end() ? std::string_view() : found->second->text;
}

std::optional<KeptRegistration> Store::Find(Kept kept, const std::string& id) const {
  return Decode(TextOf(kept, id));
}

std::vector<KeptRegistration> Store::Load(Kept kept, std::set<std::string>* damaged) const {
  std::vector<KeptRegistration> found;
  for (const auto& [name, content] : files_.at(kept)) {
    if (std::optional<KeptRegistration> registration = Decode(content->text)) {
      found.push_back(*std::move(registration));
    } else if (damaged != nullptr) {
      damaged->insert(name);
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
  // With the padding, most updates keep the file's size, and are written in place.
  constexpr size_t kSizeStepBytes = 512;
  std::string text = writer.Take();
  text.append(kSizeStepBytes - text.size() % kSizeStepBytes, ' ');
  PutText(Kept::kTtl, id, std::move(text));
}

std::optional<KeptTtl> Store::LoadTtl(const std::string& id) const {
  const json value = json::parse(TextOf(Kept::kTtl, id), nullptr, false);
  if (!value.is_object() || value.value("CheckID", "") != id) return std::nullopt;
  return KeptTtl{
      .status =
          registry::ParseHealth(value.value("Status", "")).value_or(registry::Health::kCritical),
      .output = value.value("Output", ""),
      .deadline = absl::FromUnixMillis(value.value("ExpiresUnixMs", int64_t{0}))};
}

}  // namespace pharos::agent
