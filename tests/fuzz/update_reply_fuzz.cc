// Replies of a primary that the zone is written to. The first octet says to which message of the
// updater it is given, with that message's id.
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "base/check.h"
#include "base/testing/manual_clock.h"
#include "dns/transfer/zone_updater.h"

using namespace pharos;       // NOLINT(google-build-using-namespace): the target is all of it.
using namespace pharos::dns;  // NOLINT(google-build-using-namespace): as well.

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (const auto marked = MarkedRecord::FromMarker({reinterpret_cast<const char*>(data), size})) {
    CHECK(MarkedRecord::FromMarker(marked->ToMarker()) == marked);
  }
  if (size < 13) return 0;
  const ManualClock clock;
  MonotonicTime now = clock.Monotonic();
  ZoneUpdater updater(*Name::FromText("example."), *Name::FromText("svc.example."), "dc1",
                      std::nullopt, clock, 1);
  updater.Change({.removed = {},
                  .added = {{std::string("\3web", 4), std::make_shared<const ZoneRecords>(
                                                          ZoneRecords{{RrType::kA, 0, "abcd"}})}}});
  std::vector<uint8_t> reply(data + 1, data + size);
  for (int i = 0; i < 12; ++i) {
    const std::vector<std::vector<uint8_t>> messages = updater.TakeMessages(now);
    if (messages.empty()) now = updater.next_due();
    for (const std::vector<uint8_t>& message : messages) {
      CHECK(message.size() <= 65535);
      std::vector<uint8_t> answer = message;
      answer[2] |= 0x80;
      if (i >= (data[0] & 7)) answer = reply;
      answer[0] = message[0], answer[1] = message[1];
      updater.OnResponse(answer, now);
    }
  }
  return 0;
}
