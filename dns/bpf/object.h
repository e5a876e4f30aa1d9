// A compiled BPF object with its programs and maps. One thread, except where noted.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/octets.h"
#include "base/sockets/ip_address.h"
#include "dns/bpf/flow.h"

struct bpf_object;
struct ring_buffer;

namespace pharos::dns {

// What the kernel has said about the last failed netlink request of libbpf on this thread.
std::string TakeKernelMessage();

// The clock of BPF programs: CLOCK_MONOTONIC without the offset of a time namespace. Any thread.
uint64_t KernelNowNs();

BpfEndpoint EndpointOf(const SocketAddress& address);

absl::Status UpdateBpfMap(int map, const void* key, const void* value);
// The sum of one element of a per-CPU array of 64-bit numbers.
uint64_t SumOverCpus(int map, uint32_t index);

class BpfObject {
 public:
  static absl::StatusOr<std::unique_ptr<BpfObject>> Open(Octets compiled);
  ~BpfObject();
  BpfObject(const BpfObject&) = delete;
  BpfObject& operator=(const BpfObject&) = delete;

  // These three before Load.
  void SetEntries(const char* map, uint32_t entries);
  void SkipProgram(const char* name);
  // Takes the maps whose names begin with `prefix` from `other`, which is loaded and may belong to
  // another thread. If that is null, they are not created.
  absl::Status ShareMaps(std::string_view prefix, const BpfObject* other);

  // The error quotes the kernel.
  absl::Status Load();

  // Descriptors, which the object owns.
  int Program(const char* name) const;
  int Map(const char* name) const;
  // The elements of an array with BPF_F_MMAPABLE, for as long as the object lives.
  template <typename Element>
  absl::StatusOr<std::span<Element>> MapIntoMemory(const char* name) {
    const absl::StatusOr<MutableOctets> bytes = MapBytes(name);
    if (!bytes.ok()) return bytes.status();
    return std::span(reinterpret_cast<Element*>(bytes->data()), bytes->size() / sizeof(Element));
  }

  // At most one ring buffer of an object can be read. Its map is readable while it has records.
  absl::Status OpenRing(const char* name);
  template <typename Record>
  std::vector<Record> TakeFromRing(size_t count_max) {
    std::vector<Record> records;
    ReadRing([&](const void* record) {
      records.push_back(*static_cast<const Record*>(record));
      return records.size() < count_max;
    });
    return records;
  }

 private:
  using RingReader = std::function<bool(const void* record)>;  // Returns whether to go on.

  explicit BpfObject(bpf_object* object) : object_(object) {}
  absl::StatusOr<MutableOctets> MapBytes(const char* name);
  void ReadRing(RingReader reader);

  bpf_object* const object_;
  std::vector<MutableOctets> mapped_;
  ring_buffer* ring_ = nullptr;
  RingReader ring_reader_;
};

}  // namespace pharos::dns
