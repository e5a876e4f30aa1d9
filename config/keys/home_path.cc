#include "config/keys/home_path.h"

#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/str_format.h"

namespace pharos::agent {

std::string HomeDirectory() {
  if (const char* home = std::getenv("HOME"); home != nullptr && *home != '\0') return home;
  passwd entry{};
  passwd* found = nullptr;
  std::array<char, 4096> buffer{};
  getpwuid_r(geteuid(), &entry, buffer.data(), buffer.size(), &found);
  return found == nullptr ? "" : found->pw_dir;
}

std::string ExpandHome(std::string_view key, const std::string& path, const std::string& home,
                       std::vector<std::string>& warnings) {
  if (path != "~" && !path.starts_with("~/")) return path;
  std::string expanded = home + path.substr(1);
  std::error_code ignored;
  const bool literal =
      std::filesystem::exists(path, ignored) ||
      (std::filesystem::is_directory("~", ignored) && !std::filesystem::exists(expanded, ignored));
  if (!literal && !home.empty()) return expanded;
  std::string warning = absl::StrFormat(
      "%s is \"%s\" and %s: using %s instead of the home directory; specify an absolute path", key,
      path, literal ? "a directory named \"~\" exists" : "this user has no home directory",
      std::filesystem::absolute(path, ignored).string());
  if (std::ranges::find(warnings, warning) == warnings.end())
    warnings.push_back(std::move(warning));
  return path;
}

void ExpandHomePaths(const std::string& home, Config& config, std::vector<std::string>& warnings) {
  const auto expand = [&](std::string_view key, std::string& path) {
    path = ExpandHome(key, path, home, warnings);
  };
  expand("data_dir", config.data_dir);
  expand("pid_file", config.pid_file);
  expand("log_file", config.log.file.path);
  expand("query_log.file", config.dns.query_log.file);
  expand("dnstap.socket", config.dns.dnstap.socket);
  expand("dns_config.recursor_ca_file", config.dns.recursor_ca_file);
  expand("dns_config.recursor_ca_path", config.dns.recursor_ca_path);
  for (TlsSettings* tls : {&config.tls, &config.grpc.tls, &config.cluster.tls}) {
    expand("ca_file", tls->ca_file);
    expand("ca_path", tls->ca_path);
    expand("cert_file", tls->cert_file);
    expand("key_file", tls->key_file);
  }
}

}  // namespace pharos::agent
