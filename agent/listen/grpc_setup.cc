#include "agent/listen/grpc_setup.h"

#include <cstdint>
#include <string>
#include <vector>

namespace pharos::agent {
namespace {

std::vector<std::string> GrpcAddresses(const std::vector<ListenAddress>& addresses, int port) {
  std::vector<std::string> named;
  if (port <= 0) return named;
  for (const ListenAddress& at : addresses) {
    named.push_back(at.unix_path.empty()
                        ? SocketAddress{.ip = at.ip, .port = static_cast<uint16_t>(port)}.ToString()
                        : "unix:" + at.unix_path);
  }
  return named;
}

}  // namespace

rpc::ServerOptions MakeGrpcOptions(const Config& config) {
  rpc::ServerOptions options;
  options.addresses = GrpcAddresses(config.addresses.grpc, config.ports.grpc);
  options.tls = config.grpc.tls;
  options.verify_clients = config.grpc.verify_incoming;
  if (options.tls.has_certificate()) {
    options.tls_addresses = GrpcAddresses(config.addresses.grpc_tls, config.ports.grpc_tls);
  }
  options.datacenter = config.datacenter;
  options.domains = {config.dns.domain};
  if (!config.dns.alt_domain.empty()) options.domains.push_back(config.dns.alt_domain);
  options.unix_sockets = {.user = config.http.unix_user,
                          .group = config.http.unix_group,
                          .mode = config.http.unix_mode};
  options.keepalive_interval = config.grpc.keepalive_interval;
  options.keepalive_timeout = config.grpc.keepalive_timeout;
  return options;
}

}  // namespace pharos::agent
