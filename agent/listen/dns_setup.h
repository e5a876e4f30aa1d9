// From the agent's configuration to that of the DNS front end.
#pragma once

#include <span>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/sockets/ip_address.h"
#include "config/config.h"
#include "dns/answer/names/answer_config.h"
#include "dns/forward/io/uv_resolver.h"
#include "dns/transport/server.h"
#include "dns/worker.h"

namespace pharos::agent {

// InvalidArgument for a domain that cannot be served. The seed of cookies is left to the agent,
// which keeps one as long as it runs.
absl::StatusOr<dns::AnswerConfig> MakeAnswerConfig(const Config& config);

// Those of all transports.
std::vector<uint16_t> DnsPortsOf(const Config& config);

// No address where all DNS ports are off. Each call makes a new source of certificates.
dns::ServerOptions MakeServerOptions(const Config& config);

dns::WorkerOptions MakeWorkerOptions(const Config& config);

// Without what says who this server is.
dns::ResolverOptions MakeResolverOptions(const Config& config);

// Of this machine.
std::vector<IpAddress> LocalAddresses();

// InvalidArgument for a list with no upstream but this very server
// (dns/forward/upstreams/own_address.h), FailedPrecondition for files of theirs that cannot be
// used.
absl::Status CheckUpstreams(const dns::ResolverOptions& options,
                            std::span<const SocketAddress> listening,
                            std::span<const IpAddress> local_ips);

}  // namespace pharos::agent
