// Decides whether the ACLs that the primary datacenter offers may replace those that a secondary
// one has copied. Both sides keep what this needs among their internal entries (kv/store.h).
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "cluster/catalog/catalog_access.h"
#include "proto/image.pb.h"

namespace pharos::agent {

inline constexpr char kAclSourceEntry[] = "acl/source";  // In a secondary datacenter.

// Where a copy of the ACLs comes from.
struct AclSource {
  std::string datacenter;
  std::string cluster_id;  // A stored source may lack it.
  uint64_t index = 0;
  std::string digest;             // Of the copy, in hexadecimal; empty if there is none.
  int64_t confirmed_unix_ms = 0;  // Of the last ConfirmAcls there, by its clock.

  bool operator==(const AclSource&) const = default;
};

std::string SerializeAclSource(const AclSource& source);
// Without a digest if `text` cannot be read.
AclSource ParseAclSource(std::string_view text);

// Whether `copy`, which `offered` describes, may replace `own`. Only an unrelated cluster's may
// not: its servers were rebuilt, and `own` may be the last copy of the ACLs.
bool MayReplaceAcls(const AclSource& held, const acl::State& own, const AclSource& offered,
                    const catalog::v1::ImageChunk& copy);

// On a server of the primary datacenter: tells secondary ones to accept the present ACLs. Calls
// `done` on any thread, with the errors of a proposal.
void ConfirmAcls(cluster::CatalogAccess& catalog, absl::Time now,
                 std::function<void(const absl::Status&)> done);
// When that was last done; 0: never.
int64_t AclsConfirmedUnixMs(const cluster::CatalogAccess& catalog);

}  // namespace pharos::agent
