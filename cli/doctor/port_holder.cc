#include "cli/doctor/port_holder.h"

#include <cstring>
#include <filesystem>
#include <fstream>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "cli/client/processes.h"

namespace pharos::agent {
namespace {

// Which process has a socket, found by its inode; empty: unknown, or not ours to know.
std::string FindOwner(const std::string& inode) {
  const std::string link = absl::StrCat("socket:[", inode, "]");
  for (const std::string& pid : ListProcesses()) {
    std::error_code hidden;
    for (const auto& file : std::filesystem::directory_iterator("/proc/" + pid + "/fd", hidden)) {
      std::error_code gone;
      if (std::filesystem::read_symlink(file.path(), gone) != link) continue;
      std::string name = ReadProcFile(pid, "comm");
      if (name.ends_with('\n')) name.pop_back();
      return absl::StrFormat("%s (pid %s)", name, pid);
    }
  }
  return "";
}

// As /proc/net prints it: words of 32 bits in the machine's byte order.
std::string ProcAddress(const IpAddress& ip) {
  std::string text;
  for (size_t at = 0; at < ip.octets().size(); at += sizeof(uint32_t)) {
    uint32_t word = 0;
    std::memcpy(&word, ip.octets().data() + at, sizeof word);
    absl::StrAppendFormat(&text, "%08X", word);
  }
  return text;
}

}  // namespace

// /proc/net lists the sockets, by local address in hexadecimal.
std::string FindPortHolder(int port, const std::optional<IpAddress>& ip) {
  const std::string suffix = absl::StrFormat(":%04X", port);
  for (const char* const table : {"udp", "tcp", "udp6", "tcp6"}) {
    std::ifstream lines(absl::StrCat("/proc/net/", table));
    std::string line;
    while (std::getline(lines, line)) {
      const std::vector<std::string> fields = absl::StrSplit(line, ' ', absl::SkipEmpty());
      constexpr size_t kLocal = 1, kState = 3, kInode = 9;
      if (fields.size() <= kInode || !fields[kLocal].ends_with(suffix)) continue;
      const bool listens = fields[kState] == "0A" || fields[kState] == "07";
      const std::string local = fields[kLocal].substr(0, fields[kLocal].find(':'));
      const bool is_wildcard = local.find_first_not_of('0') == std::string::npos;
      if (!listens || (ip && !is_wildcard && local != ProcAddress(*ip))) continue;
      if (std::string holder = FindOwner(fields[kInode]); !holder.empty()) return holder;
    }
  }
  return "";
}

}  // namespace pharos::agent
