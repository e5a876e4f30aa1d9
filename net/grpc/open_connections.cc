#include "net/grpc/open_connections.h"

#include <fcntl.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace pharos::net {
namespace {

// The user data of each entry, from lines like `tfd: 7 events: 18 data: 2a pos:0 ino:c7 sdev:8`.
std::optional<std::vector<uint64_t>> ReadEpollEntries(const Socket& fdinfo) {
  std::string text;
  std::array<char, 16384> buffer;
  while (const ssize_t bytes =
             pread(fdinfo.fd(), buffer.data(), buffer.size(), static_cast<off_t>(text.size()))) {
    if (bytes < 0) return std::nullopt;
    text.append(buffer.data(), static_cast<size_t>(bytes));
  }
  std::vector<uint64_t> ids;
  std::string_view previous;
  for (const absl::string_view word :
       absl::StrSplit(text, absl::ByAnyChar(" \n"), absl::SkipEmpty())) {
    if (uint64_t id = 0; previous == "data:" && absl::SimpleHexAtoi(word, &id)) ids.push_back(id);
    previous = {word.data(), word.size()};
  }
  return ids;
}

}  // namespace

absl::StatusOr<OpenConnections> OpenConnections::Create() {
  OpenConnections connections;
  connections.epoll_ = Socket(epoll_create1(EPOLL_CLOEXEC));
  if (connections.epoll_.fd() < 0) return absl::ErrnoToStatus(errno, "cannot create an epoll set");
  const std::string path = absl::StrCat("/proc/self/fdinfo/", connections.epoll_.fd());
  connections.fdinfo_ = Socket(open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (connections.fdinfo_.fd() < 0) return absl::ErrnoToStatus(errno, "cannot open " + path);
  // A sandbox may have the file, but not the list in it.
  if (const Socket probe(eventfd(0, EFD_CLOEXEC));
      !connections.Add(probe, {}) ||
      ReadEpollEntries(connections.fdinfo_) != std::vector<uint64_t>{0}) {
    return absl::UnimplementedError(path + " does not list the entries of an epoll set");
  }
  connections.RemoveClosed();
  return connections;
}

bool OpenConnections::Add(const Socket& socket, const IpAddress& client) {
  epoll_event entry{.events = 0, .data = {.u64 = next_id_}};
  if (epoll_ctl(epoll_.fd(), EPOLL_CTL_ADD, socket.fd(), &entry) != 0) return false;
  clients_.emplace(next_id_++, client);
  ++counts_[client];
  return true;
}

void OpenConnections::RemoveClosed() {
  const std::optional<std::vector<uint64_t>> ids = ReadEpollEntries(fdinfo_);
  if (!ids) return;  // The kernel is out of memory; the next call tries again.
  const auto before = std::exchange(clients_, {});
  counts_.clear();
  for (const uint64_t id : *ids) {
    const auto found = before.find(id);
    if (found == before.end()) continue;
    clients_.insert(*found);
    ++counts_[found->second];
  }
}

size_t OpenConnections::count(const IpAddress& client) const {
  const auto found = counts_.find(client);
  return found == counts_.end() ? 0 : found->second;
}

}  // namespace pharos::net
