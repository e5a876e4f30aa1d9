#include "rpc/calls/access.h"

#include <grpcpp/server_context.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "net/grpc/peer_address.h"

namespace pharos::rpc {
std::string TokenOf(const ::grpc::CallbackServerContext& call) {
  const auto& metadata = call.client_metadata();
  const auto find = [&metadata](const char* name) {
    const auto found = metadata.find(name);
    return found == metadata.end() ? std::string()
                                   : std::string(found->second.data(), found->second.size());
  };
  if (std::string token = find(kTokenKey); !token.empty()) return token;
  constexpr absl::string_view kBearer = "bearer ";
  const std::string header = find("authorization");
  return absl::StartsWithIgnoreCase(header, kBearer) ? header.substr(kBearer.size()) : "";
}

absl::Status CheckWrite(const http::Guard& guard, const ::grpc::CallbackServerContext& call) {
  http::Request request;
  request.method = http::Method::kPost;
  const std::string peer = call.peer();
  if (!peer.starts_with("unix")) {
    // An address that cannot be read is in no allowed network.
    const std::optional<IpAddress> address = net::PeerAddress(peer);
    request.peer = address ? address->ToString() : peer;
  }
  const auto& metadata = call.client_metadata();
  if (const auto origin = metadata.find("origin"); origin != metadata.end())
    request.headers.emplace_back("origin",
                                 std::string(origin->second.data(), origin->second.size()));
  absl::Status allowed = guard.Check(request);
  if (allowed.message() != http::kRestricted) return allowed;
  return absl::PermissionDeniedError(absl::StrCat(http::kRestricted, ": ", request.peer,
                                                  " is not in http_config.allow_write_http_from"));
}

SharedAccess ReadAccess::MakeRemote(const std::string& datacenter, const acl::State& state) const {
  // ACLs are off, or `down_policy` decides.
  if (own_->everything() || &own_->authorizer() == acl::Authorizer::Nothing().get()) return own_;
  const acl::TokenRecord* token = state.FindTokenByDigest(acl::DigestOf(own_->secret()));
  if (token == nullptr || token->definition.local()) {
    token = state.FindTokenByDigest(acl::DigestOf(acl::kAnonymousSecret));
  }
  struct Owner {
    explicit Owner(acl::Authorizer made) : authorizer(std::move(made)), access(authorizer) {}
    acl::Authorizer authorizer;
    http::Access access;
  };
  using Otherwise = acl::Authorizer::Otherwise;
  const auto owner = std::make_shared<Owner>(acl::Authorizer(
      token == nullptr ? std::vector<acl::Rule>()
                       : acl::RulesOf(state, token->definition.grants(), datacenter),
      control_->policy() == acl::Policy::kDeny ? Otherwise::kDeny : Otherwise::kAllow,
      token == nullptr ? acl::kAnonymousTokenId : token->definition.accessor_id()));
  return {owner, &owner->access};
}

const SharedAccess& ReadAccess::In(const std::string& datacenter,
                                   const registry::Snapshot& catalog) {
  if (datacenter.empty()) return own_;
  SharedAccess& access = remote_[datacenter];
  if (access == nullptr) access = MakeRemote(datacenter, catalog.acl());
  return access;
}

bool ReadAccess::IsRemoteCurrent(const registry::Snapshot& catalog) {
  if (checked_acl_index_ == catalog.acl().index()) return true;
  for (const auto& [datacenter, access] : remote_) {
    if (!MakeRemote(datacenter, catalog.acl())->authorizer().IsLike(access->authorizer()))
      return false;
  }
  checked_acl_index_ = catalog.acl().index();
  return true;
}

const registry::ServiceEntry* FindVisible(const http::Access& access,
                                          const registry::Snapshot& snapshot,
                                          const std::string& lower_service) {
  const registry::ServiceEntry* const service = snapshot.FindService(lower_service);
  if (service == nullptr || access.everything()) return service;
  const bool seen = std::any_of(service->instances.begin(), service->instances.end(),
                                [&access](const auto& instance) { return access.Sees(*instance); });
  return seen ? service : nullptr;
}

}  // namespace pharos::rpc
