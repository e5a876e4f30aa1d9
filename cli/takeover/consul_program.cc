#include "cli/takeover/consul_program.h"

#include <endian.h>
#include <linux/capability.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "base/files/file.h"
#include "base/text/shell_word.h"
#include "cli/client/processes.h"

namespace pharos::agent {
namespace {

// A supervisor's restart waits in a script that ends so, until the next agent has its state.
constexpr char kHoldingLoop[] = "sleep 0.1\nexec \"$0\" \"$@\"\n";
constexpr size_t kHoldingScriptBytesMax = 8192;
constexpr char kCapabilitiesAttribute[] = "security.capability";

bool IsHoldingScript(const std::string& path) {
  return ReadFile(path, kHoldingScriptBytesMax).value_or("").ends_with(kHoldingLoop);
}

}  // namespace

std::string ConsulProgram(const Journal& journal) {
  return journal.consul().program() + (journal.consul().is_linked() ? kKeptConsulSuffix : "");
}

std::string LaunchPath(const AgentProcess& consul) {
  const std::string& given = consul.arguments(0);
  for (const char* const folder : {"/", "/usr/local/bin", "/usr/bin"}) {
    std::error_code error;
    const std::string path = (std::filesystem::path(folder) / given).lexically_normal();
    if (std::filesystem::equivalent(path, consul.program(), error)) return path;
  }
  return consul.program();
}

absl::Status ReplaceByLink(const std::string& path, const std::string& target) {
  const std::string temporary = path + ".tmp";
  mkdir(std::filesystem::path(path).parent_path().c_str(), 0755);
  unlink(temporary.c_str());
  if (symlink(target.c_str(), temporary.c_str()) != 0 ||
      rename(temporary.c_str(), path.c_str()) != 0)
    return FileError("replace", path, errno);
  return SyncDirectoryOf(path);
}

absl::Status HoldProgram(const Journal& journal) {
  const std::string &path = journal.consul().program(), kept = ConsulProgram(journal);
  // Only a Consul is kept. An installer may have put a newer one there.
  if (struct stat file{}; lstat(path.c_str(), &file) == 0 && S_ISREG(file.st_mode) &&
                          !IsHoldingScript(path) && !(Exists(kept) && IsOwnReplacement(path))) {
    unlink(kept.c_str());
    if (link(path.c_str(), kept.c_str()) != 0) return FileError("keep", path, errno);
  }
  const std::string other_commands = Exists(kept) ? kept : journal.pharos().program();
  return ReplaceFile(path,
                     absl::StrCat("#!/bin/sh\n[ \"$1\" = agent ] || exec ",
                                  ShellWord(other_commands), " \"$@\"\n", kHoldingLoop),
                     0755);
}

bool IsOwnReplacement(const std::string& path) {
  std::error_code error;
  return !std::filesystem::is_symlink(path, error) && !IsHoldingScript(path) &&
         absl::StrContains(ReadFile(path, size_t{512} << 20).value_or(""), "pharos");
}

bool IsStartWaiting() {
  return std::ranges::any_of(ListProcesses(), [](const std::string& pid) {
    const std::vector<std::string> words = ReadProcList(pid, "cmdline");
    return words.size() > 2 && words[0] == "/bin/sh" && words[2] == "agent" &&
           IsHoldingScript(std::filesystem::path(ReadProcLink(pid, "cwd")) / words[1]);
  });
}

absl::Status SelectProgram(const Journal& journal, bool is_pharos) {
  const std::string &path = journal.consul().program(), kept = ConsulProgram(journal);
  if (is_pharos) return ReplaceByLink(path, journal.pharos().program());
  if (rename(kept.c_str(), path.c_str()) != 0 && errno != ENOENT)
    return FileError("restore", path, errno);
  return SyncDirectoryOf(path);
}

bool HasFileCapabilities(const std::string& program) {
  return getxattr(program.c_str(), kCapabilitiesAttribute, nullptr, 0) > 0;
}

absl::Status AllowLowPorts(const std::string& program) {
  if (HasFileCapabilities(program)) return absl::OkStatus();
  vfs_cap_data granted{};
  granted.magic_etc = htole32(VFS_CAP_REVISION_2 | VFS_CAP_FLAGS_EFFECTIVE);
  granted.data[0].permitted = htole32(CAP_TO_MASK(CAP_NET_BIND_SERVICE));
  if (setxattr(program.c_str(), kCapabilitiesAttribute, &granted, XATTR_CAPS_SZ_2, 0) == 0)
    return absl::OkStatus();
  return FileError("set cap_net_bind_service on", program, errno);
}

}  // namespace pharos::agent
