// Host lookups in a static program; linked only there, with --wrap=getaddrinfo. glibc would load
// the NSS modules of the machine, which crash when they are from another version of it.

#include <netdb.h>
#include <nss.h>

#include "base/files/file.h"
#include "base/machine/name_service.h"

// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming): the linker's names.
extern "C" int __real_getaddrinfo(const char* name, const char* service, const addrinfo* hints,
                                  addrinfo** found);

namespace pharos {
namespace {

[[gnu::constructor]] void UseBuiltInSources() {
  __nss_configure_lookup("hosts", "files dns");
  for (const char* database : {"passwd", "group", "initgroups", "services", "protocols"}) {
    __nss_configure_lookup(database, "files");
  }
}

// Null if the machine's other sources do not have the name either.
addrinfo* AskOtherSources(const char* name, const char* service, addrinfo hints) {
  const std::string nsswitch = ReadFile("/etc/nsswitch.conf", size_t{1} << 16).value_or("");
  if (!NeedsNssModule(nsswitch, "hosts")) return nullptr;
  const std::vector<std::string> addresses = GetentHost(name).value_or(std::vector<std::string>());
  hints.ai_flags |= AI_NUMERICHOST;
  // glibc frees a list entry by entry, so lists can be joined.
  addrinfo* first = nullptr;
  addrinfo** end = &first;
  for (const std::string& address : addresses) {
    if (__real_getaddrinfo(address.c_str(), service, &hints, end) != 0) *end = nullptr;
    while (*end != nullptr) end = &(*end)->ai_next;
  }
  return first;
}

}  // namespace
}  // namespace pharos

extern "C" int __wrap_getaddrinfo(const char* name, const char* service, const addrinfo* hints,
                                  addrinfo** found) {
  const int error = __real_getaddrinfo(name, service, hints, found);
  const addrinfo asked = hints == nullptr ? addrinfo{} : *hints;
  if (error == 0 || name == nullptr || (asked.ai_flags & AI_NUMERICHOST) != 0) return error;
  *found = pharos::AskOtherSources(name, service, asked);
  return *found == nullptr ? error : 0;
}
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)
