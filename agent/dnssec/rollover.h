// The life of the DNSSEC keys (RFC 6781 section 4.1), as functions of the stored keys and the time.
// Only new keys are random. An error leaves the keys as they were.
//
// A new zone key is published first. It signs once all signers have had it for the TTL of the
// DNSKEY set. The old one is withdrawn once they have not used it for the longest TTL of an answer.
// Two key-signing keys both sign the DNSKEY set until the operator finishes the rollover.
#pragma once

#include <cstdint>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "proto/dnssec.pb.h"

namespace pharos::agent {

absl::StatusOr<dnssec::v1::Keys> NewDnssecKeys();
// Makes signers and other datacenters fetch the keys again.
void BeginGeneration(dnssec::v1::Keys& keys);

struct Rotation {
  bool key_signing_key = false;
  bool finish = false;   // Of a key-signing key: withdraws the old one.
  bool at_once = false;  // Skips the waits, so resolvers may fail until their caches expire.
};
// Aborted, in words for the operator, if the keys are not in a state for it.
absl::Status RotateKeys(const Rotation& rotation, absl::Time now, dnssec::v1::Keys& keys);

// What the signers of all datacenters have reported.
struct Distribution {
  bool is_complete = false;  // All have the current generation.
  uint32_t longest_ttl_s = 0;
};
// Takes the next step of a rollover if it is due. Returns whether `keys` has changed.
bool AdvanceRollover(const Distribution& distribution, absl::Time now, dnssec::v1::Keys& keys);

bool IsRollingOver(const dnssec::v1::Keys& keys);
// When the zone key takes its next step. InfiniteFuture if there is none, or a signer delays it.
absl::Time NextZoneKeyStep(const dnssec::v1::Keys& keys, uint32_t longest_ttl_s);

}  // namespace pharos::agent
