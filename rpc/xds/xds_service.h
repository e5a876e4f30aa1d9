// envoy.service.discovery.v3.AggregatedDiscoveryService: xDS for gRPC clients
// (rpc/xds/xds_resources.h).
#pragma once

#include "proto/xds/ads.grpc.pb.h"
#include "rpc/calls/context.h"
#include "rpc/xds/xds_log.h"
#include "rpc/xds/xds_session.h"

namespace pharos::rpc {

using XdsBase = ::envoy::service::discovery::v3::AggregatedDiscoveryService::
    WithRawCallbackMethod_StreamAggregatedResources<
        ::envoy::service::discovery::v3::AggregatedDiscoveryService::
            WithRawCallbackMethod_DeltaAggregatedResources<
                ::envoy::service::discovery::v3::AggregatedDiscoveryService::Service>>;
using XdsReactor = ::grpc::ServerBidiReactor<::grpc::ByteBuffer, ::grpc::ByteBuffer>;

// Called on gRPC's threads.
class XdsService final : public XdsBase {
 public:
  // `resources` are of the thread `grpc`.
  XdsService(const Context& context, XdsResources& resources)
      : context_(context), resources_(resources) {}

  XdsReactor* StreamAggregatedResources(::grpc::CallbackServerContext* call) override;
  XdsReactor* DeltaAggregatedResources(::grpc::CallbackServerContext* call) override;

 private:
  const Context& context_;
  XdsResources& resources_;
  XdsLog log_;  // Of the thread `grpc`.
};

}  // namespace pharos::rpc
