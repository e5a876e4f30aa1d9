#include "base/machine/capabilities.h"

#include <linux/capability.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <atomic>

#include "base/check.h"

namespace pharos {
namespace {

constexpr unsigned long kCapabilitiesMax = 64;

std::atomic<bool> keeps_capabilities{false};

int ChangeAmbient(unsigned long operation, unsigned long capability) {
  return prctl(PR_CAP_AMBIENT, operation, capability, 0UL, 0UL);
}

}  // namespace

uint64_t EffectiveCapabilities() {
  __user_cap_header_struct header{.version = _LINUX_CAPABILITY_VERSION_3, .pid = 0};
  std::array<__user_cap_data_struct, 2> sets{};
  if (syscall(SYS_capget, &header, sets.data()) != 0) return 0;
  return uint64_t{sets[1].effective} << 32 | sets[0].effective;
}

void RaiseCapability(int capability) {
  __user_cap_header_struct header{.version = _LINUX_CAPABILITY_VERSION_3, .pid = 0};
  std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> sets{};
  if (syscall(SYS_capget, &header, sets.data()) != 0) return;
  sets.at(CAP_TO_INDEX(capability)).effective |= CAP_TO_MASK(capability);
  syscall(SYS_capset, &header, sets.data());
}

void KeepCapabilitiesFromChildren() { keeps_capabilities = true; }

DropCapabilitiesForChild::DropCapabilitiesForChild() {
  if (!keeps_capabilities && ChangeAmbient(PR_CAP_AMBIENT_IS_SET, CAP_BPF) != 1) return;
  for (unsigned long i = 0; i < kCapabilitiesMax; ++i) {
    if (ChangeAmbient(PR_CAP_AMBIENT_IS_SET, i) == 1) dropped_ |= uint64_t{1} << i;
  }
  CHECK(dropped_ == 0 || ChangeAmbient(PR_CAP_AMBIENT_CLEAR_ALL, 0) == 0);
}

DropCapabilitiesForChild::~DropCapabilitiesForChild() {
  for (unsigned long i = 0; i < kCapabilitiesMax; ++i) {
    if ((dropped_ >> i & 1) != 0) ChangeAmbient(PR_CAP_AMBIENT_RAISE, i);
  }
}

}  // namespace pharos
