// Hides the length of an encrypted response (RFC 7830, RFC 8467 section 4.1).
#pragma once

#include <cstddef>

#include "base/octets.h"

namespace pharos::dns {

inline constexpr size_t kResponsePaddingBlockOctets = 468;

// The response is the first `octets` of `buffer`. Adds a padding option, so that with `reserved`
// more bytes it is a multiple of the block size, or else as long as `buffer`. Returns the new
// length, which is the old one if the last record is not OPT or the option does not fit.
size_t PadResponse(MutableOctets buffer, size_t octets, size_t reserved);

}  // namespace pharos::dns
