// The global settings of systemd-resolved, from resolved.conf(5) and its drop-ins. Pure.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/sockets/ip_address.h"

namespace pharos::agent {

// The contents of the resolvers' files, by path.
using ResolverFiles = std::map<std::string, std::string>;

// The files directly in `folder` whose names end in `suffix`.
ResolverFiles FilesIn(const ResolverFiles& files, std::string_view folder, std::string_view suffix);

// systemd's folders for `name`, such as `systemd/resolved.conf.d`, by falling priority.
std::vector<std::string> SystemdPaths(std::string_view name);

// The files in effect in those folders, by name: one hides those of its name in later folders.
std::map<std::string, std::string> SystemdDropIns(const ResolverFiles& files, std::string_view name,
                                                  std::string_view suffix);

struct ResolvedConfig {
  struct Setting {
    std::string value, path;
  };
  std::vector<Setting> servers;  // Of `DNS=`, one each.
  Setting tls;                   // `yes`, `opportunistic`, or empty if it is off.
  bool clears_list = false;      // An empty `DNS=` or `Domains=` discards earlier values.
  std::string last_drop_in;      // The name of the one that is read last.
};

ResolvedConfig ReadResolvedConfig(const ResolverFiles& files);

// Reads `ADDRESS[:PORT][%INTERFACE][#NAME]`. nullopt also for resolved's own stub addresses.
std::optional<SocketAddress> ParseResolvedServer(std::string_view text);

// The name servers that links have, as from DHCP.
std::vector<SocketAddress> LinkServers(const ResolverFiles& files);

}  // namespace pharos::agent
