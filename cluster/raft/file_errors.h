// The cause of libraft's last failure to read or write a file. libraft keeps it in a buffer of the
// request, and frees that before it reports the failure.
#pragma once

#include <string>

namespace pharos::cluster {

// Empty if there was none since the last call. Any thread.
std::string TakeLibraftFileError();

}  // namespace pharos::cluster
