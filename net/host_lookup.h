// Looks up host names as other programs on the machine do (nsswitch.conf), without one slow name
// delaying another or the end of a loop.
//
// Each name has a thread of its own while it is looked up. libuv's pool runs four lookups at a time
// and cannot abandon one; c-ares does not know the NSS modules, such as myhostname.
#pragma once

#include <netinet/in.h>
#include <uv.h>

#include <functional>
#include <memory>
#include <string>
#include <vector>
#include "base/threads/uv_handle.h"

namespace pharos {

struct HostAddresses {
  int error = 0;                            // Of getaddrinfo.
  std::vector<sockaddr_storage> addresses;  // In the system's order, with port 0.
};

// Blocks.
HostAddresses LookUpHostNow(const std::string& name);

// One lookup. Created and destroyed on the loop's thread.
class HostLookup {
 public:
  // More names at a time fail with EAI_AGAIN. Lookups of the same name share a thread.
  static constexpr size_t kNamesMax = 2048;
  using Done = std::function<void(HostAddresses)>;

  // `done` is called once, later, and may destroy this.
  HostLookup(uv_loop_t* loop, const std::string& name, Done done);
  // Returns at once; `done` is not called any more.
  ~HostLookup();
  HostLookup(const HostLookup&) = delete;
  HostLookup& operator=(const HostLookup&) = delete;

 private:
  struct Table;
  static Table& TheTable();
  static void Deliver(const std::string& name, const HostAddresses& found);

  const std::string name_;
  Done done_;
  UvHandle<uv_async_t> wake_;
  HostAddresses found_;  // Under the table's mutex.
};

}  // namespace pharos
