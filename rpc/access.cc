#include "rpc/access.h"

#include <grpcpp/server_context.h>

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "base/clock.h"
#include "base/status_macros.h"

namespace pharos::rpc {
namespace {

std::string TokenOf(const ::grpc::CallbackServerContext& call) {
  const auto& metadata = call.client_metadata();
  const auto find = [&metadata](const char* name) {
    const auto found = metadata.find(name);
    return found == metadata.end() ? std::string()
                                   : std::string(found->second.data(), found->second.size());
  };
  if (std::string token = find("x-consul-token"); !token.empty()) return token;
  constexpr absl::string_view kBearer = "bearer ";
  const std::string header = find("authorization");
  return absl::StartsWithIgnoreCase(header, kBearer) ? header.substr(kBearer.size()) : "";
}

}  // namespace

absl::StatusOr<SharedAccess> AccessOf(const Context& context,
                                      const ::grpc::CallbackServerContext& call) {
  static const RealClock kClock;
  const acl::AccessControl* const control = context.access;
  if (control == nullptr || !control->may_be_enabled()) return http::Access::Everything();
  std::string secret = TokenOf(call);
  if (secret.empty()) secret = control->own_token(acl::OwnToken::kDefault);
  const Published<registry::Snapshot>::ReadGuard snapshot(context.catalog.published());
  auto access =
      std::make_shared<http::Access>(*control, kClock, std::move(secret), http::Access::Lookup());
  RETURN_IF_ERROR(access->Refresh(*snapshot));
  return access;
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
