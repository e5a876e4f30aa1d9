// /v1/ui/targets: where a service's name leads under its resolver and splitter. The service's page
// and `pharos config write` show it.
#pragma once

#include <memory>

#include "http/api/api.h"
#include "http/ui/routes.h"

namespace pharos::http {

// Fetches what the name may need of other datacenters, and then answers. It is no blocking query.
void AnswerTargets(Api& api, const UiSources& sources, const std::shared_ptr<Exchange>& exchange);

}  // namespace pharos::http
