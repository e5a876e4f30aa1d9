// What the table of keys (config/keys/schema_table.cc) cannot say in a row.
#pragma once

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "config/config.h"
#include "config/keys/settings.h"

namespace pharos::agent {

// Parsers for the elements of lists (key_readers.cc).
absl::StatusOr<Cidr> ParseCidrBlock(const std::string& text);
absl::StatusOr<std::string> CheckCidrBlock(const std::string& text);
absl::StatusOr<Cidr> ParseNetwork(const std::string& text);  // Also a single address.
absl::StatusOr<dns::Name> ParseDomain(const std::string& text);
absl::StatusOr<std::string> ParseNamePattern(const std::string& text);
absl::StatusOr<dns::CookieSecret> ParseCookieSecret(const std::string& text);
absl::StatusOr<dns::TsigKey> ParseTsigKey(const std::string& text);
absl::StatusOr<std::string> ParseInterfaceName(const std::string& text);
absl::StatusOr<std::string> ParseInterfacePattern(const std::string& text);  // May end in `*`.

// Readers of keys with a form of their own (key_readers.cc).
using KeyReader = void(const Settings& settings, std::string_view key, Config& config);
KeyReader ReadNodeName, ReadGossipProfile, ReadAclDatacenter, ReadDefaultPolicy, ReadDownPolicy,
    ReadNsid, ReadHeaderBytes, ReadKeyBytes, ReadContentPath, ReadDashboard, ReadLogLevel,
    ReadPrefixFilter, ReadStatsdAddress;

// Rules about several keys, each in the file of its name. They run after the table, in this order.
void BuildNetwork(const Settings& settings, Config& config);
void BuildGossip(const Settings& settings, Config& config);
void BuildDns(const Settings& settings, Config& config);
void BuildZone(const Settings& settings, Config& config);
void BuildTls(const Settings& settings, Config& config);

// Reads a key that holds one IP address for traffic between agents, or its template. False if it
// is not set or wrong.
bool ReadIp(const Settings& settings, std::string_view path, IpAddress& target);

}  // namespace pharos::agent
