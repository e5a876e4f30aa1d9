#include <array>
#include <string>

#include "absl/strings/escaping.h"
#include "base/octets.h"
#include "base/random.h"
#include "cli/client/command.h"

namespace pharos::agent {

// Prints a new key for the configuration's `encrypt`: base64 of 32 random octets.
int RunKeygen(Arguments arguments, const Streams& streams) {
  ParsedFlags parsed;
  const auto done = ReadCommandFlags(
      "Usage: pharos keygen\n\n  Generates a gossip encryption key for the `encrypt` setting.", {},
      arguments, streams, parsed);
  if (done) return *done;
  std::array<uint8_t, 32> key;
  SecureRandom(key);
  streams.out << absl::Base64Escape(std::string(AsText(key))) << "\n";
  return kExitOk;
}

}  // namespace pharos::agent
