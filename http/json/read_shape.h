// What reads of the catalog return, made into what writes to it take: an entry that was read can be
// changed and sent back as it is.
#pragma once

#include <nlohmann/json_fwd.hpp>

namespace pharos::http {

// An entry of /v1/catalog/nodes, node, node-services or service, or of any list of /v1/health, as a
// body of /v1/catalog/register, and of /v1/catalog/deregister: the node, instance or check that the
// entry is about. What is such a body already stays as it is.
void MakeRegistration(nlohmann::json& entry);
void MakeDeregistration(nlohmann::json& entry);

}  // namespace pharos::http
