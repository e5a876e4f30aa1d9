#include "dns/transport/framing.h"

#include "dns/wire/types.h"

namespace pharos::dns {

std::optional<FramedQuery> LengthFraming::Next(std::string_view& input, std::string&) {
  if (input.size() < kLengthOctets) return std::nullopt;
  const size_t octets = LoadU16(AsOctets(input).data());
  if (octets < kHeaderOctets) {
    // No message is so short; what follows cannot be trusted to begin where we think.
    ended_ = true;
    input = {};
    return std::nullopt;
  }
  if (input.size() < kLengthOctets + octets) return std::nullopt;
  const Octets message = AsOctets(input).subspan(kLengthOctets, octets);
  input.remove_prefix(kLengthOctets + octets);
  return FramedQuery{.message = message};
}

void LengthFraming::Respond(uint32_t, Octets message, std::string& output) {
  if (message.empty()) return;
  output.push_back(static_cast<char>(message.size() >> 8));
  output.push_back(static_cast<char>(message.size()));
  output.append(AsText(message));
}

}  // namespace pharos::dns
