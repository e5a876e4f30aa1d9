#include "dns/xdp/program.h"

#include <bpf/bpf.h>
#include <bpf/libbpf.h>
#include <linux/if_link.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/status_macros.h"
#include "dns/xdp_program_object.h"

namespace pharos::dns {
namespace {

constexpr char kPlainProgram[] = "pharos_dns", kCachedProgram[] = "pharos_cached";

// A failed BPF link comes without the driver's message, so the same is tried over netlink.
std::string ExplainAttachFailure(int link_index, int program, uint32_t mode) {
  TakeKernelMessage();
  if (bpf_xdp_attach(link_index, program, mode | XDP_FLAGS_UPDATE_IF_NOEXIST, nullptr) == 0) {
    bpf_xdp_attach_opts options{};
    options.sz = sizeof options;
    options.old_prog_fd = program;
    bpf_xdp_detach(link_index, mode, &options);
  }
  return TakeKernelMessage();
}

bpf_prog_info ReadProgramInfo(int program) {
  bpf_prog_info info{};
  uint32_t size = sizeof info;
  return bpf_obj_get_info_by_fd(program, &info, &size) == 0 ? info : bpf_prog_info{};
}

bool EndpointIsBefore(const BpfEndpoint& a, const BpfEndpoint& b) {
  return std::memcmp(&a, &b, sizeof a) < 0;
}

// Each address also gets an entry with port 0.
std::vector<BpfEndpoint> KeysOf(std::span<const SocketAddress> endpoints) {
  std::vector<BpfEndpoint> keys;
  for (const SocketAddress& endpoint : endpoints) {
    keys.push_back(EndpointOf({.ip = endpoint.ip, .port = 0}));
    keys.push_back(EndpointOf(endpoint));
  }
  std::ranges::sort(keys, EndpointIsBefore);
  return keys;
}

}  // namespace

std::string ReadXdpProgramName(uint32_t id) {
  const Socket program(std::max(bpf_prog_get_fd_by_id(id), -1));
  return program.fd() < 0 ? "" : ReadProgramInfo(program.fd()).name;
}

absl::StatusOr<std::unique_ptr<XdpProgram>> XdpProgram::Load(const BpfObject* cache) {
  std::unique_ptr<XdpProgram> program(new XdpProgram);
  ASSIGN_OR_RETURN(program->object_, BpfObject::Open(kXdpProgramObject));
  BpfObject& object = *program->object_;
  object.SkipProgram(cache == nullptr ? kCachedProgram : kPlainProgram);
  RETURN_IF_ERROR(object.ShareMaps("cache_", cache));
  if (absl::Status loaded = object.Load(); !loaded.ok()) {
    if (cache == nullptr) return loaded;
    return Load(nullptr);
  }
  program->has_cache_ = cache != nullptr;
  program->program_ = object.Program(cache == nullptr ? kPlainProgram : kCachedProgram);
  program->id_ = ReadProgramInfo(program->program_).id;
  RETURN_IF_ERROR(object.OpenRing("lookups"));
  return program;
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
  settings_.generation = generation;
  std::memcpy(settings_.mac, mac.data(), mac.size());
  return WriteSettings();
}

absl::Status XdpProgram::SetMayTransmit(bool may_transmit) {
  settings_.may_transmit = may_transmit ? 1 : 0;
  return WriteSettings();
}

absl::Status XdpProgram::WriteSettings() {
  const uint32_t first = 0;
  return UpdateBpfMap(Map("settings"), &first, &settings_);
}

absl::Status XdpProgram::SetEndpoints(std::span<const SocketAddress> endpoints) {
  std::vector<BpfEndpoint> keys = KeysOf(endpoints);
  const int map = Map("endpoints");
  for (const BpfEndpoint& old : endpoints_) {
    if (!std::ranges::binary_search(keys, old, EndpointIsBefore)) bpf_map_delete_elem(map, &old);
  }
  endpoints_ = std::move(keys);
  const uint32_t unused = 0;
  for (const BpfEndpoint& key : endpoints_) RETURN_IF_ERROR(UpdateBpfMap(map, &key, &unused));
  return absl::OkStatus();
}

absl::Status XdpProgram::SetSocket(uint32_t queue, int descriptor) {
  return UpdateBpfMap(Map("sockets"), &queue, &descriptor);
}

absl::Status XdpProgram::SetNextHop(const BpfFlow& client, const XdpNextHop& hop) {
  return UpdateBpfMap(Map("next_hops"), &client, &hop);
}

int XdpProgram::lookups_descriptor() const { return Map("lookups"); }

std::vector<XdpLookup> XdpProgram::TakeLookups(size_t count_max) {
  return object_->TakeFromRing<XdpLookup>(count_max);
}

std::array<uint64_t, kXdpPassReasons> XdpProgram::CountPassed() const {
  std::array<uint64_t, kXdpPassReasons> counts{};
  for (uint32_t reason = 0; reason < counts.size(); ++reason) {
    counts[reason] = SumOverCpus(Map("passed"), reason);
  }
  return counts;
}

}  // namespace pharos::dns
