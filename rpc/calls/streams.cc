#include "rpc/calls/streams.h"

#include <string>
#include <utility>

#include "absl/container/flat_hash_map.h"

namespace pharos::rpc {

void Streams::CheckAccess(const registry::Snapshot& catalog) {
  // Most come with one of a few tokens, and those of one have the same rights.
  absl::flat_hash_map<std::pair<const acl::Authorizer*, std::string>, absl::Status> looked_at;
  const absl::Status changed =
      absl::UnavailableError("the token's permissions have changed; retry the request");
  checked_acl_index_ = catalog.acl().index();
  for (Stream* stream : Copy()) {
    const http::Access* const access = stream->access();
    if (access == nullptr) continue;
    const auto [found, is_new] =
        looked_at.try_emplace(std::pair(&access->authorizer(), access->secret()));
    if (is_new) {
      const absl::StatusOr<bool> current = access->IsCurrent(catalog);
      if (!current.ok()) {
        found->second = current.status();
      } else if (!*current) {
        found->second = changed;
      }
    }
    if (!found->second.ok()) {
      stream->OnAccessChanged(found->second);
    } else if (!stream->IsRemoteAccessCurrent(catalog)) {
      stream->OnAccessChanged(changed);
    }
  }
}

}  // namespace pharos::rpc
