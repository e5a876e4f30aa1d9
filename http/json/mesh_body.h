// Parts of a service's JSON that only meshes and localities need, as all bodies have them.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "absl/status/status.h"

namespace pharos::http {

// `Proxy`: which service a proxy stands for. The rest of it is a proxy's own and is not looked at.
absl::Status ReadProxy(const nlohmann::json& value, std::string& destination);
// The same with all that clients read back: the members that Consul knows, by its names and with
// its defaults, as a JSON object. What is the proxy's own (`Config`) stays as it is. A member
// of the wrong type is left out, as clients could not decode any list that contained it.
std::string ProxyJson(const nlohmann::json& value);
// Such JSON (may be empty) with the default that only agents add: an upstream is a `service`.
std::string WithDestinationTypes(const std::string& proxy_json);
// What the catalog stores of such JSON (may be empty): nothing if it has only the destination.
std::string ProxyForCatalog(const std::string& proxy_json);
// `Connect`: whether a service takes a mesh's connections itself.
absl::Status ReadConnect(const nlohmann::json& value, bool& native);
// `Locality`.
absl::Status ReadLocality(const nlohmann::json& value, std::string& region, std::string& zone);

}  // namespace pharos::http
