// Decides whether DNSSEC keys may replace those in use. Keys move between clusters by restores and
// promotions, so they are compared by their own origin and not by a cluster's ID.
#pragma once

#include <optional>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "proto/dnssec.pb.h"

namespace pharos::agent {

enum class Replacement { kAccepted, kOlder, kForeign };

using Lineages = google::protobuf::RepeatedPtrField<dnssec::v1::Lineage>;

// Without keys, the result has no key-signing key.
dnssec::v1::Lineage LineageOf(const dnssec::v1::Keys& keys);
dnssec::v1::Lineage LineageOf(const dnssec::v1::Grant& grant);

// `replaces` is the field of the offered keys. No keys at all count as foreign.
Replacement JudgeKeys(const dnssec::v1::Lineage& held, const dnssec::v1::Lineage& offered,
                      const Lineages& replaces);

// An error with the commands that end the refusal; OK for kAccepted. No proposal has its code.
absl::Status KeyRefusal(Replacement verdict);
inline bool IsKeyRefusal(const absl::Status& status) { return absl::IsAlreadyExists(status); }

// Records an operator's decision that `keys` replace those of `held`.
void Supersede(const dnssec::v1::Lineage& held, dnssec::v1::Keys& keys);

// The keys that a restore puts in the place of `current`, or nullopt if those stay. The snapshot's
// are used if they are newer or `is_confirmed`, or if a rebuilt cluster has just made its own.
std::optional<dnssec::v1::Keys> KeysAfterRestore(const dnssec::v1::Keys& current,
                                                 dnssec::v1::Keys saved, absl::Time saved_at,
                                                 bool is_confirmed, absl::Time now);

}  // namespace pharos::agent
