// /v1/dns/datacenters: what keeps the servers from other datacenters. A client agent asks its
// server for it when it explains an answer.

#include <memory>
#include <string>

#include "agent/api/agent_api.h"
#include "cluster/parts/part_cache.h"

namespace pharos::agent {

void AddDatacenterRoutes(http::Api& api) {
  api.router().Add(http::Method::kGet, "/v1/dns/datacenters", http::kReadAgent,
                   [&api](const std::shared_ptr<http::Exchange>& exchange, const std::string&) {
                     cluster::PartCache& remote = *api.context().remote;
                     JsonWriter json = api.MakeJson(exchange->request());
                     json.BeginObject();
                     for (const std::string& name : remote.paths().Datacenters()) {
                       json.BeginObject(name);
                       for (const auto& [server, why] : remote.Unreached(name)) {
                         json.Field(server, why);
                       }
                       json.EndObject();
                     }
                     json.EndObject();
                     exchange->Respond(http::JsonResponse(json.Take()));
                   });
}

}  // namespace pharos::agent
