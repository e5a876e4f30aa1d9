// The tokens that registrations at this agent go by, and what these let into the catalog. No I/O
// but the log. Of the control loop.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "acl/access_control.h"
#include "agent/local/state/state.h"
#include "base/times.h"
#include "cluster/catalog/catalog_access.h"
#include "proto/catalog.pb.h"

namespace pharos::agent {

class RegistrationTokens {
 public:
  // Judges records as the servers will, by the catalog at this agent, and notes what is denied. A
  // service also needs the permission from its own token. Borrows its arguments.
  class Review {
   public:
    Review(RegistrationTokens& tokens, const registry::Snapshot& catalog, const std::string& node,
           WallTime now);

    const cluster::CatalogAccess::Author& author() const { return author_; }
    bool owns_node() const { return owns_node_; }
    bool MayRegister(const LocalService& service, const catalog::v1::Service& record);
    bool MayRegister(const catalog::v1::HealthCheck& check);
    bool MayRemove(const RecordKey& key, const catalog::v1::Command& removal);
    // Reports a service that is in the catalog, but that its token could not register again.
    void ReportLapsedToken();

   private:
    // Both return what is missing; empty if nothing is.
    std::string CheckToken(const std::string& token, acl::Resource resource,
                           const std::string& name) const;
    std::string CheckAuthor(const catalog::v1::Command& command) const;
    catalog::v1::Command MakeRegister() const;
    bool Note(const RecordKey& key, const std::string& missing);

    RegistrationTokens& tokens_;
    const registry::Snapshot& catalog_;
    const std::string& node_;
    const registry::NodeEntry* const entry_;
    const WallTime now_;
    const cluster::CatalogAccess::Author author_;
    std::vector<std::shared_ptr<const acl::Authorizer>> holders_;  // Of the author's tokens.
    bool lacks_token_ = false;  // One of them has not reached this agent, so the servers judge.
    bool owns_node_ = true;
  };

  // All is borrowed. Without `access` everybody may register everything. `is_server`: this agent
  // judges its own changes, as no other does.
  RegistrationTokens(const acl::AccessControl* access, const LocalState& state, bool is_server)
      : access_(access), state_(state), is_server_(is_server) {}

  // The token (empty: none) that the service of an id goes by, if its definition has none.
  void Note(const std::string& service_id, const std::string& token);
  // Adds the token of a record, or of all records, to the author. It stays there for a while after
  // the record has gone, as the removal needs it.
  void Remember(const RecordKey& key);
  void RememberAll();
  // Whether a review may have another result than before the last call.
  bool Refresh(const registry::Snapshot& catalog);

  // Whose change of the catalog it is: what any of the tokens may do that things here go by.
  cluster::CatalogAccess::Author MakeAuthor() const;

  // The permission that was missing for the service of an id; empty if none was.
  std::string WhyRefused(const std::string& service_id) const;
  // The same of one that is refused, with their number; empty if none is.
  std::string DescribeRefusals() const;
  bool has_lapsed_token() const { return has_lapsed_token_; }
  // Neither this agent nor the catalog has the record.
  void Forget(const RecordKey& key) { refusals_.erase(key); }

 private:
  // Tokens of removed records are dropped when there are this many more than are in use.
  static constexpr size_t kSpareTokens = 256;

  bool is_enabled() const { return access_ != nullptr && access_->enabled(); }
  std::string TokenOf(const LocalService& service) const;
  void Use(const std::string& token);

  const acl::AccessControl* const access_;
  const LocalState& state_;
  const bool is_server_;
  bool has_lapsed_token_ = false;
  std::set<std::string> used_;
  size_t used_max_ = kSpareTokens;
  bool has_changed_ = false;  // Since the last Refresh, as are the next two.
  uint64_t access_version_ = 0, acl_index_ = 0;
  std::map<std::string, std::string> noted_;   // By the id of a service that has none.
  std::map<RecordKey, std::string> refusals_;  // What is missing for each.
};

}  // namespace pharos::agent
