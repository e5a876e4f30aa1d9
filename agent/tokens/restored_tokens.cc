#include "agent/tokens/restored_tokens.h"

#include <set>
#include <string>
#include <string_view>

#include "base/status_macros.h"
#include "cluster/raft/state/image_file.h"
#include "proto/image.pb.h"
#include "registry/copies/image_records.h"

namespace pharos::agent {

absl::StatusOr<RestoredTokens> CompareTokens(const ByteSource& image, const acl::State& current,
                                             absl::Time now) {
  const auto is_valid = [now](const acl::v1::Token& token) {
    return token.accessor_id() != acl::kAnonymousTokenId &&
           (token.expires_unix_ms() == 0 || now < absl::FromUnixMillis(token.expires_unix_ms()));
  };
  std::set<std::string> ending;  // Digests of secrets.
  current.ForEachToken([&](const acl::v1::Token& token) {
    if (is_valid(token)) ending.insert(token.secret_digest());
  });
  RestoredTokens tokens;
  const auto count = [&](const catalog::v1::ImageRecord& record, bool) {
    const acl::v1::Token& token = record.acl().token();
    if (record.acl().has_token() && token.accessor_id() != acl::kAnonymousTokenId) {
      ++tokens.saved;
      if (is_valid(token) && ending.erase(token.secret_digest()) == 0) ++tokens.returned;
    }
    return absl::OkStatus();
  };
  RETURN_IF_ERROR(cluster::ReadImageContent(image, [&](std::string_view block) {
    // The restore itself refuses a block that cannot be parsed.
    registry::ForEachImageRecord(block, count).IgnoreError();
    return absl::OkStatus();
  }));
  tokens.ended = ending.size();
  return tokens;
}

}  // namespace pharos::agent
