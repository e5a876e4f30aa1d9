#include "cli/setup/resolved_config.h"

#include <filesystem>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cli/client/unit_file.h"
#include "dns/wire/types.h"
#include "re2/re2.h"

namespace pharos::agent {
namespace {

std::vector<std::string> WordsOfValue(const std::string& value) {
  return absl::StrSplit(value, absl::ByAnyChar(" \t"), absl::SkipEmpty());
}

void AddResolvedFile(const std::string& path, const std::string& text, ResolvedConfig& config) {
  for (const auto& [section, key, value] : ParseUnitFile(text)) {
    if (section != "[Resolve]") continue;
    const std::vector<std::string> words = WordsOfValue(value);
    if (words.empty() && (key == "DNS" || key == "Domains")) config.clears_list = true;
    if (key == "DNS") {
      if (words.empty()) config.servers.clear();
      for (const std::string& word : words) config.servers.push_back({word, path});
    } else if (key == "DNSOverTLS" && !words.empty()) {
      config.tls = {"", path};
      if (words[0] == "opportunistic") config.tls.value = words[0];
      if (RE2::FullMatch(words[0], "(?i)1|y|yes|t|true|on")) config.tls.value = "yes";
    }
  }
}

}  // namespace

ResolverFiles FilesIn(const ResolverFiles& files, std::string_view folder,
                      std::string_view suffix) {
  ResolverFiles found;
  for (const auto& [path, text] : files) {
    if (std::filesystem::path(path).parent_path() == folder && path.ends_with(suffix)) {
      found.emplace(path, text);
    }
  }
  return found;
}

std::vector<std::string> SystemdPaths(std::string_view name) {
  std::vector<std::string> paths = {"/etc/", "/run/", "/usr/local/lib/", "/usr/lib/", "/lib/"};
  for (std::string& path : paths) path += name;
  return paths;
}

std::map<std::string, std::string> SystemdDropIns(const ResolverFiles& files, std::string_view name,
                                                  std::string_view suffix) {
  std::map<std::string, std::string> paths;
  for (const std::string& folder : SystemdPaths(name)) {
    for (const auto& [path, text] : FilesIn(files, folder, suffix)) {
      paths.emplace(std::filesystem::path(path).filename(), path);
    }
  }
  return paths;
}

ResolvedConfig ReadResolvedConfig(const ResolverFiles& files) {
  ResolvedConfig config;
  for (const std::string& path : SystemdPaths("systemd/resolved.conf")) {
    if (!files.contains(path)) continue;
    AddResolvedFile(path, files.at(path), config);
    break;
  }
  for (const auto& [name, path] : SystemdDropIns(files, "systemd/resolved.conf.d", ".conf")) {
    AddResolvedFile(path, files.at(path), config);
    config.last_drop_in = name;
  }
  return config;
}

std::optional<SocketAddress> ParseResolvedServer(std::string_view text) {
  std::string address(text.substr(0, text.find('#')));
  // Only a link-local address needs its interface, which then goes inside the brackets.
  RE2::Replace(&address, R"((\]:\d+)(%.*))", R"(\2\1)");
  if (!RE2::PartialMatch(address, R"((?i)^\[?fe80:)")) RE2::Replace(&address, R"(%[^\]]*)", "");
  const absl::StatusOr<SocketAddress> server = ParseSocketAddress(address, dns::kDnsPort);
  if (!server.ok() || RE2::FullMatch(server->ToString(), R"(127\.0\.0\.5[34]:53)")) {
    return std::nullopt;
  }
  return *server;
}

std::vector<SocketAddress> LinkServers(const ResolverFiles& files) {
  // The first are from systemd-networkd, and the second from D-Bus, which NetworkManager uses.
  ResolverFiles links = FilesIn(files, "/run/systemd/netif/links", "");
  links.merge(FilesIn(files, "/run/systemd/resolve/netif", ""));
  std::vector<SocketAddress> servers;
  for (const auto& [path, text] : links) {
    for (const UnitAssignment& line : ParseUnitFile(text)) {
      if (line.key != "DNS" && line.key != "SERVERS") continue;
      for (const std::string& word : WordsOfValue(line.value)) {
        if (const auto server = ParseResolvedServer(word)) servers.push_back(*server);
      }
    }
  }
  return servers;
}

}  // namespace pharos::agent
