// libraft's public header, for C++. Only the engine includes it.
#pragma once

extern "C" {
#include <raft.h>
}
