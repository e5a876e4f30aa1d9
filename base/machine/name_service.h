// Hosts, users and groups from all sources in /etc/nsswitch.conf. A static program cannot load the
// modules for LDAP, mDNS and the like, so it asks getent(1).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pharos {

// Whether the text of nsswitch.conf names a source for `database` other than files and DNS.
bool NeedsNssModule(std::string_view nsswitch, std::string_view database);

// The addresses of a host, without duplicates; nullopt if getent cannot be run.
std::optional<std::vector<std::string>> GetentHost(const std::string& name);

// The ID of a name in the database `passwd` or `group`.
std::optional<uint32_t> GetentId(const std::string& database, const std::string& name);

// Whether other programs on this machine find an address for the name.
bool MachineResolves(const std::string& name);

}  // namespace pharos
