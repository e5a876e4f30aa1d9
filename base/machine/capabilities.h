// Linux capabilities of this process, and what the programs that it starts inherit of them.
#pragma once

#include <cstdint>

namespace pharos {

// Bit N is set if the calling thread has capability N.
uint64_t EffectiveCapabilities();

// Makes a permitted capability effective for the calling thread. Does nothing if it is not
// permitted.
void RaiseCapability(int capability);

// From now on, DropCapabilitiesForChild takes effect. Any thread.
void KeepCapabilitiesFromChildren();

// While it lives, a program that this thread starts gets no ambient capabilities. That is so after
// KeepCapabilitiesFromChildren, or if CAP_BPF is among them; other operators grant capabilities on
// purpose, such as CAP_NET_RAW for `ping` in a check. They are restored afterwards, as the agent
// needs them to restart itself.
class DropCapabilitiesForChild {
 public:
  DropCapabilitiesForChild();
  ~DropCapabilitiesForChild();
  DropCapabilitiesForChild(const DropCapabilitiesForChild&) = delete;
  DropCapabilitiesForChild& operator=(const DropCapabilitiesForChild&) = delete;

 private:
  uint64_t dropped_ = 0;
};

}  // namespace pharos
