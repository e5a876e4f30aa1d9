#include "cluster/follow/catalog_follower.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/memory/usable_memory.h"
#include "base/status_macros.h"
#include "base/version.h"
#include "cluster/raft/servers/cluster_id.h"

namespace pharos::cluster {
namespace {

bool HasRights(const acl::State& state, const std::string& secret) {
  const acl::TokenRecord* const token = secret.empty()
                                            ? state.FindToken(acl::kAnonymousTokenId)
                                            : state.FindTokenByDigest(acl::DigestOf(secret));
  return token != nullptr && token->definition.grants().ByteSizeLong() > 0;
}

}  // namespace

CatalogFollower::CatalogFollower(std::string datacenter, std::string node, OwnTokens own_tokens,
                                 MayReplace may_replace)
    : datacenter_(std::move(datacenter)),
      node_(std::move(node)),
      own_tokens_(std::move(own_tokens)),
      may_replace_(std::move(may_replace)),
      state_owner_(std::make_shared<StateMachine>(datacenter_, registry::Secrets::kDigests)),
      unsaved_bytes_max_(std::min<uint64_t>(kUnsavedBytesMax, UsableMemoryBytes() / 64)) {}

peer::v1::FollowRequest CatalogFollower::Begin() {
  image_.reset();
  matches_server_ = false;
  peer::v1::FollowRequest request;
  request.set_datacenter(datacenter_);
  request.set_node(node_);
  request.set_version(std::string(kVersion));
  request.set_is_ahead(is_ahead_);
  begun_at_ = diverged_ ? 0 : index();
  request.set_cluster_id(state_.cluster_id());
  if (begun_at_ == 0) return request;
  request.set_at_least(state_.last_index());
  if (!broken_ && !state_.lacks_steering()) request.set_index(state_.last_index());
  return request;
}

absl::Status CatalogFollower::Take(const peer::v1::FollowResponse& response) {
  if (response.has_pulse()) pulse_ = response.pulse();
  absl::Status taken = TakeParts(response);
  for (const peer::v1::Change& change : response.changes()) {
    if (taken.ok()) taken = TakeChange(change);
  }
  if (taken.ok() && has_catalog_ && begun_at_ == index() && response.pulse().index() == begun_at_ &&
      !is_server_foreign()) {
    taken = CheckFingerprint(response.pulse().fingerprint());
  }
  broken_ = !taken.ok();
  if (broken_) image_.reset();
  return taken;
}

absl::Status CatalogFollower::Diverge() {
  diverged_ = is_ahead_ = true;
  begun_at_ = 0;
  return absl::DataLossError(
      absl::StrFormat("the servers lack entry %d of this agent's replica: they were restored from "
                      "older disks, recovered or reinstalled",
                      index()));
}

absl::Status CatalogFollower::CheckCluster(const std::string& cluster_id, const acl::State& acl) {
  awaits_restore_ = false;
  if (!has_catalog_ || cluster_id == state_.cluster_id()) return absl::OkStatus();
  if (may_replace_) RETURN_IF_ERROR(may_replace_(cluster_id));
  if (own_tokens_ == nullptr || IsLaterRecovery(cluster_id, state_.cluster_id()))
    return absl::OkStatus();
  awaits_restore_ = std::ranges::any_of(own_tokens_(), [&](const std::string& secret) {
    return HasRights(state_.acl(), secret) && !HasRights(acl, secret);
  });
  if (!awaits_restore_) return absl::OkStatus();
  diverged_ = true;
  return absl::FailedPreconditionError(
      "it belongs to a new cluster that lacks this agent's ACL tokens; restore a snapshot "
      "(docs/guides/recovery.md) or give this agent new tokens");
}

absl::Status CatalogFollower::CheckFingerprint(uint64_t theirs) {
  const uint64_t ours = state_.fingerprint();
  if (ours != 0 && theirs != 0 && ours != theirs) return Diverge();
  matches_server_ = true;
  return absl::OkStatus();
}

absl::Status CatalogFollower::TakeParts(const peer::v1::FollowResponse& response) {
  for (const peer::v1::ImagePart& part : response.image()) {
    if (part.first() || image_ == nullptr) image_ = state_.BeginImage();
    counters_.octets += part.data().size();
    RETURN_IF_ERROR(image_->Add(part.data()));
    if (!part.last()) continue;
    ASSIGN_OR_RETURN(IncomingImage::Parts image, std::exchange(image_, nullptr)->Finish());
    RETURN_IF_ERROR(CheckCluster(image.info.cluster_id(), image.catalog->head().acl()));
    state_.Adopt(std::move(image));
    ++counters_.images;
    unsaved_.reset();
    has_catalog_ = matches_server_ = true;
    broken_ = diverged_ = is_ahead_ = false;
    begun_at_ = 0;
  }
  return absl::OkStatus();
}

absl::Status CatalogFollower::TakeChange(const peer::v1::Change& change) {
  if (!has_catalog_ || broken_) {
    return absl::DataLossError("the server sent changes before sending the catalog");
  }
  if (change.index() <= state_.last_index()) return absl::OkStatus();
  RETURN_IF_ERROR(CheckFingerprint(change.previous_fingerprint()));
  counters_.octets += change.entry().size();
  // Without fingerprints, LoadChanges could not tell which image a change belongs to.
  if (change.previous_fingerprint() == 0 || state_.fingerprint() == 0) unsaved_.reset();
  RETURN_IF_ERROR(Apply(change));
  AddUnsaved(change);
  ++counters_.changes;
  return absl::OkStatus();
}

absl::Status CatalogFollower::Apply(const peer::v1::Change& change) {
  ASSIGN_OR_RETURN(const log::v1::Entry entry, DecodeEntry(AsOctets(change.entry())));
  // An image is stored instead: a token must not reach the disk.
  if (HasQueryToken(entry)) unsaved_.reset();
  // What a command comes to is who proposed it told, and nothing to us.
  return state_.Apply(change.index(), entry).status();
}

void CatalogFollower::AddUnsaved(const peer::v1::Change& change) {
  if (!unsaved_) return;
  if (unsaved_->size() + change.entry().size() > unsaved_bytes_max_) return unsaved_.reset();
  peer::v1::FollowResponse response;
  *response.add_changes() = change;
  *unsaved_ += response.SerializeAsString();
}

absl::Status CatalogFollower::Load(const ByteSource& image) {
  const std::unique_ptr<IncomingImage> incoming = state_.BeginImage();
  RETURN_IF_ERROR(image([&incoming](std::string_view piece) { return incoming->Add(piece); }));
  ASSIGN_OR_RETURN(IncomingImage::Parts read, incoming->Finish());
  if (!absl::EqualsIgnoreCase(read.header.datacenter(), datacenter_)) {
    return absl::FailedPreconditionError(
        absl::StrFormat("it contains the catalog of datacenter \"%s\"; expected \"%s\"",
                        read.header.datacenter(), datacenter_));
  }
  state_.Adopt(std::move(read));
  has_catalog_ = true;
  unsaved_.emplace();
  return absl::OkStatus();
}

void CatalogFollower::Unload() {
  CHECK(Load(StateMachine(datacenter_).TakeImage(0, 0)).ok());
  has_catalog_ = false;
  unsaved_.reset();
}

bool CatalogFollower::HasQuerySecrets() const {
  bool found = false;
  const Published<registry::Snapshot>::ReadGuard snapshot(state_.published());
  snapshot->ForEachQuery([&found](const registry::PreparedQuery& query) {
    found = found || !query.definition.token().empty();
  });
  return found;
}

absl::Status CatalogFollower::LoadChanges(std::string_view changes) {
  peer::v1::FollowResponse response;
  if (!response.ParseFromArray(changes.data(), static_cast<int>(changes.size()))) {
    return absl::DataLossError("the stored changes cannot be read");
  }
  for (const peer::v1::Change& change : response.changes()) {
    if (change.index() <= index() || change.previous_fingerprint() != state_.fingerprint()) {
      return absl::DataLossError("a stored change does not follow the stored catalog");
    }
    RETURN_IF_ERROR(Apply(change));
  }
  return absl::OkStatus();
}

absl::Status CatalogFollower::ApplyLocally(const catalog::v1::Command& command) {
  if (!has_catalog_) return absl::FailedPreconditionError("there is no catalog yet");
  return state_.ApplyLocally(command);
}

}  // namespace pharos::cluster
