#include "cluster/raft/state/state_machine.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "base/check.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "cluster/raft/state/image_file.h"
#include "kv/image.h"
#include "registry/copies/image.h"

namespace pharos::cluster {
namespace {

// A smaller store of keys stays readable while its replacement is loaded.
constexpr size_t kLargeStoreBytes = size_t{4} << 20;
constexpr int kReadersWaitMs = 200;
constexpr size_t kImageHeaderBytes = 16;
constexpr char kNoImage[] = "its snapshot is not a Pharos catalog snapshot";

constexpr char kUpgrade[] =
    "the log entry at index %d was written by a newer version of Pharos and cannot be applied. "
    "Upgrade this server";

bool IsLarge(const kv::Store& store) {
  return store.keys.bytes() + store.keys.size() * sizeof(kv::Entry) + store.session_bytes >=
         kLargeStoreBytes;
}

uint32_t ImageVersionFor(const registry::Snapshot& catalog, const kv::Store& store) {
  if (catalog.entries().steering_count() > 0) return 4;
  return store.internal.size() > 0 ? 3 : store.is_in_use() ? 2 : 1;
}

bool SetsQueryToken(const catalog::v1::Command& command) {
  const catalog::v1::PreparedQuery& query = command.set_prepared_query().query();
  return !query.token().empty() || !query.token_digest().empty() ||
         std::ranges::any_of(command.batch().commands(), SetsQueryToken);
}

bool HasSecrets(const catalog::v1::Command& command) {
  return command.has_acl() || SetsQueryToken(command) ||
         std::ranges::any_of(command.batch().commands(), HasSecrets);
}

void HideSecret(acl::v1::Token& token) {
  if (!token.secret().empty()) token.set_secret_digest(acl::DigestOf(token.secret()));
  token.clear_secret();
}

void HideSecrets(catalog::v1::Command& command) {
  if (command.has_set_prepared_query()) {
    catalog::v1::PreparedQuery& query = *command.mutable_set_prepared_query()->mutable_query();
    query.clear_token_digest();  // As the servers do when they apply it.
    return registry::HideQueryToken(query);
  }
  if (command.has_acl()) {
    acl::v1::Change& change = *command.mutable_acl();
    if (change.has_set_auth_method() || change.has_delete_auth_method() ||
        change.has_set_binding_rule() || change.has_delete_binding_rule()) {
      // Deleting no token changes nothing, and keeps the command's time and the ACL index.
      change.mutable_delete_token();
    }
    if (change.has_set_token()) {
      change.mutable_set_token()->clear_login();
      HideSecret(*change.mutable_set_token()->mutable_token());
    }
    if (change.has_bootstrap()) HideSecret(*change.mutable_bootstrap()->mutable_token());
    return;
  }
  if (!command.has_batch()) return;
  for (catalog::v1::Command& single : *command.mutable_batch()->mutable_commands()) {
    HideSecrets(single);
  }
}

void AddNames(const std::vector<std::string>& names, std::vector<std::string>& all) {
  all.insert(all.end(), names.begin(), names.end());
  std::ranges::sort(all);
  all.erase(std::unique(all.begin(), all.end()), all.end());
}

void AddNames(const registry::Changes& changes, registry::Changes& all) {
  AddNames(changes.node_names, all.node_names);
  AddNames(changes.service_names, all.service_names);
  AddNames(changes.connect_names, all.connect_names);
}

}  // namespace

uint64_t FingerprintOf(uint64_t index, const log::v1::Entry& entry) {
  const int64_t time = entry.commands().empty() ? 0 : entry.commands(0).time_unix_ms();
  uint64_t mixed = 0;
  for (const uint64_t part :
       {index, entry.proposer(), entry.batch(), static_cast<uint64_t>(time)}) {
    mixed = (mixed ^ part) * 0x9e3779b97f4a7c15;
    mixed ^= mixed >> 32;
  }
  return mixed;
}

bool HasQueryToken(const log::v1::Entry& entry) {
  return std::ranges::any_of(entry.commands(), SetsQueryToken);
}

std::optional<std::string> WithoutSecrets(const log::v1::Entry& entry) {
  const bool has = entry.has_restore() ||
                   std::any_of(entry.commands().begin(), entry.commands().end(), HasSecrets);
  if (!has) return std::nullopt;
  log::v1::Entry hidden = entry;
  hidden.clear_restore();
  for (catalog::v1::Command& command : *hidden.mutable_commands()) HideSecrets(command);
  return EncodeEntry(hidden);
}

log::v1::Entry WithCatalogChanges(const log::v1::Entry& entry, const KeyEffects& effects) {
  log::v1::Entry changed = entry;
  changed.clear_requests();
  changed.mutable_commands()->Add(effects.catalog_changes.begin(), effects.catalog_changes.end());
  return changed;
}

IncomingImage::IncomingImage(const registry::Snapshot& former, uint64_t index_max,
                             ByteSink take_keys)
    : take_keys_(std::move(take_keys)),
      file_([this](std::string_view block) { return AddBlock(block); }),
      catalog_(index_max, former) {}

absl::Status IncomingImage::AddBlock(std::string_view block) {
  if (block.starts_with(kKeysBlock)) return take_keys_(block.substr(kKeysBlock.size()));
  if (info_) return catalog_.Add(block);
  return info_.emplace().ParseFromArray(block.data(), static_cast<int>(block.size()))
             ? absl::OkStatus()
             : absl::DataLossError("the header of the catalog snapshot cannot be read");
}

absl::StatusOr<IncomingImage::Parts> IncomingImage::Finish() {
  RETURN_IF_ERROR(file_.Finish());
  Parts parts;
  ASSIGN_OR_RETURN(parts.catalog, catalog_.Finish());
  parts.info = std::move(info_).value_or(log::v1::ImageInfo());
  parts.header = catalog_.header();
  return parts;
}

StateMachine::StateMachine(std::string datacenter, registry::Secrets secrets)
    : datacenter_(std::move(datacenter)),
      secrets_(secrets),
      catalog_(std::make_unique<registry::Catalog>(datacenter_)),
      published_(catalog_->MakeSnapshot()) {
  if (secrets_ == registry::Secrets::kDigests) catalog_->KeepQueryDigests();
}

void StateMachine::CountEntry(uint64_t index, const log::v1::Entry& entry) {
  unpublished_ = true;
  if (index <= last_index_) return;
  last_index_ = index;
  previous_fingerprint_ = std::exchange(fingerprint_, FingerprintOf(index, entry));
}

absl::StatusOr<std::vector<absl::Status>> StateMachine::Apply(uint64_t index,
                                                              const log::v1::Entry& entry,
                                                              KeyEffects& effects) {
  if (!std::ranges::all_of(entry.commands(), IsKnown) ||
      !std::ranges::all_of(entry.requests(), kv::IsKnown)) {
    return absl::FailedPreconditionError(absl::StrFormat(kUpgrade, index));
  }
  DiscardLocalChanges();
  applied_index_ = index;
  const kv::Writer::Context context{index, *catalog_, effects.catalog_changes};
  if (!entry.requests().empty()) {
    for (const kv::v1::Request& request : entry.requests()) {
      kv::Records* const records =
          effects.records.empty() ? nullptr : &effects.records[effects.results.size()];
      effects.results.push_back(keys_.Apply(request, context, records));
    }
    keys_.FinishEntry(context);
    if (!effects.catalog_changes.empty()) {
      key_effect_index_ = index;
      CountEntry(index, WithCatalogChanges(entry, effects));
    }
    return std::vector<absl::Status>(effects.results.size());
  }
  CountEntry(index, entry);
  if (!entry.cluster_id().empty() && cluster_id_.empty()) cluster_id_ = entry.cluster_id();
  std::vector<absl::Status> outcomes;
  outcomes.reserve(static_cast<size_t>(entry.commands_size()));
  for (const catalog::v1::Command& command : entry.commands()) {
    outcomes.push_back(ApplyCommand(index, command, effects));
    keys_.OnCatalogChanged(command, context);
  }
  keys_.FinishEntry(context);
  if (!effects.catalog_changes.empty()) key_effect_index_ = index;
  if (entry.has_restore()) {
    outcomes.push_back(TakePart(index, entry.restore()));
    if (absl::IsUnavailable(outcomes.back())) return outcomes.back();
  }
  if (entry.has_set_autopilot()) outcomes.push_back(SetAutopilot(index, entry.set_autopilot()));
  return outcomes;
}

// Client agents know no auth methods, so they are told which tokens to delete because of one.
absl::Status StateMachine::ApplyCommand(uint64_t index, const catalog::v1::Command& command,
                                        KeyEffects& effects) {
  if (!command.has_acl()) return catalog_->Apply(index, command);
  const acl::v1::Change& change = command.acl();
  std::vector<std::string> gone =
      catalog_->head().acl().TokensOfLogins(change.delete_auth_method().id());
  absl::Status applied = catalog_->Apply(index, command);
  if (change.set_token().login() && absl::IsPermissionDenied(applied)) {
    gone.push_back(change.set_token().token().accessor_id());
  }
  for (std::string& id : gone) {
    effects.catalog_changes.emplace_back().mutable_acl()->mutable_delete_token()->set_id(
        std::move(id));
  }
  return applied;
}

absl::Status StateMachine::SetAutopilot(uint64_t index, const log::v1::SetAutopilot& change) {
  if (change.check() && change.check_index() != autopilot_.modify_index()) {
    return absl::AbortedError("the autopilot configuration was changed concurrently");
  }
  const uint64_t created = autopilot_.create_index() == 0 ? index : autopilot_.create_index();
  autopilot_ = change.autopilot();
  autopilot_.set_create_index(created);
  autopilot_.set_modify_index(index);
  return absl::OkStatus();
}

absl::Status StateMachine::TakePart(uint64_t index, const log::v1::RestorePart& part) {
  RETURN_IF_ERROR(restore_.Add(part, temporary_directory_));
  if (!part.last()) return absl::OkStatus();
  const RestoreParts parts = std::exchange(restore_, {});
  absl::StatusOr<ReadImage> loaded = Load(parts.source(), registry::Snapshot(), index, nullptr);
  if (!loaded.ok()) {
    // The error is the entry's outcome only if the other servers get it too.
    RETURN_IF_ERROR(parts.Verify());
    return loaded.status();
  }
  ReadImage& read = *loaded;
  // The log goes on, and indexes with it: clients that wait must see them grow.
  read.catalog->MoveTo(index);
  last_restore_id_ = part.id();
  keys_.Restore(std::move(read.keys), index);
  Replace(std::move(read.catalog));
  return absl::OkStatus();
}

const registry::Changes& StateMachine::Publish() {
  registry::Catalog& shown = local_ == nullptr ? *catalog_ : local_->catalog;
  published_.Publish(shown.MakeSnapshot());
  unpublished_ = false;
  if (local_ == nullptr && local_names_.node_names.empty()) return shown.changes();
  local_changes_ = shown.changes();
  if (local_ != nullptr) {
    AddNames(local_changes_, local_names_);
  } else {
    AddNames(std::exchange(local_names_, {}), local_changes_);  // These have changed back.
  }
  // Local changes have no index of their own, from which the catalog would derive this.
  if (!local_changes_.node_names.empty()) local_changes_.services = local_changes_.checks = true;
  return local_changes_;
}

kv::Changes StateMachine::PublishKeys() {
  published_keys_.Publish(std::make_unique<const kv::Store>(keys_.store()));
  return keys_.TakeChanges();
}

void StateMachine::FreeKeyGarbage() {
  published_keys_.Reclaim();
  keys_.FreeGarbage();
}

absl::Status StateMachine::ApplyLocally(const catalog::v1::Command& command) {
  if (local_ == nullptr) {
    CHECK(!unpublished_);
    const Published<registry::Snapshot>::ReadGuard guard(published_);
    local_ = std::make_unique<LocalCopy>(
        LocalCopy{*catalog_, std::make_shared<Published<registry::Snapshot>::Pin>(guard)});
  }
  unpublished_ = true;
  // Later indexes are the leader's to assign.
  return local_->catalog.Apply((*local_->committed)->index(), command);
}

void StateMachine::DiscardLocalChanges() {
  if (local_ == nullptr) return;
  local_.reset();
  unpublished_ = true;
}

ByteSource StateMachine::TakeImage(uint64_t term, int64_t time_unix_ms, registry::Secrets secrets) {
  CHECK(!unpublished_);
  log::v1::ImageInfo info;
  info.set_cluster_id(cluster_id_);
  info.set_index(last_index_);
  info.set_fingerprint(fingerprint_);
  info.set_term(term);
  const bool steers = lacks_steering_ || head().entries().steering_count() > 0;
  info.set_log_version(steers ? kSteeringLogVersion : kLogVersionMin);
  info.set_time_unix_ms(time_unix_ms);
  *info.mutable_autopilot() = autopilot_;
  // What is being restored has secrets, too; who may not have them takes an image of it once it is
  // done.
  std::shared_ptr<const Published<kv::Store>::Pin> keys;
  if (secrets == registry::Secrets::kPlain) {
    const absl::Status copied = time_unix_ms == 0 ? restore_.CopyTo(info) : absl::OkStatus();
    if (!copied.ok()) return [error = copied](const ByteSink&) { return error; };
    CHECK(!keys_.has_changes());
    keys = std::make_shared<const Published<kv::Store>::Pin>(
        Published<kv::Store>::ReadGuard(published_keys_));
    if (applied_index_ > last_index_) info.set_applied_index(applied_index_);
    info.set_key_effect_index(key_effect_index_);
    info.set_last_restore_id(last_restore_id_);
  }
  const Published<registry::Snapshot>::ReadGuard guard(published_);
  auto pin = local_ != nullptr ? local_->committed
                               : std::make_shared<const Published<registry::Snapshot>::Pin>(guard);
  return [info = std::move(info), pin = std::move(pin), keys = std::move(keys),
          secrets](const ByteSink& sink) {
    ImageStreamWriter writer(sink, keys == nullptr ? 1 : ImageVersionFor(**pin, **keys));
    writer.Add(info.SerializeAsString());
    const auto add = [&writer](const std::string& chunk) { writer.Add(chunk); };
    registry::WriteImage(**pin, add, secrets);
    if (keys != nullptr) kv::WriteImage(**keys, kKeysBlock, add);
    return writer.Finish();
  };
}

absl::StatusOr<StateMachine::ReadImage> StateMachine::Read(const ByteSource& image,
                                                           const registry::Snapshot& former,
                                                           uint64_t index_max,
                                                           const ByteSink& take_keys) {
  IncomingImage incoming(former, index_max, take_keys);
  RETURN_IF_ERROR(image([&incoming](std::string_view piece) { return incoming.Add(piece); }));
  return incoming.Finish();
}

absl::StatusOr<StateMachine::ReadImage> StateMachine::Load(
    const ByteSource& image, const registry::Snapshot& former, uint64_t index_max,
    const std::function<absl::Status(const ReadImage&)>& accept) {
  const bool reloads = IsLarge(keys());
  kv::ImageChecker checker;
  kv::ImageReader reader;
  const auto take_keys = [&](std::string_view chunk) {
    return reloads ? checker.Add(chunk).status() : reader.Add(chunk);
  };
  ASSIGN_OR_RETURN(ReadImage read, Read(image, former, index_max, take_keys));
  RETURN_IF_ERROR(checker.Finish().status());
  ASSIGN_OR_RETURN(read.keys, reader.Finish());
  if (accept) RETURN_IF_ERROR(accept(read));
  checksum_.reset();  // It would keep the former state in memory.
  if (!reloads) return read;
  absl::StatusOr<kv::Store> reloaded = ReloadKeys(image);
  if (!reloaded.ok()) {
    return absl::UnavailableError(absl::StrFormat("cannot read the verified snapshot again: %s",
                                                  std::string(reloaded.status().message())));
  }
  read.keys = *std::move(reloaded);
  return read;
}

// Frees the current keys first, so that memory never holds both stores.
absl::StatusOr<kv::Store> StateMachine::ReloadKeys(const ByteSource& image) {
  kv::Store empty;
  empty.keys_index = keys().keys_index;
  empty.sessions_index = keys().sessions_index;
  empty.index_offset = keys().index_offset;
  empty.internal = keys().internal;  // A backup may have none.
  keys_.Replace(empty);
  while (keys_.FreeGarbage()) {
  }
  empty.is_loading = true;
  published_keys_.Publish(std::make_unique<const kv::Store>(std::move(empty)));
  for (int ms = 0; ms < kReadersWaitMs && published_keys_.retired_count() > 0; ++ms) {
    absl::SleepFor(absl::Milliseconds(1));
    published_keys_.Reclaim();
  }
  kv::ImageReader reader;
  RETURN_IF_ERROR(ReadImageFile(image, [&](std::string_view block) {
    published_keys_.Reclaim();  // A slow reader, such as a backup, may have ended by now.
    return block.starts_with(kKeysBlock) ? reader.Add(block.substr(kKeysBlock.size()))
                                         : absl::OkStatus();
  }));
  return reader.Finish();
}

absl::Status StateMachine::Restore(const Blob& image) {
  ASSIGN_OR_RETURN(const std::string header, image.Read(0, kImageHeaderBytes));
  if (!IsImageFile(AsOctets(header))) return absl::DataLossError(kNoImage);
  return Install(image.source());
}

absl::Status StateMachine::Restore(Octets image) {
  if (!IsImageFile(image)) return absl::DataLossError(kNoImage);
  return Install(SourceOf(AsText(image)));
}

registry::Snapshot StateMachine::CopyPublished() const {
  return *Published<registry::Snapshot>::ReadGuard(published_);
}

absl::Status StateMachine::Install(const ByteSource& image) {
  RestoreParts parts;
  const auto take_parts = [&](const ReadImage& given) -> absl::Status {
    for (const log::v1::RestorePart& part : given.info.restore()) {
      RETURN_IF_ERROR(parts.Add(part, temporary_directory_));
    }
    return absl::OkStatus();
  };
  ASSIGN_OR_RETURN(ReadImage read, Load(image, CopyPublished(), UINT64_MAX, take_parts));
  restore_ = std::move(parts);
  Adopt(std::move(read));
  return absl::OkStatus();
}

std::unique_ptr<IncomingImage> StateMachine::BeginImage() const {
  return std::make_unique<IncomingImage>(CopyPublished(), UINT64_MAX,
                                         [](std::string_view) { return absl::OkStatus(); });
}

void StateMachine::Adopt(IncomingImage::Parts read) {
  cluster_id_ = read.info.cluster_id();
  last_restore_id_ = read.info.last_restore_id();
  last_index_ = std::max<uint64_t>(read.info.index(), 1);
  fingerprint_ = read.info.fingerprint();
  previous_fingerprint_ = 0;
  applied_index_ = read.info.applied_index();
  key_effect_index_ = read.info.key_effect_index();
  if (read.keys.is_in_use() || keys().is_in_use()) keys_.Replace(std::move(read.keys));
  autopilot_ = read.info.autopilot();
  lacks_steering_ = read.info.log_version() == kSteeringLogVersion && read.header.entries() == 0;
  Replace(std::move(read.catalog));
}

absl::StatusOr<StateMachine::Contents> StateMachine::Check(const ByteSource& image,
                                                           kv::ImageChecker::KeyVisitor visit_key) {
  kv::ImageChecker checker(std::move(visit_key));
  const auto take_keys = [&checker](std::string_view chunk) { return checker.Add(chunk).status(); };
  ASSIGN_OR_RETURN(ReadImage read, Read(image, registry::Snapshot(), UINT64_MAX, take_keys));
  ASSIGN_OR_RETURN(kv::ImageSummary keys, checker.Finish());
  return Contents{
      .info = std::move(read.info), .header = std::move(read.header), .keys = std::move(keys)};
}

void StateMachine::SetClusterId(std::string cluster_id) {
  cluster_id_ = std::move(cluster_id);
  restore_ = {};  // The new cluster's log will never deliver the remaining parts.
}

void StateMachine::Replace(std::unique_ptr<registry::Catalog> catalog) {
  DiscardLocalChanges();
  {
    const Published<registry::Snapshot>::ReadGuard before(published_);
    catalog->Supersede(*before);
  }
  catalog_ = std::move(catalog);
  if (secrets_ == registry::Secrets::kDigests) catalog_->KeepQueryDigests();
  unpublished_ = true;
}

}  // namespace pharos::cluster
