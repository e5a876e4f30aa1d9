#include "net/host_lookup.h"

#include <netdb.h>

#include <cstring>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "base/mutex.h"
#include "base/threads/detached_thread.h"

namespace pharos {
namespace {

constexpr size_t kLookupStackBytes = size_t{512} << 10;

// The C library does not find a name with a final dot in /etc/hosts; Go, and so Consul, does.
// Returns null unless the name is found without the dot, and without a search domain.
addrinfo* LookUpWithoutFinalDot(const std::string& name, addrinfo hints) {
  hints.ai_flags = AI_CANONNAME;
  addrinfo* found = nullptr;
  const std::string relative = name.substr(0, name.size() - 1);
  if (getaddrinfo(relative.c_str(), nullptr, &hints, &found) != 0) return nullptr;
  if (absl::EqualsIgnoreCase(found->ai_canonname, relative)) return found;
  freeaddrinfo(found);
  return nullptr;
}

}  // namespace

HostAddresses LookUpHostNow(const std::string& name) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;  // One entry for each address.
  addrinfo* found = nullptr;
  if (const int error = getaddrinfo(name.c_str(), nullptr, &hints, &found); error != 0) {
    found = name.ends_with('.') ? LookUpWithoutFinalDot(name, hints) : nullptr;
    if (found == nullptr) return {.error = error, .addresses = {}};
  }
  HostAddresses result;
  for (const addrinfo* entry = found; entry != nullptr; entry = entry->ai_next) {
    if (entry->ai_addrlen > sizeof(sockaddr_storage)) continue;
    std::memcpy(&result.addresses.emplace_back(), entry->ai_addr, entry->ai_addrlen);
  }
  freeaddrinfo(found);
  return result;
}

struct HostLookup::Table {
  Mutex mutex;
  std::map<std::string, std::set<HostLookup*>> waiting
      ABSL_GUARDED_BY(mutex);  // By each name that has a thread.
};

HostLookup::Table& HostLookup::TheTable() {
  static Table* const table = new Table;  // Outlives the threads.
  return *table;
}

HostLookup::HostLookup(uv_loop_t* loop, const std::string& name, Done done)
    : name_(name), done_(std::move(done)) {
  wake_.Init(
      this, uv_async_init, loop, +[](uv_async_t* wake) {
        auto& self = *static_cast<HostLookup*>(wake->data);
        MutexLock lock(TheTable().mutex);
        HostAddresses found = std::move(self.found_);
        lock.Unlock();
        std::exchange(self.done_, nullptr)(std::move(found));
      });
  Table& table = TheTable();
  const MutexLock lock(table.mutex);
  if (table.waiting.contains(name) ||
      (table.waiting.size() < kNamesMax && RunDetached("host-lookup", kLookupStackBytes, [name] {
         Deliver(name, LookUpHostNow(name));
       }))) {
    table.waiting[name].insert(this);
    return;
  }
  found_.error = EAI_AGAIN;
  uv_async_send(wake_.get());
}

HostLookup::~HostLookup() {
  Table& table = TheTable();
  const MutexLock lock(table.mutex);
  if (const auto entry = table.waiting.find(name_); entry != table.waiting.end()) {
    entry->second.erase(this);
  }
}

void HostLookup::Deliver(const std::string& name, const HostAddresses& found) {
  Table& table = TheTable();
  const MutexLock lock(table.mutex);
  const auto entry = table.waiting.extract(name);
  for (HostLookup* const lookup : entry.mapped()) {
    lookup->found_ = found;
    uv_async_send(lookup->wake_.get());
  }
}

}  // namespace pharos
