#include "cli/client/processes.h"

#include <filesystem>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/files/file.h"

namespace pharos::agent {

std::vector<std::string> ListProcesses() {
  std::vector<std::string> names = ListDirectory("/proc").value_or(std::vector<std::string>());
  std::erase_if(names, [](const std::string& name) { return !absl::ascii_isdigit(name[0]); });
  return names;
}

std::string ReadProcFile(const std::string& pid, const char* name) {
  return ReadFile(absl::StrCat("/proc/", pid, "/", name), size_t{4} << 20).value_or("");
}

std::string ReadProcLink(const std::string& pid, const char* name) {
  std::error_code error;
  const std::string target =
      std::filesystem::read_symlink(absl::StrCat("/proc/", pid, "/", name), error);
  return std::string(absl::StripSuffix(target, " (deleted)"));
}

std::vector<std::string> ReadProcList(const std::string& pid, const char* name) {
  std::vector<std::string> words = absl::StrSplit(ReadProcFile(pid, name), '\0');
  words.pop_back();
  return words;
}

}  // namespace pharos::agent
