// Polls a socket for input, also past an error.
#pragma once

#include <uv.h>

#include "base/check.h"

namespace pharos {

// Calls `kRead` on the handle's `data` when the socket is readable or has an error, which reading
// clears. libuv alone would stop polling at the first error.
template <typename Owner, void (Owner::*kRead)()>
void PollReadable(uv_poll_t* poll) {
  CHECK(uv_poll_start(poll, UV_READABLE, [](uv_poll_t* ready, int error, int) {
          if (error != 0) PollReadable<Owner, kRead>(ready);
          (static_cast<Owner*>(ready->data)->*kRead)();
        }) == 0);
}

}  // namespace pharos
