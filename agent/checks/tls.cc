#include "agent/checks/tls.h"

namespace pharos::agent {

TlsRequest TlsRequestOf(const CheckDefinition& definition, const Endpoint& endpoint) {
  const std::string& given = definition.tls_server_name;
  return {.server_name = given.empty() ? endpoint.host : given,
          .skip_verify = definition.tls_skip_verify};
}

}  // namespace pharos::agent
