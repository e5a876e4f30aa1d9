// What programs.bpf.c and the generator share. Valid as C and as C++.
#pragma once

enum {
  kFirstClientPort = 10000,
  kClientPorts = 2000,
  kGroups = 2,      // The clients of group G have addresses whose second byte is G modulo 2.
  kTruncated = 16,  // An outcome is this or an RCODE.
  kOutcomes = 17,
};
