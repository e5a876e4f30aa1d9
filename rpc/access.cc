#include "rpc/access.h"

#include <grpcpp/server_context.h>

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "base/clock.h"
#include "registry/records.h"
#include "rpc/validate.h"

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

absl::Status MayWrite(const http::Access& access, const std::string& service) {
  return access.Check(acl::Resource::kService, acl::Level::kWrite, service);
}

// What has an id at this agent belongs to the service that has it now; one that is not there is
// nobody's.
absl::Status MayWriteId(const Context& context, const http::Access& access, const std::string& id) {
  if (access.everything()) return absl::OkStatus();
  const Published<registry::Snapshot>::ReadGuard snapshot(context.catalog.published());
  const registry::NodeEntry* const node =
      snapshot->FindNode(registry::LowerCase(context.access->options().node_name));
  if (node == nullptr) return absl::OkStatus();
  for (const auto& service : node->services) {
    if (service->id == id) return MayWrite(access, service->name.str());
  }
  return absl::OkStatus();
}

absl::Status MayRegister(const Context& context, const http::Access& access,
                         const discovery::v1::InstanceSpec& instance) {
  absl::Status may = MayWrite(access, instance.service());
  if (may.ok()) may = MayWriteId(context, access, IdOf(instance));
  if (may.ok()) context.registrar.UseToken(IdOf(instance), access.secret());
  return may;
}

}  // namespace

absl::StatusOr<SharedAccess> AccessOf(const Context& context,
                                      const ::grpc::CallbackServerContext& call) {
  static const RealClock kClock;
  const acl::AccessControl* const control = context.access;
  if (control == nullptr || !control->enabled()) return http::Access::Everything();
  std::string secret = TokenOf(call);
  if (secret.empty()) secret = control->own_token(acl::OwnToken::kDefault);
  const Published<registry::Snapshot>::ReadGuard snapshot(context.catalog.published());
  acl::AccessControl::Result authorizer = control->Resolve(*snapshot, secret, kClock.Now());
  if (!authorizer.ok()) return authorizer.status();
  return std::make_shared<http::Access>(*control, kClock, std::move(secret),
                                        *std::move(authorizer));
}

absl::Status CheckRights(const Context& context, const http::Access& access,
                         const discovery::v1::RegisterRequest& request) {
  return MayRegister(context, access, request.instance());
}

absl::Status CheckRights(const Context& context, const http::Access& access,
                         const discovery::v1::DeregisterRequest& request) {
  return MayWriteId(context, access, request.id());
}

absl::Status CheckRights(const Context& context, const http::Access& access,
                         const discovery::v1::UpdateHealthRequest& request) {
  return MayWriteId(context, access, request.id());
}

absl::Status CheckRights(const Context& context, const http::Access& access,
                         const discovery::v1::HoldRequest& request) {
  absl::Status may;
  for (const discovery::v1::InstanceSpec& instance : request.open().instances()) {
    if (may.ok()) may = MayRegister(context, access, instance);
  }
  // What else a stream asks for is about what it holds.
  if (request.has_register_()) may = MayRegister(context, access, request.register_().instance());
  return may;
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
