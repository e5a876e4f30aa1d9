#include "agent/listen/host_lookups.h"

#include <netdb.h>

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kLookupTick = absl::Seconds(1);
constexpr absl::Duration kLookupRetryMax = absl::Seconds(4);
constexpr absl::Duration kLookupRefresh = absl::Seconds(30);
constexpr size_t kHostAddressesMax = 16;

HostLookups::Addresses ChooseAddresses(const HostAddresses& found) {
  if (found.error != 0) {
    return absl::UnavailableError(absl::StrFormat("lookup failed: %s", gai_strerror(found.error)));
  }
  std::map<std::string, IpAddress> v4, v6;  // By text: each once, in an order that stays.
  for (const sockaddr_storage& address : found.addresses) {
    const IpAddress ip = SocketAddress::FromSockaddr(address).ip;
    (ip.is_v4() ? v4 : v6).emplace(ip.ToString(), ip);
  }
  std::vector<IpAddress> addresses;
  for (const auto& [text, ip] : v4.empty() ? v6 : v4) {
    if (addresses.size() < kHostAddressesMax) addresses.push_back(ip);
  }
  return addresses;
}

}  // namespace

HostLookups::HostLookups(Loop& loop, std::function<void()> changed)
    : loop_(loop.uv()), changed_(std::move(changed)), timer_(loop.uv()) {}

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

void HostLookups::Start(const std::string& name, Host& host) {
  host.in_flight = std::make_unique<HostLookup>(
      loop_, name,
      [this, name](const HostAddresses& found) { Finish(name, ChooseAddresses(found)); });
}

void HostLookups::Finish(const std::string& name, Addresses found) {
  const auto entry = hosts_.find(name);
  if (entry == hosts_.end()) return;
  Host& host = entry->second;
  host.in_flight.reset();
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
