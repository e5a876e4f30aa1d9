// A grant is what servers give a signing agent: the zone key, and the DNSKEY set with signatures
// for the agent's domains. Any server that has the keys can make one, so none is replicated.
#pragma once

#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "dns/dnssec/key.h"
#include "dns/dnssec/signing_keys.h"
#include "proto/dnssec.pb.h"

namespace pharos::agent {

struct PublishedKey {
  dns::KeyRole role;
  std::string_view state;  // "active", "next" or "previous".
  dns::DnssecKey key;
};
// The keys of the DNSKEY set. InvalidArgument if one cannot be read.
absl::StatusOr<std::vector<PublishedKey>> PublishedKeys(const dnssec::v1::Keys& keys);

// InvalidArgument for a signer that no agent would report.
absl::Status ValidateSigner(const dnssec::v1::Signer& signer);

// Whether the agent's grant is of other keys or another validity, or is due for renewal.
bool NeedsGrant(const dnssec::v1::GrantRequest& request, const dnssec::v1::Keys& keys,
                absl::Duration validity, absl::Time now);

// For the zones of a valid signer.
absl::StatusOr<dnssec::v1::Grant> MakeGrant(const dnssec::v1::Keys& keys,
                                            const dnssec::v1::Signer& signer,
                                            absl::Duration validity, absl::Time now);

// InvalidArgument if the grant is incomplete or inconsistent.
absl::StatusOr<dns::SigningKeys> ReadGrant(const dnssec::v1::Grant& grant);

// Returns the grant to use in the place of `held`, which may be empty. A KeyRefusal if
// `offered` has older or foreign keys, OutOfRange if its dates are worse by this agent's clock, and
// the errors of ReadGrant.
absl::StatusOr<dnssec::v1::Grant> AcceptGrant(const dnssec::v1::Grant& held,
                                              dnssec::v1::Grant offered, absl::Time now);

}  // namespace pharos::agent
