// pharos.discovery.v1.Registration: services register themselves (proto/discovery.proto).
#pragma once

#include "proto/discovery.grpc.pb.h"
#include "rpc/calls/context.h"

namespace pharos::rpc {

using RegistrationBase = discovery::v1::Registration::WithRawCallbackMethod_Register<
    discovery::v1::Registration::WithRawCallbackMethod_Deregister<
        discovery::v1::Registration::WithRawCallbackMethod_UpdateHealth<
            discovery::v1::Registration::WithRawCallbackMethod_Hold<
                discovery::v1::Registration::Service>>>>;

// Called on gRPC's threads.
class RegistrationService final : public RegistrationBase {
 public:
  explicit RegistrationService(const Context& context) : context_(context) {}

  ::grpc::ServerUnaryReactor* Register(::grpc::CallbackServerContext* call,
                                       const ::grpc::ByteBuffer* request,
                                       ::grpc::ByteBuffer* response) override;
  ::grpc::ServerUnaryReactor* Deregister(::grpc::CallbackServerContext* call,
                                         const ::grpc::ByteBuffer* request,
                                         ::grpc::ByteBuffer* response) override;
  ::grpc::ServerUnaryReactor* UpdateHealth(::grpc::CallbackServerContext* call,
                                           const ::grpc::ByteBuffer* request,
                                           ::grpc::ByteBuffer* response) override;
  ::grpc::ServerBidiReactor<::grpc::ByteBuffer, ::grpc::ByteBuffer>* Hold(
      ::grpc::CallbackServerContext* call) override;

 private:
  template <typename Response, typename Request>
  ::grpc::ServerUnaryReactor* Forward(void (Registrar::*method)(Registrar::Caller, Request,
                                                                Registrar::Done),
                                      ::grpc::CallbackServerContext* call,
                                      const ::grpc::ByteBuffer* request,
                                      ::grpc::ByteBuffer* response);

  const Context& context_;
};

}  // namespace pharos::rpc
