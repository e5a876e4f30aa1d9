// The tokens that registrations at this agent go by, and what these let into the catalog. Of the
// thread `checks`.
#pragma once

#include <map>
#include <set>
#include <string>

#include "acl/access_control.h"
#include "agent/local/state.h"
#include "base/clock.h"
#include "cluster/catalog/catalog_access.h"
#include "proto/catalog.pb.h"

namespace pharos::agent {

class RegistrationTokens {
 public:
  // All is borrowed. Without `access` everybody may register everything. `is_server`: this agent
  // judges its own changes, as no other does.
  RegistrationTokens(cluster::CatalogAccess& catalog, const acl::AccessControl* access,
                     const Clock& clock, const LocalState& state, bool is_server)
      : catalog_(catalog), access_(access), clock_(clock), state_(state), is_server_(is_server) {}

  // The token (empty: none) that the service of an id goes by, if its definition has none.
  void Note(const std::string& service_id, const std::string& token);

  // Whose change of the catalog it is: what any of the tokens may do that things here go by.
  cluster::CatalogAccess::Author MakeAuthor();

  // Takes out of a change what the token of its registration does not allow, and says so in the
  // log.
  void LeaveOutRefused(const std::string& node_name, catalog::v1::Command& command);
  // The permission that was missing for the service of an id, or with an empty one for the node's
  // own checks; empty if none was.
  std::string WhyRefused(const std::string& service_id) const;
  // The same of one that is refused, with their number; empty if none is.
  std::string DescribeRefusals() const;
  // The service is no longer registered.
  void Forget(const std::string& service_id) { refusals_.erase(service_id); }

 private:
  std::string TokenOf(const LocalService& service) const;
  std::string TokenOf(const LocalCheck& check) const;

  cluster::CatalogAccess& catalog_;
  const acl::AccessControl* const access_;
  const Clock& clock_;
  const LocalState& state_;
  const bool is_server_;
  // All that were ever used, as what is removed goes by the same; no more than so many.
  static constexpr size_t kTokensMax = 256;
  std::set<std::string> used_;
  std::map<std::string, std::string> noted_;     // By the id of a service that has none.
  std::map<std::string, std::string> refusals_;  // As WhyRefused gives them.
};

}  // namespace pharos::agent
