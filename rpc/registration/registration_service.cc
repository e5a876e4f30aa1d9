#include "rpc/registration/registration_service.h"

#include <memory>
#include <utility>

#include "rpc/calls/access.h"
#include "rpc/calls/unary_call.h"
#include "rpc/registration/hold_stream.h"
#include "rpc/requests/validate.h"

namespace pharos::rpc {

template <typename Response, typename Request>
::grpc::ServerUnaryReactor* RegistrationService::Forward(
    void (Registrar::*method)(Registrar::Caller, Request, Registrar::Done),
    ::grpc::CallbackServerContext* call, const ::grpc::ByteBuffer* request,
    ::grpc::ByteBuffer* response) {
  const auto handle = [this, method](const std::shared_ptr<UnaryCall>& answer,
                                     const std::shared_ptr<Request>& parsed) {
    if (const absl::Status valid = Validate(*parsed); !valid.ok()) {
      ++context_.counters.invalid;
      return answer->Fail(valid);
    }
    WhenAuthorized(context_, answer, [this, method, parsed, answer](const SharedAccess& access) {
      (context_.registrar.*method)(access, std::move(*parsed),
                                   [answer](const absl::StatusOr<uint64_t>& outcome) {
                                     if (!outcome.ok()) return answer->Fail(outcome.status());
                                     Response done;
                                     done.set_index(*outcome);
                                     answer->Answer(done);
                                   });
    });
  };
  return UnaryCall::Start<Request>(context_, call, request, response, handle,
                                   CheckWrite(context_.guard, *call));
}

::grpc::ServerUnaryReactor* RegistrationService::Register(::grpc::CallbackServerContext* call,
                                                          const ::grpc::ByteBuffer* request,
                                                          ::grpc::ByteBuffer* response) {
  return Forward<discovery::v1::RegisterResponse>(&Registrar::Register, call, request, response);
}

::grpc::ServerUnaryReactor* RegistrationService::Deregister(::grpc::CallbackServerContext* call,
                                                            const ::grpc::ByteBuffer* request,
                                                            ::grpc::ByteBuffer* response) {
  return Forward<discovery::v1::DeregisterResponse>(&Registrar::Deregister, call, request,
                                                    response);
}

::grpc::ServerUnaryReactor* RegistrationService::UpdateHealth(::grpc::CallbackServerContext* call,
                                                              const ::grpc::ByteBuffer* request,
                                                              ::grpc::ByteBuffer* response) {
  return Forward<discovery::v1::UpdateHealthResponse>(&Registrar::UpdateHealth, call, request,
                                                      response);
}

::grpc::ServerBidiReactor<::grpc::ByteBuffer, ::grpc::ByteBuffer>* RegistrationService::Hold(
    ::grpc::CallbackServerContext* call) {
  return HoldStream::Start(context_, *call);
}

}  // namespace pharos::rpc
