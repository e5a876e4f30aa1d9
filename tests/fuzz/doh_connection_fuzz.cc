// What a client sends on a DoH connection. The first byte chooses the version of HTTP, the size of
// the pieces, and whether responses are late or large.
#include <nghttp2/nghttp2.h>

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "dns/wire/types.h"
#include "http/doh/doh_framing.h"

namespace pharos::http {
namespace {

void ServeConnection(uint8_t choices, std::string_view bytes) {
  const bool is_http2 = (choices & 1) != 0, is_late = (choices & 2) != 0;
  const size_t repeats = (choices & 4) != 0 ? 1000 : 1, piece = size_t{1} << (choices >> 4);
  const std::vector<Cidr> proxies = {Cidr::Parse("0.0.0.0/8").value_or(Cidr())};
  const RealClock clock;
  Counter rejected;
  const std::unique_ptr<dns::Framing> framing =
      MakeDohFraming(is_http2 ? "h2" : "", {IpAddress(), proxies, rejected}, clock);
  std::string input = is_http2 ? NGHTTP2_CLIENT_MAGIC : "", output;
  std::vector<std::pair<uint32_t, std::string>> waiting;
  const auto respond = [&] {
    for (const auto& [id, response] : std::exchange(waiting, {})) {
      framing->Respond(id, AsOctets(response), output);
    }
  };
  for (size_t round = 0; !bytes.empty() && !framing->ended(); ++round) {
    input += bytes.substr(0, piece);
    bytes.remove_prefix(std::min(piece, bytes.size()));
    std::string_view rest = input;
    while (const std::optional<dns::FramedQuery> query = framing->Next(rest, output)) {
      const std::string_view message = AsText(query->message);
      CHECK(message.size() >= dns::kHeaderOctets && message.size() <= dns::kMessageOctetsMax);
      std::string& response = waiting.emplace_back(query->request_id, "").second;
      const bool is_dropped = (message[2] & 0x80) != 0;
      for (size_t i = 0; !is_dropped && i < repeats && response.size() < 32768; ++i)
        response += message;
      if (!is_late) respond();
    }
    input.erase(0, input.size() - rest.size());
    if (round % 4 == 3) respond();
    framing->Flush(output);
    output.clear();
  }
  respond();
  framing->SayGoodbye(output);
  CHECK(!is_http2 || framing->ended());
}

}  // namespace
}  // namespace pharos::http

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size > 0) pharos::http::ServeConnection(data[0], pharos::AsText({data + 1, size - 1}));
  return 0;
}
