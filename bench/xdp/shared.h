// What programs.bpf.c and the generator share. Valid as C and as C++.
#pragma once

enum {
  kFirstClientPort = 10000,
  kClientPorts = 2000,
  kGroups = 2,  // The clients of group G have addresses whose second byte is G modulo 2.
  // The second byte of a query's ID has the RCODE and the number of answers that it must get.
  kRight = 0,
  kWrong = 1,
  kTruncated = 2,
  kOutcomes = 3,
  kFirstTime = 0,
  kLastTime = 1,
  kTimes = 2,
  kResponsesPerTime = 16,  // Reading the clock for each response would slow the server's core.
};
