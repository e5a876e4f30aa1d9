#include "dns/kernel_cache/program.h"

#include <bpf/bpf.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "dns/kernel_cache_program_object.h"

namespace pharos::dns {

absl::StatusOr<std::unique_ptr<KernelProgram>> KernelProgram::Load(size_t bytes) {
  std::unique_ptr<KernelProgram> program(new KernelProgram);
  ASSIGN_OR_RETURN(program->object_, BpfObject::Open(kKernelCacheProgramObject));
  BpfObject& object = *program->object_;
  const KernelTable::Size size = KernelTable::Size::For(bytes);
  object.SetEntries("cache_buckets", size.buckets);
  object.SetEntries("cache_segments", size.segments);
  RETURN_IF_ERROR(object.Load());
  RETURN_IF_ERROR(object.OpenRing("cache_reports"));
  ASSIGN_OR_RETURN(const auto shared, object.MapIntoMemory<CacheShared>("cache_shared"));
  ASSIGN_OR_RETURN(const auto buckets, object.MapIntoMemory<CacheBucket>("cache_buckets"));
  ASSIGN_OR_RETURN(const auto segments, object.MapIntoMemory<CacheSegment>("cache_segments"));
  program->table_.emplace(shared.front(), buckets, segments, SecureRandomU64());
  return program;
}

absl::Status KernelProgram::AddSockets(std::span<const Server::UdpSocket> sockets) {
  for (const auto& [descriptor, address] : sockets) {
    uint64_t cookie = 0;
    socklen_t size = sizeof cookie;
    if (getsockopt(descriptor, SOL_SOCKET, SO_COOKIE, &cookie, &size) != 0) {
      return absl::ErrnoToStatus(errno, "cannot identify a DNS socket");
    }
    const bool is_wildcard = address.ip.IsUnspecified();
    const IpAddress ip =
        is_wildcard ? *IpAddress::Parse(address.ip.is_v4() ? "127.0.0.1" : "::1") : address.ip;
    const CacheSocket own{.endpoint = EndpointOf({.ip = ip, .port = address.port}),
                          .is_wildcard = is_wildcard ? 1U : 0U};
    RETURN_IF_ERROR(UpdateBpfMap(object_->Map("own_sockets"), &cookie, &own));
  }
  return absl::OkStatus();
}

absl::Status KernelProgram::SetRecursionNetworks(const std::optional<std::vector<Cidr>>& networks) {
  const int map = object_->Map("cache_networks");
  for (const CacheNetwork& old : networks_) bpf_map_delete_elem(map, &old);
  networks_.clear();
  if (!networks) networks_.push_back({});
  for (const Cidr& network : networks.value_or(std::vector<Cidr>())) {
    CacheNetwork& key = networks_.emplace_back();
    key.prefix_bits = 8 * sizeof key.ip_version + static_cast<uint32_t>(network.bits());
    key.ip_version = network.address().is_v4() ? 4 : 6;
    std::ranges::copy(network.address().octets(), key.address);
  }
  const uint32_t unused = 0;
  for (const CacheNetwork& key : networks_) RETURN_IF_ERROR(UpdateBpfMap(map, &key, &unused));
  return absl::OkStatus();
}

absl::Status KernelProgram::SetBalanced(const std::set<std::string>& balanced) {
  if (balanced.size() > kCacheBalancedMax) {
    return absl::ResourceExhaustedError(absl::StrCat("NAT spreads the queries for more than ",
                                                     kCacheBalancedMax, " addresses over servers"));
  }
  const auto key_of = [](const std::string& bytes) {
    CacheAddress key{};
    bytes.copy(reinterpret_cast<char*>(key.bytes), sizeof key.bytes);
    return key;
  };
  const int map = object_->Map("balanced");
  for (const std::string& old : std::exchange(balanced_, balanced)) {
    const CacheAddress key = key_of(old);
    bpf_map_delete_elem(map, &key);
  }
  const uint32_t unused = 0;
  for (const std::string& address : balanced) {
    const CacheAddress key = key_of(address);
    RETURN_IF_ERROR(UpdateBpfMap(map, &key, &unused));
  }
  return absl::OkStatus();
}

absl::Status KernelProgram::SetLinks(const std::map<uint32_t, CacheLink>& links,
                                     const std::set<std::string>& balanced) {
  const int map = object_->Map("links");
  const bool is_balancing_changed = balanced != balanced_;
  const size_t removed = std::erase_if(links_, [&](const auto& old) {
    const auto now = links.find(old.first);
    const bool stays = !is_balancing_changed && now != links.end() &&
                       std::memcmp(&now->second, &old.second, sizeof(CacheLink)) == 0;
    if (!stays) bpf_map_delete_elem(map, &old.first);
    return !stays;
  });
  const absl::Status status = is_balancing_changed ? SetBalanced(balanced) : absl::OkStatus();
  if (removed > 0 || is_balancing_changed) table_->ForgetClients();
  RETURN_IF_ERROR(status);
  for (const auto& [index, link] : links) {
    if (links_.contains(index)) continue;
    RETURN_IF_ERROR(UpdateBpfMap(map, &index, &link));
    links_[index] = link;
  }
  return absl::OkStatus();
}

CacheLink KernelProgram::GetLink(uint32_t index) const {
  CacheLink link{};
  return bpf_map_lookup_elem(object_->Map("links"), &index, &link) == 0 ? link : CacheLink{};
}

}  // namespace pharos::dns
