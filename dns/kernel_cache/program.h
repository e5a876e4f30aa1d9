// The loaded tc programs of the kernel cache (program.bpf.c) with their maps. One thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/sockets/cidr.h"
#include "dns/bpf/cache_types.h"
#include "dns/bpf/object.h"
#include "dns/kernel_cache/table.h"
#include "dns/transport/server.h"

namespace pharos::dns {

class KernelProgram {
 public:
  // The error quotes the kernel.
  static absl::StatusOr<std::unique_ptr<KernelProgram>> Load(size_t bytes);

  const BpfObject& object() const { return *object_; }
  KernelTable& table() { return *table_; }

  // The server's UDP sockets, whose responses admit clients. They are never taken away.
  absl::Status AddSockets(std::span<const Server::UdpSocket> sockets);
  // Who may ask for external names; nullopt: everybody. Nobody may while it is changed.
  absl::Status SetRecursionNetworks(const std::optional<std::vector<Cidr>>& networks);
  // The links on which the programs may answer, by index, and the addresses (as bytes) for which
  // they may not. A change makes them forget their clients. After an error, links are missing.
  absl::Status SetLinks(const std::map<uint32_t, CacheLink>& links,
                        const std::set<std::string>& balanced);
  // With what the programs have noted there. All zeros unless they may answer on this link.
  CacheLink GetLink(uint32_t index) const;

  // Readable while there are reports.
  int reports_descriptor() const { return object_->Map("cache_reports"); }
  std::vector<CacheReport> TakeReports(size_t count_max) {
    return object_->TakeFromRing<CacheReport>(count_max);
  }
  // `counter` is that of an entry, or a CacheCounter.
  uint64_t Count(uint32_t counter) const {
    return SumOverCpus(object_->Map("cache_counters"), counter);
  }

 private:
  KernelProgram() = default;
  absl::Status SetBalanced(const std::set<std::string>& balanced);

  std::unique_ptr<BpfObject> object_;
  std::optional<KernelTable> table_;
  std::vector<CacheNetwork> networks_;
  std::map<uint32_t, CacheLink> links_;
  std::set<std::string> balanced_;
};

}  // namespace pharos::dns
