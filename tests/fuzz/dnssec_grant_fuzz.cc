// What a signing agent asks a server for, and what it reads from a server or its disk.

#include <cstddef>
#include <cstdint>
#include <string>

#include "agent/dnssec/grant.h"
#include "agent/dnssec/rollover.h"
#include "base/check.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace agent = pharos::agent;
  namespace dnssec = pharos::dnssec;
  static const dnssec::v1::Keys keys = agent::NewDnssecKeys().value();
  const std::string input(reinterpret_cast<const char*>(data), size);
  dnssec::v1::Signer signer;
  if (!signer.ParseFromString(input) || !agent::ValidateSigner(signer).ok()) signer.Clear();
  dnssec::v1::Grant grant =
      agent::MakeGrant(keys, signer, absl::Hours(1), absl::UnixEpoch()).value();
  CHECK(agent::ReadGrant(grant).ok());
  if (grant.MergeFromString(input)) agent::ReadGrant(grant).IgnoreError();
  return 0;
}
