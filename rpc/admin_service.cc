#include "rpc/admin_service.h"

#include <algorithm>
#include <memory>
#include <string_view>
#include <vector>

#include "registry/snapshot/topic.h"
#include "rpc/calls/access.h"
#include "rpc/calls/instances.h"
#include "rpc/calls/unary_call.h"

namespace pharos::rpc {
namespace {

// The check that the cluster keeps of each agent, and the service that each server is.
constexpr std::string_view kAgentCheck = "serfHealth";
constexpr std::string_view kServerService = "consul";

const registry::HealthCheck* AgentCheckOf(const registry::NodeEntry& node) {
  const auto found = std::find_if(node.checks.begin(), node.checks.end(),
                                  [](const auto& check) { return check->id == kAgentCheck; });
  return found == node.checks.end() ? nullptr : found->get();
}

}  // namespace

::grpc::ServerUnaryReactor* AdminService::ListMembers(::grpc::CallbackServerContext* call,
                                                      const ::grpc::ByteBuffer* request,
                                                      ::grpc::ByteBuffer* response) {
  return UnaryCall::Start<discovery::v1::ListMembersRequest>(
      context_, call, request, response,
      [this](const std::shared_ptr<UnaryCall>& answer, const auto&) {
        WhenReadable(context_, {{"", registry::Topic::Nodes()}}, answer,
                     [this, answer](ReadAccess& caller) {
                       answer->AnswerWith([this, access = caller.own()](ResponseBuilder& builder) {
                         AddMembers(*access, builder);
                         return absl::OkStatus();
                       });
                     });
      });
}

void AdminService::AddMembers(const http::Access& access, ResponseBuilder& builder) const {
  const Published<registry::Snapshot>::ReadGuard snapshot(context_.catalog.published());
  std::vector<const registry::NodeEntry*> nodes;
  snapshot->ForEachNode([&](const registry::NodeEntry& node) {
    // An external host has no such check.
    if (AgentCheckOf(node) != nullptr && access.SeesNode(node.node->name)) nodes.push_back(&node);
  });
  std::sort(nodes.begin(), nodes.end(),
            [](const auto* a, const auto* b) { return a->node->name < b->node->name; });
  discovery::v1::ListMembersResponse one;
  discovery::v1::Member& member = *one.add_members();
  for (const registry::NodeEntry* node : nodes) {
    member.set_name(node->node->name);
    member.set_id(node->node->id.str());
    member.set_address(node->node->address.str());
    member.set_health(ToMessage(AgentCheckOf(*node)->status));
    member.set_server(
        std::any_of(node->services.begin(), node->services.end(),
                    [](const auto& service) { return service->id == kServerService; }));
    builder.Add(one);
  }
}

::grpc::ServerUnaryReactor* AdminService::GetLeader(::grpc::CallbackServerContext* call,
                                                    const ::grpc::ByteBuffer* request,
                                                    ::grpc::ByteBuffer* response) {
  return UnaryCall::Start<discovery::v1::GetLeaderRequest>(
      context_, call, request, response,
      [this](const std::shared_ptr<UnaryCall>& answer, const auto&) {
        source_.leader([answer](const std::string& leader) {
          if (leader.empty())
            return answer->Fail(absl::UnavailableError("no cluster leader; try again"));
          discovery::v1::GetLeaderResponse found;
          found.set_address(leader);
          answer->Answer(found);
        });
      });
}

::grpc::ServerUnaryReactor* AdminService::GetMetrics(::grpc::CallbackServerContext* call,
                                                     const ::grpc::ByteBuffer* request,
                                                     ::grpc::ByteBuffer* response) {
  using Request = discovery::v1::GetMetricsRequest;
  return UnaryCall::Start<Request>(
      context_, call, request, response,
      [this](const std::shared_ptr<UnaryCall>& answer, const std::shared_ptr<Request>& parsed) {
        WhenAuthorized(context_, answer, [this, parsed, answer](const SharedAccess& access) {
          const std::string node =
              context_.access == nullptr ? "" : context_.access->options().node_name;
          const absl::Status may = access->Check(acl::Resource::kAgent, acl::Level::kRead, node);
          if (!may.ok()) return answer->Fail(may);
          source_.metrics(parsed->prefix(),
                          [answer](const discovery::v1::GetMetricsResponse& found) {
                            answer->AnswerIfRoom(found);
                          });
        });
      });
}

}  // namespace pharos::rpc
