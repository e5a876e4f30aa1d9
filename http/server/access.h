// What a request may see and do, by the token that came with it.
#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "acl/access_control.h"
#include "base/clock.h"
#include "proto/acl.pb.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::http {

// Says to a server that an agent has lent its own token to a request that came without one.
inline constexpr char kLentHeader[] = "x-pharos-lent-token";

// Says to a server that the request came through an agent with default_policy = "deny".
inline constexpr char kDefaultDenyHeader[] = "x-pharos-default-deny";

// Says to clients that a list lacks what their token does not let them see.
inline constexpr char kCutHeader[] = "X-Consul-Results-Filtered-By-ACLs";

// Of one request. What it may see is asked while it is answered, on whatever thread does that.
class Access {
 public:
  // How a token is looked up.
  struct Lookup {
    bool here = false;  // The request is about this agent, so its recovery token will do.
    acl::Policy at_least = acl::Policy::kOff;
    bool by_digest = false;  // The digest is given in place of the secret.
  };
  // Sees nothing until it is refreshed. `control` and `clock` are borrowed.
  Access(const acl::AccessControl& control, const Clock& clock, std::string secret, Lookup lookup)
      : control_(&control),
        clock_(&clock),
        secret_(std::move(secret)),
        lookup_(lookup),
        authorizer_(acl::Authorizer::Nothing().get()) {}
  // It never changes. `authorizer` is borrowed.
  explicit Access(const acl::Authorizer& authorizer, std::string secret = "")
      : secret_(std::move(secret)), authorizer_(&authorizer) {}
  // Where there is no access control, and before anybody has asked for the token.
  static std::shared_ptr<Access> Everything();
  static std::shared_ptr<Access> Nothing();

  bool May(acl::Resource resource, acl::Level level, std::string_view name = {}) const {
    return authorizer().May(resource, level, name);
  }
  absl::Status Check(acl::Resource resource, acl::Level level, std::string_view name = {}) const {
    return authorizer().Check(resource, level, name);
  }

  // Whether it may see a record. One that it may not is left out of an answer, which is noted.
  bool Sees(acl::Resource resource, std::string_view name) const {
    if (May(resource, acl::Level::kRead, name)) return true;
    has_cut_ = true;
    return false;
  }
  bool SeesNode(std::string_view name) const { return Sees(acl::Resource::kNode, name); }
  bool SeesService(std::string_view name) const { return Sees(acl::Resource::kService, name); }
  bool Sees(const registry::Instance& instance) const {
    if (authorizer().everything()) return true;
    return SeesNode(instance.node->name) && SeesService(instance.service->name.str());
  }
  bool Sees(const registry::HealthCheck& check, std::string_view node) const {
    if (authorizer().everything()) return true;
    return SeesNode(node) && (check.service_id.empty() || SeesService(check.service_name.get()));
  }
  // The runs that it may see among some positions of a sorted list. Hidden ones are noted.
  std::vector<Positions> SeenIn(acl::Resource resource, Positions all,
                                acl::Authorizer::NameAt name_at) const;
  std::vector<Positions> SeenIn(acl::Resource resource, const registry::NameList& names) const {
    return SeenIn(resource, {0, names.size()}, [&names](size_t at) { return names[at]; });
  }
  // For a read that skips records by an index. The header about hidden results must not depend on
  // what was asked, or it would tell what hidden records are like.
  void NoteHidden(acl::Resource resource, const registry::NameList& names) const {
    SeenIn(resource, names);
  }
  // Whether something was left out since it was last asked, of an answer to a token: one without
  // is not told.
  bool TakeHasCut() const { return !secret_.empty() && std::exchange(has_cut_, false); }

  // A request may wait for minutes, and its token may be gone by then (an error, and it sees
  // nothing any more), or be allowed something else. Always on the same thread.
  absl::Status Refresh(const registry::Snapshot& catalog);
  // How often Refresh has changed the permissions. Any thread.
  uint32_t changes() const { return changes_; }
  // What this is to a server that is asked for a change.
  acl::v1::Author author() const;
  const Lookup& lookup() const { return lookup_; }
  // Empty: none came, and the agent has none for such.
  const std::string& secret() const { return secret_; }
  bool everything() const { return authorizer().everything(); }
  const acl::Authorizer& authorizer() const { return *authorizer_.load(std::memory_order_acquire); }
  // Whether it sees all names of a resource that there are or will be.
  bool SeesAll(acl::Resource resource) const {
    return authorizer().MayAll(resource, acl::Level::kRead);
  }

  // Whether its token still allows just what it did; the error where the token does not exist any
  // more. Under a guard or a pin of `catalog`.
  absl::StatusOr<bool> IsCurrent(const registry::Snapshot& catalog) const;

 private:
  acl::AccessControl::Result Resolve(const registry::Snapshot& catalog) const;

  const acl::AccessControl* control_ = nullptr;  // Null: it never changes.
  const Clock* clock_ = nullptr;
  std::string secret_;
  Lookup lookup_;
  std::atomic<const acl::Authorizer*> authorizer_;
  // All that it has been, as another thread may still read an earlier one.
  std::vector<std::shared_ptr<const acl::Authorizer>> owned_;
  std::atomic<uint32_t> changes_ = 0;
  mutable bool has_cut_ = false;
};

// Stands for a secret that its reader may not see.
inline constexpr char kHidden[] = "<hidden>";

// What a route asks for before its handler runs. Every route names one.
class Right {
 public:
  // Everybody may, and no token is looked at.
  static constexpr Right None() { return Right(Kind::kNone); }
  // Whoever has no token, or one that exists. The handler leaves out what its Access does not see,
  // and checks what it is asked to do.
  static constexpr Right Known() { return Right(Kind::kKnown); }
  // The same, and a token that does not exist is left to the handler, whose Access sees nothing and
  // says so when it is refreshed.
  static constexpr Right Any() { return Right(Kind::kAny); }
  // Of a resource without names, or of this very agent.
  static constexpr Right To(acl::Level level, acl::Resource resource) {
    return Right(Kind::kResource, resource, level);
  }

  enum class Kind : uint8_t { kNone, kAny, kKnown, kResource };
  Kind kind() const { return kind_; }
  acl::Resource resource() const { return resource_; }
  acl::Level level() const { return level_; }

 private:
  constexpr explicit Right(Kind kind, acl::Resource resource = acl::Resource::kAcl,
                           acl::Level level = acl::Level::kWrite)
      : kind_(kind), resource_(resource), level_(level) {}
  Kind kind_;
  acl::Resource resource_;
  acl::Level level_;
};

inline constexpr Right kReadAgent = Right::To(acl::Level::kRead, acl::Resource::kAgent);
inline constexpr Right kWriteAgent = Right::To(acl::Level::kWrite, acl::Resource::kAgent);
inline constexpr Right kReadOperator = Right::To(acl::Level::kRead, acl::Resource::kOperator);
inline constexpr Right kWriteOperator = Right::To(acl::Level::kWrite, acl::Resource::kOperator);
inline constexpr Right kReadAcl = Right::To(acl::Level::kRead, acl::Resource::kAcl);
inline constexpr Right kWriteAcl = Right::To(acl::Level::kWrite, acl::Resource::kAcl);

// `operator:read`; `a known token` and `none` where no one right is asked for.
std::string TextOf(const Right& right);

// The secret that came with a request: `?token=`, else X-Consul-Token, else a bearer's; empty:
// none.
struct Request;
std::string TokenOf(const Request& request);

}  // namespace pharos::http
