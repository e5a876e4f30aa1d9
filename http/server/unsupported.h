// The responses for Consul's routes that Pharos does not have.
#pragma once

#include "http/server/message.h"

namespace pharos::http {

// For a request that no route takes: says which feature is missing, if it is one of Consul's.
Response AnswerWithoutRoute(const Request& request);

}  // namespace pharos::http
