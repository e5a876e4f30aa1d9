#include "dns/xdp/program.h"

#include <bpf/bpf.h>
#include <bpf/libbpf.h>
#include <linux/if_link.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <numeric>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "base/check.h"
#include "base/status_macros.h"
#include "dns/xdp_program_object.h"

namespace pharos::dns {
namespace {

// What libbpf has heard from the kernel in the current call.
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

// A failed BPF link comes without the driver's message, so the same is tried over netlink.
std::string ExplainAttachFailure(int link_index, int program, uint32_t mode) {
  kernel_message.clear();
  if (bpf_xdp_attach(link_index, program, mode | XDP_FLAGS_UPDATE_IF_NOEXIST, nullptr) == 0) {
    bpf_xdp_attach_opts options{};
    options.sz = sizeof options;
    options.old_prog_fd = program;
    bpf_xdp_detach(link_index, mode, &options);
  }
  return kernel_message;
}

bpf_prog_info ReadProgramInfo(int program) {
  bpf_prog_info info{};
  uint32_t size = sizeof info;
  return bpf_obj_get_info_by_fd(program, &info, &size) == 0 ? info : bpf_prog_info{};
}

absl::Status UpdateMap(int map, const void* key, const void* value) {
  const int error = -bpf_map_update_elem(map, key, value, BPF_ANY);
  return error == 0 ? absl::OkStatus() : absl::ErrnoToStatus(error, "cannot update a BPF map");
}

bool EndpointIsBefore(const XdpEndpoint& a, const XdpEndpoint& b) {
  return std::memcmp(&a, &b, sizeof a) < 0;
}

// Each address also gets an entry with port 0.
std::vector<XdpEndpoint> KeysOf(std::span<const SocketAddress> endpoints) {
  std::vector<XdpEndpoint> keys;
  for (const SocketAddress& endpoint : endpoints) {
    XdpEndpoint key{};
    std::ranges::copy(endpoint.ip.octets(), key.address);
    key.ip_version = endpoint.ip.is_v4() ? 4 : 6;
    keys.push_back(key);
    key.port = htons(endpoint.port);
    keys.push_back(key);
  }
  std::ranges::sort(keys, EndpointIsBefore);
  return keys;
}

}  // namespace

std::string ReadXdpProgramName(uint32_t id) {
  const Socket program(std::max(bpf_prog_get_fd_by_id(id), -1));
  return program.fd() < 0 ? "" : ReadProgramInfo(program.fd()).name;
}

absl::StatusOr<std::unique_ptr<XdpProgram>> XdpProgram::Load() {
  libbpf_set_print(KeepKernelMessage);
  if (const int cpus = libbpf_num_possible_cpus(); cpus < 0) {
    return absl::ErrnoToStatus(-cpus, "cannot read /sys/devices/system/cpu/possible");
  }
  std::unique_ptr<XdpProgram> program(new XdpProgram);
  bpf_object* const object =
      bpf_object__open_mem(kXdpProgramObject, sizeof kXdpProgramObject, nullptr);
  if (object == nullptr) return absl::ErrnoToStatus(errno, "cannot read the BPF program");
  program->object_ = object;
  if (const int error = -bpf_object__load(object); error != 0) {
    return absl::ErrnoToStatus(error, "the kernel refuses the BPF program");
  }
  program->program_ = bpf_program__fd(bpf_object__next_program(object, nullptr));
  program->id_ = ReadProgramInfo(program->program_).id;
  const auto take = [](void* context, void* request, size_t) {
    XdpProgram& self = *static_cast<XdpProgram*>(context);
    self.taken_.push_back(*static_cast<const XdpLookup*>(request));
    return self.taken_.size() < self.taken_max_ ? 0 : -EINTR;  // An error ends the call.
  };
  program->lookups_ = ring_buffer__new(program->Map("lookups"), take, program.get(), nullptr);
  if (program->lookups_ == nullptr) return absl::ErrnoToStatus(errno, "cannot map a BPF ring");
  return program;
}

XdpProgram::~XdpProgram() {
  ring_buffer__free(lookups_);
  bpf_object__close(object_);
}

int XdpProgram::Map(const char* name) const {
  const int map = bpf_object__find_map_fd_by_name(object_, name);
  CHECK(map >= 0);
  return map;
}

absl::Status XdpProgram::Attach(int link_index, bool generic) {
  bpf_link_create_opts options{};
  options.sz = sizeof options;
  options.flags = generic ? XDP_FLAGS_SKB_MODE : XDP_FLAGS_DRV_MODE;
  const int link = bpf_link_create(program_, link_index, BPF_XDP, &options);
  if (link >= 0) {
    link_ = Socket(link);
    return absl::OkStatus();
  }
  const std::string said = ExplainAttachFailure(link_index, program_, options.flags);
  return absl::Status(absl::ErrnoToStatusCode(-link),
                      said.empty() ? std::strerror(-link) : absl::StrCat("\"", said, "\""));
}

absl::Status XdpProgram::SetSettings(uint32_t generation, const MacAddress& mac) {
  const uint32_t first = 0;
  XdpSettings settings{};
  settings.generation = generation;
  std::ranges::copy(mac, settings.mac);
  return UpdateMap(Map("settings"), &first, &settings);
}

absl::Status XdpProgram::SetEndpoints(std::span<const SocketAddress> endpoints) {
  std::vector<XdpEndpoint> keys = KeysOf(endpoints);
  const int map = Map("endpoints");
  for (const XdpEndpoint& old : endpoints_) {
    if (!std::ranges::binary_search(keys, old, EndpointIsBefore)) bpf_map_delete_elem(map, &old);
  }
  endpoints_ = std::move(keys);
  const uint32_t unused = 0;
  for (const XdpEndpoint& key : endpoints_) RETURN_IF_ERROR(UpdateMap(map, &key, &unused));
  return absl::OkStatus();
}

absl::Status XdpProgram::SetSocket(uint32_t queue, int descriptor) {
  return UpdateMap(Map("sockets"), &queue, &descriptor);
}

absl::Status XdpProgram::SetNextHop(const XdpClient& client, const XdpNextHop& hop) {
  return UpdateMap(Map("next_hops"), &client, &hop);
}

int XdpProgram::lookups_descriptor() const { return Map("lookups"); }

std::vector<XdpLookup> XdpProgram::TakeLookups(size_t count_max) {
  taken_max_ = count_max;
  ring_buffer__consume(lookups_);
  return std::exchange(taken_, {});
}

std::array<uint64_t, kXdpPassReasons> XdpProgram::CountPassed() const {
  std::array<uint64_t, kXdpPassReasons> counts{};
  std::vector<uint64_t> by_cpu(static_cast<size_t>(libbpf_num_possible_cpus()));
  for (uint32_t reason = 0; reason < counts.size(); ++reason) {
    if (bpf_map_lookup_elem(Map("passed"), &reason, by_cpu.data()) != 0) continue;
    counts[reason] = std::accumulate(by_cpu.begin(), by_cpu.end(), uint64_t{0});
  }
  return counts;
}

}  // namespace pharos::dns
