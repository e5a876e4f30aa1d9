#include "agent/tokens/acl_source.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "cluster/catalog/key_access.h"
#include "cluster/raft/servers/cluster_id.h"

namespace pharos::agent {
namespace {

constexpr char kAclsConfirmedEntry[] = "acl/confirmed";

}  // namespace

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(AclSource, datacenter, cluster_id, index, digest,
                                                confirmed_unix_ms)

std::string SerializeAclSource(const AclSource& source) {
  return nlohmann::json(source).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

AclSource ParseAclSource(std::string_view text) {
  try {
    return nlohmann::json::parse(text).get<AclSource>();
  } catch (const nlohmann::json::exception&) {
    return {};
  }
}

bool MayReplaceAcls(const AclSource& held, const acl::State& own, const AclSource& offered,
                    const catalog::v1::ImageChunk& copy) {
  // To name another primary in the configuration is a confirmation too.
  const bool is_confirmed =
      held.digest.empty() || held.datacenter != offered.datacenter ||
      (offered.confirmed_unix_ms != 0 && offered.confirmed_unix_ms != held.confirmed_unix_ms);
  const bool is_same_cluster =
      held.cluster_id.empty() ? offered.index >= held.index
                              : offered.cluster_id == held.cluster_id ||
                                    cluster::IsLaterRecovery(offered.cluster_id, held.cluster_id);
  const auto is_shared_token = [&own](const auto& record) {
    const acl::v1::Token& token = record.acl().token();
    const acl::TokenRecord* const same = own.FindToken(token.accessor_id());
    return same != nullptr && token.accessor_id() != acl::kAnonymousTokenId &&
           same->definition.created_unix_ms() == token.created_unix_ms();
  };
  return is_confirmed || is_same_cluster || std::ranges::any_of(copy.records(), is_shared_token);
}

void ConfirmAcls(cluster::CatalogAccess& catalog, absl::Time now,
                 std::function<void(const absl::Status&)> done) {
  kv::v1::Request request;
  request.mutable_set_internal()->set_key(kAclsConfirmedEntry);
  request.mutable_set_internal()->set_value(absl::StrCat(absl::ToUnixMillis(now)));
  {
    const Published<kv::Store>::ReadGuard store(catalog.keys()->published());
    const kv::Entry* const before = store->internal.Find(kAclsConfirmedEntry);
    request.mutable_set_internal()->set_index(before == nullptr ? 0 : before->modify_index());
  }
  catalog.keys()->Submit(
      std::move(request), [done = std::move(done)](const absl::StatusOr<kv::v1::Result>& result) {
        done(!result.ok() || result->errors().empty()
                 ? result.status()
                 : absl::AbortedError("the ACLs were confirmed concurrently; try again"));
      });
}

int64_t AclsConfirmedUnixMs(const cluster::CatalogAccess& catalog) {
  const Published<kv::Store>::ReadGuard store(catalog.keys()->published());
  const kv::Entry* const entry = store->internal.Find(kAclsConfirmedEntry);
  int64_t time = 0;
  return entry != nullptr && absl::SimpleAtoi(std::string(entry->value()), &time) ? time : 0;
}

}  // namespace pharos::agent
