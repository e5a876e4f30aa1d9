// pharos.discovery.v1.Admin: what the agent is part of (proto/discovery.proto).
#pragma once

#include <utility>

#include "proto/discovery.grpc.pb.h"
#include "rpc/admin_source.h"
#include "rpc/calls/access.h"
#include "rpc/calls/context.h"
#include "rpc/calls/response_builder.h"

namespace pharos::rpc {

using AdminBase = discovery::v1::Admin::WithRawCallbackMethod_ListMembers<
    discovery::v1::Admin::WithRawCallbackMethod_GetLeader<
        discovery::v1::Admin::WithRawCallbackMethod_GetMetrics<discovery::v1::Admin::Service>>>;

class AdminService final : public AdminBase {
 public:
  AdminService(const Context& context, AdminSource source)
      : context_(context), source_(std::move(source)) {}

  ::grpc::ServerUnaryReactor* ListMembers(::grpc::CallbackServerContext* call,
                                          const ::grpc::ByteBuffer* request,
                                          ::grpc::ByteBuffer* response) override;
  ::grpc::ServerUnaryReactor* GetLeader(::grpc::CallbackServerContext* call,
                                        const ::grpc::ByteBuffer* request,
                                        ::grpc::ByteBuffer* response) override;
  ::grpc::ServerUnaryReactor* GetMetrics(::grpc::CallbackServerContext* call,
                                         const ::grpc::ByteBuffer* request,
                                         ::grpc::ByteBuffer* response) override;

 private:
  void AddMembers(const http::Access& access, ResponseBuilder& builder) const;

  const Context& context_;
  const AdminSource source_;
};

}  // namespace pharos::rpc
