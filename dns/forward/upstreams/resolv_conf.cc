#include "dns/forward/upstreams/resolv_conf.h"

#include <sys/stat.h>

#include <algorithm>
#include <fstream>
#include <iterator>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "base/log/log.h"
#include "dns/wire/types.h"

namespace pharos::dns {
namespace {

// No resolv.conf is as large.
constexpr size_t kFileOctetsMax = 65536;

std::string ReadHead(const std::string& path) {
  std::string text(kFileOctetsMax, '\0');
  std::ifstream file(path, std::ios::binary);
  if (!file) return {};
  file.read(text.data(), static_cast<std::streamsize>(text.size()));
  text.resize(static_cast<size_t>(file.gcount()));
  return text;
}

}  // namespace

std::vector<std::string> NameserversOf(std::string_view text) {
  std::vector<std::string> found;
  const absl::string_view lines(text.data(), text.size());
  for (const absl::string_view line : absl::StrSplit(lines, absl::ByAnyChar("\r\n"))) {
    const std::vector<std::string> words =
        absl::StrSplit(line, absl::ByAnyChar(" \t"), absl::SkipEmpty());
    if (words.size() > 1 && words[0] == "nameserver") found.push_back(words[1]);
  }
  return found;
}

std::vector<SocketAddress> ReadNameservers(std::string_view text) {
  std::vector<SocketAddress> servers;
  for (const std::string& written : NameserversOf(text)) {
    const absl::StatusOr<SocketAddress> address = ParseSocketAddress(written, kDnsPort);
    const bool known = address.ok() && std::ranges::find(servers, *address) != servers.end();
    if (!address.ok() || known || servers.size() >= kNameserversMax) continue;
    servers.push_back(*address);
  }
  return servers;
}

std::vector<Upstream> ExpandFiles(std::span<const Upstream> upstreams, const IsOwnUpstream& is_own,
                                  LastNameservers& last) {
  std::vector<Upstream> expanded;
  const auto add = [&expanded](const Upstream& upstream) {
    if (std::ranges::find(expanded, upstream) == expanded.end()) expanded.push_back(upstream);
  };
  for (const Upstream& upstream : upstreams) {
    if (upstream.file.empty()) {
      add(upstream);
      continue;
    }
    std::vector<SocketAddress> named = ReadNameservers(ReadHead(upstream.file));
    if (!named.empty()) last[upstream.file] = std::move(named);
    std::string taken;
    for (const SocketAddress& address : last[upstream.file]) {
      const Upstream server{.address = address};
      if (is_own && is_own(server)) continue;
      add(server);
      taken += (taken.empty() ? "" : " ") + server.ToString();
    }
    if (taken.empty()) {
      PHAROS_LOG(kWarn, "agent.dns",
                 "Recursor file is missing, unreadable or lists no nameserver other than this "
                 "agent; it will be reloaded when it changes: path=%s",
                 upstream.file);
      continue;
    }
    PHAROS_LOG(kInfo, "agent.dns", "Loaded recursors from a file: path=%s servers=\"%s\"",
               upstream.file, taken);
  }
  return expanded;
}

std::string FilesFingerprint(std::span<const Upstream> upstreams,
                             std::span<const ForwardZone> zones) {
  std::string fingerprint;
  const auto add = [&fingerprint](std::span<const Upstream> list) {
    for (const Upstream& upstream : list) {
      if (upstream.file.empty()) continue;
      struct stat found = {};
      const bool there = stat(upstream.file.c_str(), &found) == 0;
      absl::StrAppendFormat(&fingerprint, "%s %d %d %d %d.%d\n", upstream.file, there ? 1 : 0,
                            found.st_ino, found.st_size, found.st_mtim.tv_sec,
                            found.st_mtim.tv_nsec);
    }
  };
  add(upstreams);
  for (const ForwardZone& zone : zones) add(zone.upstreams);
  return fingerprint;
}

}  // namespace pharos::dns
