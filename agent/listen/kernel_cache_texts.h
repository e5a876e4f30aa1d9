// The state of the kernel cache as a section of `Stats` in /v1/agent/self, and back.
#pragma once

#include <map>
#include <string>

#include "dns/kernel_cache/status.h"

namespace pharos::agent {

inline constexpr char kKernelCacheSection[] = "kernel_cache";

// Has what `pharos doctor` shows; the metrics have the rest.
std::map<std::string, std::string> KernelCacheTextsOf(const dns::KernelCacheStatus& status);
dns::KernelCacheStatus KernelCacheStatusOf(std::map<std::string, std::string> texts);

}  // namespace pharos::agent
