#include "rpc/calls/catalogs.h"

#include "absl/strings/str_format.h"
#include "rpc/requests/errors.h"

namespace pharos::rpc {

absl::Status UnknownDatacenter(const std::string& datacenter) {
  return WithReason(
      absl::NotFoundError(absl::StrFormat(
          "unknown datacenter \"%s\"; expected one that /v1/catalog/datacenters lists",
          Excerpt(datacenter))),
      "UNKNOWN_DATACENTER");
}

const registry::RemoteCatalogs::Datacenter* Catalogs::FindDatacenter(const Subject& subject) const {
  return remote_ == nullptr ? nullptr : remote_->Find(subject.datacenter);
}

absl::StatusOr<const registry::Snapshot*> Catalogs::Find(const Subject& subject) const {
  if (!subject.is_remote()) return &own_;
  const auto* const datacenter = FindDatacenter(subject);
  if (datacenter == nullptr && (remote_ == nullptr || remote_->complete)) {
    return UnknownDatacenter(subject.datacenter);
  }
  if (datacenter == nullptr || datacenter->parts == nullptr ||
      datacenter->parts->Find(subject.topic) == nullptr) {
    return absl::UnavailableError(
        absl::StrFormat("no answer from datacenter \"%s\" yet", Excerpt(subject.datacenter)));
  }
  return datacenter->snapshot.get();
}

bool Catalogs::IsUnreachable(const Subject& subject) const {
  const auto* const datacenter = subject.is_remote() ? FindDatacenter(subject) : nullptr;
  if (datacenter == nullptr) return false;
  const registry::Freshness freshness = datacenter->FreshnessOf(subject.topic);
  return freshness == registry::Freshness::kStale || freshness == registry::Freshness::kExpired;
}

}  // namespace pharos::rpc
