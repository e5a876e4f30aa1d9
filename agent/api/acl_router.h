// What the routes below /v1/acl have in common.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "agent/api/agent_api.h"

namespace pharos::agent {

// Adds routes that there are only with access control.
class AclRouter {
 public:
  using Shared = std::shared_ptr<http::Exchange>;
  using Handler = std::function<void(const Shared&, const std::string& argument)>;
  using Write = std::function<absl::Status(const acl::State&, const http::Exchange&,
                                           const std::string& argument, JsonWriter&)>;

  AclRouter(http::Api& api, const AgentApi& agent) : api_(api), agent_(agent) {}

  void Add(http::Method method, const char* path, http::Right right, Handler handle);
  // A change, which the primary datacenter makes if there is another one.
  void Change(http::Method method, const char* path, http::Right right, Handler handle);
  // A read of the state, as new as the leader has it.
  void Read(const char* path, http::Right right, Write write);

  // Proposes the change, and answers with what `write` makes of the state that has it. Answers
  // 409 if the request's body has kCheckAndSet (acl_body.h), and the record has another version.
  void Propose(const Shared& exchange, acl::v1::Change change, std::string argument, Write write);
  // The same for a change that needs no permission of the request's token.
  void ProposeUnchecked(const Shared& exchange, acl::v1::Change change, std::string argument,
                        Write write);

 private:
  // False: it is to be made here.
  bool SendToPrimary(const Shared& exchange);
  void ProposeBy(cluster::CatalogAccess::Author author, const Shared& exchange,
                 catalog::v1::Command command, std::string argument, Write write);

  http::Api& api_;
  const AgentApi& agent_;
};

absl::Status WriteTrue(const acl::State&, const http::Exchange&, const std::string&,
                       JsonWriter& json);
// Answers `true` once a change was made. `id` must be a UUID.
void ProposeDeletion(AclRouter& routes, const AclRouter::Shared& exchange, const std::string& id,
                     acl::v1::Change change);
// The id in a path and the one in a body have to agree.
absl::Status TakePathId(const char* what, const std::string& path_id, std::string& id);

}  // namespace pharos::agent
