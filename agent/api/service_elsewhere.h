// Finds the other datacenters that have a service, for explaining why it is missing here.
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>

#include "http/api/api.h"

namespace pharos::agent {

// Asks as a forwarded request does, so a local token is not sent. Calls `done` on the API's thread
// with the datacenters that reported an instance within a second, unless the client has
// disconnected.
void FindServiceElsewhere(http::Api& api, const std::shared_ptr<http::Exchange>& exchange,
                          const std::string& service,
                          std::function<void(const std::set<std::string>&)> done);

}  // namespace pharos::agent
