#include "dns/kernel_cache/other_programs.h"

#include <bpf/bpf.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <span>

#include "absl/strings/str_cat.h"
#include "dns/kernel_cache/attachments.h"

namespace pharos::dns {
namespace {

constexpr size_t kTcxProgramsMax = 64;  // The kernel's limit for one direction.
constexpr size_t kKnownProgramsMax = 16384;

// Only CAP_SYS_ADMIN may ask for the name of a tcx program. So an agent listens on an abstract Unix
// socket for each of its programs, which belongs to the network namespace and ends with the agent.
template <typename Call>
Socket OpenAnnouncement(uint32_t id, Call call) {
  Socket opened(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  const size_t size = absl::StrCat("pharos-kernel-cache-", id).copy(address.sun_path + 1, 64);
  const auto length = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + size);
  if (call(opened.fd(), reinterpret_cast<sockaddr*>(&address), length) != 0) return Socket();
  return opened;
}

}  // namespace

OtherPrograms::OtherPrograms(const BpfObject& object) {
  for (const char* const name : {"pharos_in", "pharos_out", "pharos_lo_in", "pharos_lo_out"}) {
    bpf_prog_info info{};
    uint32_t size = sizeof info;
    if (bpf_obj_get_info_by_fd(object.Program(name), &info, &size) != 0) continue;
    own_.push_back(info.id);
    // If this fails, other agents stand aside for us.
    (void)listen(announcements_.emplace_back(OpenAnnouncement(info.id, bind)).fd(), SOMAXCONN);
  }
}

bool OtherPrograms::IsOfKernelCache(uint32_t id) {
  if (std::ranges::find(own_, id) != own_.end()) return true;
  if (is_of_other_agent_.size() > kKnownProgramsMax) is_of_other_agent_.clear();
  const auto [known, is_new] = is_of_other_agent_.try_emplace(id);
  if (is_new) {
    ucred peer{};
    socklen_t size = sizeof peer;
    known->second = getsockopt(OpenAnnouncement(id, connect).fd(), SOL_SOCKET, SO_PEERCRED, &peer,
                               &size) == 0 &&
                    (peer.uid == 0 || peer.uid == geteuid());
  }
  return known->second;
}

std::string OtherPrograms::FindTcx(const Link& link) {
  for (const int type : {kTcxIngress, kTcxIngress + 1}) {
    std::array<uint32_t, kTcxProgramsMax> ids{};
    uint32_t count = ids.size();
    const int error = -bpf_prog_query(link.index, static_cast<bpf_attach_type>(type), 0, nullptr,
                                      ids.data(), &count);
    // The kernel has no tcx, the hook has never had a program, or the interface is gone.
    if (error == EINVAL || error == ENOENT || error == ENODEV) continue;
    if (error != 0) {
      return absl::StrCat("the tcx programs of ", link.name,
                          " cannot be listed: ", std::strerror(error));
    }
    for (const uint32_t id : std::span(ids).first(count)) {
      if (!IsOfKernelCache(id))
        return absl::StrCat(link.name, " has another tcx program (ID ", id, ")");
    }
  }
  return "";
}

std::string OtherPrograms::FindFilter(Netlink& netlink, const Link& link) {
  const absl::StatusOr<std::vector<std::string>> names = netlink.ListFilters(link.index);
  if (!names.ok()) {
    return absl::StrCat("the tc filters of ", link.name,
                        " cannot be listed: ", names.status().message());
  }
  for (const std::string& name : *names) {
    if (!name.starts_with("pharos_"))
      return absl::StrCat(link.name, " has another tc filter (", name, ")");
  }
  return "";
}

}  // namespace pharos::dns
