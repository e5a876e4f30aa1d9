#include "agent/listen/host_lookups.h"

#include <netdb.h>
#include <pthread.h>

#include <algorithm>
#include <cstring>
#include <thread>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kLookupTick = absl::Seconds(1);
constexpr absl::Duration kLookupRetryMax = absl::Seconds(4);
constexpr absl::Duration kLookupRefresh = absl::Seconds(30);
constexpr size_t kHostAddressesMax = 16;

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

// Blocks.
HostLookups::Addresses LookUpHost(const std::string& name) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_DGRAM;
  addrinfo* found = nullptr;
  if (const int error = getaddrinfo(name.c_str(), nullptr, &hints, &found); error != 0) {
    found = name.ends_with('.') ? LookUpWithoutFinalDot(name, hints) : nullptr;
    if (found == nullptr) {
      return absl::UnavailableError(absl::StrFormat("its lookup failed: %s", gai_strerror(error)));
    }
  }
  std::map<std::string, IpAddress> v4, v6;  // By text: each once, in an order that stays.
  for (const addrinfo* entry = found; entry != nullptr; entry = entry->ai_next) {
    sockaddr_storage storage{};
    std::memcpy(&storage, entry->ai_addr, std::min<size_t>(entry->ai_addrlen, sizeof storage));
    const IpAddress ip = SocketAddress::FromSockaddr(storage).ip;
    (ip.is_v4() ? v4 : v6).emplace(ip.ToString(), ip);
  }
  freeaddrinfo(found);
  std::vector<IpAddress> addresses;
  for (const auto& [text, ip] : v4.empty() ? v6 : v4) {
    if (addresses.size() < kHostAddressesMax) addresses.push_back(ip);
  }
  return addresses;
}

}  // namespace

HostLookups::HostLookups(Loop& loop, std::function<void()> changed)
    : changed_(std::move(changed)),
      mailbox_(std::make_shared<LoopMailbox>(loop)),
      timer_(loop.uv()) {}

HostLookups::~HostLookups() { mailbox_->Close(); }

HostLookups::Addresses HostLookups::Find(const std::string& name) {
  if (hosts_.empty()) timer_.Every(kLookupTick, [this] { OnTick(); });
  const auto [entry, added] = hosts_.try_emplace(name);
  if (added) Start(name, entry->second);
  return entry->second.addresses;
}

void HostLookups::KeepOnly(const std::set<std::string>& names) {
  std::erase_if(hosts_, [&names](const auto& entry) { return !names.contains(entry.first); });
  if (hosts_.empty()) timer_.Cancel();
}

bool HostLookups::IsWaiting() const {
  return std::ranges::any_of(hosts_, [](const auto& entry) { return !entry.second.has_result; });
}

void HostLookups::RetryNow() {
  for (auto& [name, host] : hosts_) {
    if (!host.addresses.ok() && !host.in_flight) Start(name, host);
  }
}

// A thread of its own rather than libuv's pool: a loop cannot end while it has a request there, and
// a lookup that gets no reply would delay the agent's stop by the resolver's timeouts.
void HostLookups::Start(const std::string& name, Host& host) {
  host.in_flight = true;
  std::thread([this, name, mailbox = mailbox_] {
    pthread_setname_np(pthread_self(), "host-lookup");
    LoopMailbox::Post(mailbox, [this, name, found = LookUpHost(name)] { Finish(name, found); });
  }).detach();
}

void HostLookups::Finish(const std::string& name, Addresses found) {
  const auto entry = hosts_.find(name);
  if (entry == hosts_.end()) return;
  Host& host = entry->second;
  host.in_flight = false;
  host.has_result = true;
  host.retry_interval = found.ok()
                            ? absl::ZeroDuration()
                            : std::clamp(2 * host.retry_interval, kLookupTick, kLookupRetryMax);
  host.wait = found.ok() ? kLookupRefresh : host.retry_interval;
  if (found == host.addresses || (!found.ok() && host.addresses.ok())) return;
  host.addresses = std::move(found);
  changed_();
}

void HostLookups::OnTick() {
  for (auto& [name, host] : hosts_) {
    host.wait -= kLookupTick;
    if (!host.in_flight && host.wait <= absl::ZeroDuration()) Start(name, host);
  }
}

}  // namespace pharos::agent
