// grpc.health.v1.Health: gRPC's health checking protocol, of the agent and of every service of the
// catalog (proto/health.proto).
#pragma once

#include <memory>

#include "proto/health.grpc.pb.h"
#include "rpc/calls/context.h"

namespace pharos::rpc {

using HealthBase = ::grpc::health::v1::Health::WithRawCallbackMethod_Check<
    ::grpc::health::v1::Health::WithRawCallbackMethod_Watch<::grpc::health::v1::Health::Service>>;

// Called on gRPC's threads.
class HealthService final : public HealthBase {
 public:
  explicit HealthService(const Context& context) : context_(context) {}

  // NOT_FOUND for a service that is not registered, as the protocol has it.
  ::grpc::ServerUnaryReactor* Check(::grpc::CallbackServerContext* call,
                                    const ::grpc::ByteBuffer* request,
                                    ::grpc::ByteBuffer* response) override;
  ::grpc::ServerWriteReactor<::grpc::ByteBuffer>* Watch(::grpc::CallbackServerContext* call,
                                                        const ::grpc::ByteBuffer* request) override;

 private:
  const Context& context_;
};

}  // namespace pharos::rpc
