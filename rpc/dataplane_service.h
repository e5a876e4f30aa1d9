// Tells consul-k8s that the agent supports no dataplane features (proto/dataplane.proto).
#pragma once

#include "proto/dataplane.grpc.pb.h"

namespace pharos::rpc {

namespace dataplane = ::hashicorp::consul::dataplane;

// Needs no token, as the answer is always empty.
class DataplaneService final : public dataplane::DataplaneService::CallbackService {
 public:
  ::grpc::ServerUnaryReactor* GetSupportedDataplaneFeatures(
      ::grpc::CallbackServerContext* call, const dataplane::GetSupportedDataplaneFeaturesRequest*,
      dataplane::GetSupportedDataplaneFeaturesResponse*) override {
    ::grpc::ServerUnaryReactor* const reactor = call->DefaultReactor();
    reactor->Finish(::grpc::Status::OK);
    return reactor;
  }
};

}  // namespace pharos::rpc
