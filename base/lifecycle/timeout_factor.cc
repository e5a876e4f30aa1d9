#include "base/lifecycle/timeout_factor.h"

#include <cstdlib>

#include "absl/strings/numbers.h"
#include "base/log/log.h"

namespace pharos {

int TimeoutFactor() {
  static const int factor = [] {
    constexpr char kName[] = "PHAROS_TEST_TIMEOUT_FACTOR";
    const char* const text = std::getenv(kName);
    int value = 1;
    if (text == nullptr || (absl::SimpleAtoi(text, &value) && value >= 1 && value <= 100)) {
      return value;
    }
    PHAROS_LOG(kWarn, "agent", "Ignoring %s: it is \"%s\"; expected 1 to 100", kName, text);
    return 1;
  }();
  return factor;
}

}  // namespace pharos
