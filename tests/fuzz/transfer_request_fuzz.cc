// Questions for the zone, with and without signatures, and answers to NOTIFY: whatever comes, what
// is read is within the message, and nobody without the key is believed.
#include <cstddef>
#include <cstdint>

#include "base/check.h"
#include "base/testing/manual_clock.h"
#include "dns/transfer/notify.h"
#include "dns/transfer/requests.h"
#include "dns/transfer/transfer.h"
#include "dns/wire/tsig.h"

using namespace pharos;       // NOLINT(google-build-using-namespace): the target is all of it.
using namespace pharos::dns;  // NOLINT(google-build-using-namespace): as well.

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static const TsigKey key = *TsigKey::Parse("xfr:c2VjcmV0");
  const ManualClock clock;
  const MonotonicTime now = clock.Monotonic();
  const Octets message(data, size);
  ReadIxfrSerial(message);
  ReadSerial(message);
  const FoundTsig found = FindTsig(message);
  CHECK(!found.malformed || !found.record);
  if (found.record) {
    CHECK(found.record->offset < size);
    // A good signature by chance would be news.
    CHECK(TsigContext(key).Check(message, *found.record, clock.Now()) != TsigError::kNone);
  }
  Notifier notifier(*Name::FromText("consul."), {*NotifyTarget::Parse("192.0.2.1 xfr", {key})},
                    clock, 1);
  notifier.Announce("soa", now);
  notifier.TakeDue(now);
  notifier.OnMessage(*ParseSocketAddress("192.0.2.1:53", 53), message, now);
  CHECK(notifier.counts().answered == 0);
  return 0;
}
