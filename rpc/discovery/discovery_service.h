// pharos.discovery.v1.Discovery: services are found and followed (proto/discovery.proto).
#pragma once

#include "base/mutex.h"
#include "base/random.h"
#include "proto/discovery.grpc.pb.h"
#include "registry/snapshot/topic.h"
#include "rpc/calls/access.h"
#include "rpc/calls/context.h"
#include "rpc/calls/unary_call.h"
#include "rpc/discovery/watches.h"

namespace pharos::rpc {

using DiscoveryBase = discovery::v1::Discovery::WithRawCallbackMethod_Watch<
    discovery::v1::Discovery::WithRawCallbackMethod_WatchServices<
        discovery::v1::Discovery::WithRawCallbackMethod_Lookup<
            discovery::v1::Discovery::WithRawCallbackMethod_ListServices<
                discovery::v1::Discovery::Service>>>>;

// Called on gRPC's threads.
class DiscoveryService final : public DiscoveryBase {
 public:
  DiscoveryService(const Context& context, Watches& watches, uint64_t seed)
      : context_(context), watches_(watches), random_(seed) {}

  ::grpc::ServerUnaryReactor* Lookup(::grpc::CallbackServerContext* call,
                                     const ::grpc::ByteBuffer* request,
                                     ::grpc::ByteBuffer* response) override;
  ::grpc::ServerUnaryReactor* ListServices(::grpc::CallbackServerContext* call,
                                           const ::grpc::ByteBuffer* request,
                                           ::grpc::ByteBuffer* response) override;
  ::grpc::ServerWriteReactor<::grpc::ByteBuffer>* Watch(::grpc::CallbackServerContext* call,
                                                        const ::grpc::ByteBuffer* request) override;
  ::grpc::ServerWriteReactor<::grpc::ByteBuffer>* WatchServices(
      ::grpc::CallbackServerContext* call, const ::grpc::ByteBuffer* request) override;

 private:
  void LookUp(const std::shared_ptr<UnaryCall>& answer,
              const std::shared_ptr<discovery::v1::LookupRequest>& request);
  absl::Status AddInstances(const InstanceQuery& query, const discovery::v1::LookupRequest& request,
                            ReadAccess& caller, UnaryCall& answer, ResponseBuilder& builder);
  absl::Status AddSteered(const InstanceQuery& query, const discovery::v1::LookupRequest& request,
                          SteeredService& service, const Catalogs& catalogs,
                          ResponseBuilder& builder);
  void AddServices(const http::Access& access, const std::string& lower_prefix,
                   ResponseBuilder& builder);
  absl::Status Follow(WatchStream& stream, ReadAccess& caller,
                      const discovery::v1::WatchRequest& request);
  absl::Status Follow(WatchStream& stream, ReadAccess& caller,
                      const discovery::v1::WatchServicesRequest& request);
  template <typename Request>
  WatchStream* StartWatch(::grpc::CallbackServerContext* call, const ::grpc::ByteBuffer* request);

  const Context& context_;
  Watches& watches_;
  Mutex mutex_;
  Random random_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace pharos::rpc
