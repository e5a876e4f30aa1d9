#include "dns/bpf/object.h"

#include <bpf/bpf.h>
#include <bpf/libbpf.h>
#include <netinet/in.h>
#include <sys/mman.h>
#include <uv.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <numeric>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "base/check.h"
#include "base/files/file.h"

namespace pharos::dns {
namespace {

thread_local std::string kernel_message;

int KeepKernelMessage(libbpf_print_level level, const char* format, va_list arguments) {
  if (level != LIBBPF_WARN) return 0;
  std::array<char, 512> buffer{};
  vsnprintf(buffer.data(), buffer.size(), format, arguments);
  constexpr std::string_view kMark = "Kernel error message: ";
  const std::string_view line = buffer.data();
  if (const size_t at = line.find(kMark); at != std::string_view::npos) {
    kernel_message = line.substr(at + kMark.size());
    absl::StripTrailingAsciiWhitespace(&kernel_message);
  }
  return 0;
}

bpf_map* FindMap(const bpf_object* object, const char* name) {
  bpf_map* const map = bpf_object__find_map_by_name(object, name);
  CHECK(map != nullptr);
  return map;
}

bpf_program* FindProgram(const bpf_object* object, const char* name) {
  bpf_program* const program = bpf_object__find_program_by_name(object, name);
  CHECK(program != nullptr);
  return program;
}

// The file begins with `monotonic SECONDS NANOSECONDS`. Kernels without time namespaces lack it.
int64_t ReadClockOffsetNs() {
  const std::vector<std::string> words =
      absl::StrSplit(ReadFile("/proc/self/timens_offsets", 4096).value_or(""),
                     absl::ByAnyChar(" \n"), absl::SkipEmpty());
  int64_t seconds = 0, nanoseconds = 0;
  const bool is_valid = words.size() >= 3 && absl::SimpleAtoi(words[1], &seconds) &&
                        absl::SimpleAtoi(words[2], &nanoseconds);
  return is_valid ? seconds * 1'000'000'000 + nanoseconds : 0;
}

}  // namespace

uint64_t KernelNowNs() {
  static const int64_t offset_ns = ReadClockOffsetNs();
  return uv_hrtime() - static_cast<uint64_t>(offset_ns);
}

std::string TakeKernelMessage() { return std::exchange(kernel_message, {}); }

BpfEndpoint EndpointOf(const SocketAddress& address) {
  BpfEndpoint endpoint{};
  std::ranges::copy(address.ip.octets(), endpoint.address);
  endpoint.port = htons(address.port);
  endpoint.ip_version = address.ip.is_v4() ? 4 : 6;
  return endpoint;
}

absl::Status UpdateBpfMap(int map, const void* key, const void* value) {
  const int error = -bpf_map_update_elem(map, key, value, BPF_ANY);
  return error == 0 ? absl::OkStatus() : absl::ErrnoToStatus(error, "cannot update a BPF map");
}

uint64_t SumOverCpus(int map, uint32_t index) {
  std::vector<uint64_t> by_cpu(static_cast<size_t>(libbpf_num_possible_cpus()));
  CHECK(bpf_map_lookup_elem(map, &index, by_cpu.data()) == 0);
  return std::accumulate(by_cpu.begin(), by_cpu.end(), uint64_t{0});
}

absl::StatusOr<std::unique_ptr<BpfObject>> BpfObject::Open(Octets compiled) {
  [[maybe_unused]] static const libbpf_print_fn_t before = libbpf_set_print(KeepKernelMessage);
  if (const int cpus = libbpf_num_possible_cpus(); cpus < 0) {
    return absl::ErrnoToStatus(-cpus, "cannot read /sys/devices/system/cpu/possible");
  }
  bpf_object* const object = bpf_object__open_mem(compiled.data(), compiled.size(), nullptr);
  if (object == nullptr) return absl::ErrnoToStatus(errno, "cannot read the BPF program");
  return std::unique_ptr<BpfObject>(new BpfObject(object));
}

BpfObject::~BpfObject() {
  ring_buffer__free(ring_);
  for (const MutableOctets bytes : mapped_) munmap(bytes.data(), bytes.size());
  bpf_object__close(object_);
}

void BpfObject::SetEntries(const char* map, uint32_t entries) {
  CHECK(bpf_map__set_max_entries(FindMap(object_, map), entries) == 0);
}

void BpfObject::SkipProgram(const char* name) {
  CHECK(bpf_program__set_autoload(FindProgram(object_, name), false) == 0);
}

absl::Status BpfObject::ShareMaps(std::string_view prefix, const BpfObject* other) {
  for (bpf_map* map = nullptr; (map = bpf_object__next_map(object_, map)) != nullptr;) {
    const char* const name = bpf_map__name(map);
    if (!std::string_view(name).starts_with(prefix)) continue;
    const int error = other == nullptr ? -bpf_map__set_autocreate(map, false)
                                       : -bpf_map__reuse_fd(map, other->Map(name));
    if (error != 0) return absl::ErrnoToStatus(error, "cannot share a BPF map");
  }
  return absl::OkStatus();
}

absl::Status BpfObject::Load() {
  const int error = -bpf_object__load(object_);
  return error == 0 ? absl::OkStatus()
                    : absl::ErrnoToStatus(error, "the kernel refuses the BPF program");
}

int BpfObject::Program(const char* name) const {
  return bpf_program__fd(FindProgram(object_, name));
}

int BpfObject::Map(const char* name) const { return bpf_map__fd(FindMap(object_, name)); }

absl::StatusOr<MutableOctets> BpfObject::MapBytes(const char* name) {
  const bpf_map* const map = FindMap(object_, name);
  const size_t size = size_t{bpf_map__value_size(map)} * bpf_map__max_entries(map);
  void* const bytes = mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_SHARED, bpf_map__fd(map), 0);
  if (bytes == MAP_FAILED) return absl::ErrnoToStatus(errno, "cannot map a BPF array");
  return mapped_.emplace_back(static_cast<uint8_t*>(bytes), size);
}

absl::Status BpfObject::OpenRing(const char* name) {
  const auto read = [](void* self, void* record, size_t) {
    // An error ends ring_buffer__consume.
    return static_cast<BpfObject*>(self)->ring_reader_(record) ? 0 : -EINTR;
  };
  ring_ = ring_buffer__new(Map(name), read, this, nullptr);
  return ring_ != nullptr ? absl::OkStatus() : absl::ErrnoToStatus(errno, "cannot map a BPF ring");
}

void BpfObject::ReadRing(RingReader reader) {
  ring_reader_ = std::move(reader);
  ring_buffer__consume(ring_);
  ring_reader_ = nullptr;
}

}  // namespace pharos::dns
