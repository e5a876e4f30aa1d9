#include "agent/start_check.h"

#include "agent/listen/dns_setup.h"
#include "agent/listen/grpc_setup.h"
#include "agent/listen/http_setup.h"
#include "agent/local/registration.h"
#include "agent/role/cluster_setup.h"
#include "base/status_macros.h"
#include "cluster/peer/peer_tls.h"
#include "http/tls.h"

namespace pharos::agent {

absl::Status CheckCanStart(const Config& config) {
  RETURN_IF_ERROR(ValidateRegistration(config));
  const dns::ServerOptions dns = MakeServerOptions(config);
  if (!dns.addresses.empty()) {
    RETURN_IF_ERROR(MakeAnswerConfig(config).status());
    RETURN_IF_ERROR(CheckUpstreams(MakeResolverOptions(config), dns.addresses, LocalAddresses()));
  }
  RETURN_IF_ERROR(http::MakeTlsContext(MakeHttpOptions(config).tls).status());
  const rpc::ServerOptions grpc = MakeGrpcOptions(config);
  if (!grpc.tls_addresses.empty()) {
    RETURN_IF_ERROR(cluster::PeerServerCredentials({.ca_file = grpc.tls.ca_file,
                                                    .ca_path = {},
                                                    .cert_file = grpc.tls.cert_file,
                                                    .key_file = grpc.tls.key_file,
                                                    .verify_incoming = grpc.tls.verify_clients})
                        .status());
  }
  const cluster::PeerTls peers =
      IsClient(config) ? MakeReplicaOptions(config).tls : MakeServerCatalogOptions(config, "").tls;
  return cluster::PeerChannelCredentials(peers).status();
}

}  // namespace pharos::agent
