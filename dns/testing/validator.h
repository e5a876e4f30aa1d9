// For tests: a DNSSEC validator made of ldns, which shares no code with the signer.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "base/octets.h"
#include "dns/answer/names/answer_config.h"
#include "dns/dnssec/signing_keys.h"

namespace pharos::dns {

// New keys for the zones, valid for 30 days from `now`.
std::shared_ptr<const SigningKeys> MakeSigningKeys(const std::vector<Zone>& zones, absl::Time now);

// Empty if a validator would accept the reply, else what is wrong with it. It checks the signatures
// of all RRsets in the zones, except unsigned ones in the additional section, and the NSEC records
// where the answer ends without data.
std::string FindValidationError(Octets reply, const AnswerConfig& config, absl::Time now);

}  // namespace pharos::dns
