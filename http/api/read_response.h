// What the responses to all reads of replicated state have in common.
#pragma once

#include <cstdint>
#include <string>

#include "cluster/catalog/catalog_access.h"
#include "http/api/read_options.h"
#include "http/server/message.h"

namespace pharos::http {

// X-Consul-Index and its companions.
TextPairs ReadHeaders(const ReadStyle& style, uint64_t index,
                      const cluster::CatalogAccess& catalog);

// What was asked, without what only says how long to wait for it, or who asks.
std::string RequestKey(const Request& request, bool pretty);

}  // namespace pharos::http
