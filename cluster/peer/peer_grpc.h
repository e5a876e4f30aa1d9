// The generated gRPC services between agents. Include this in place of the generated header, whose
// classes hide functions of their own bases.
#pragma once

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Woverloaded-virtual"
#include "proto/peer.grpc.pb.h"
#pragma GCC diagnostic pop
