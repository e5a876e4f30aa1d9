#include "cli/import/source_options.h"

#include <string>
#include <string_view>

namespace pharos::agent {

std::vector<Flag> WithSourceFlags(const std::vector<Flag>& own) {
  std::vector<Flag> flags = {
      {"from", "address", "Address of an agent of the source cluster."},
      {"from-token-file", "path", "File containing a management token of the source."},
      {"from-datacenter", "name", "Datacenter of the source. Default: that agent's."},
      {"from-ca-file", "path", "File of CA certificates to trust for the source."},
      {"from-client-cert", "path", "Client certificate file for the source."},
      {"from-client-key", "path", "Private key file for that certificate."},
      {"from-tls-server-name", "name", "Name to expect in the source's certificate."}};
  flags.insert(flags.end(), own.begin(), own.end());
  return flags;
}

absl::StatusOr<ApiOptions> ReadSourceOptions(const ParsedFlags& parsed) {
  constexpr std::string_view kFromPrefix = "from-";
  if (parsed.Last("from").empty()) {
    return absl::InvalidArgumentError("-from is missing; expected the address of a Consul agent");
  }
  ParsedFlags own;
  own.values.emplace_back("http-addr", parsed.Last("from"));
  for (const auto& [name, value] : parsed.values) {
    if (name.starts_with(kFromPrefix))
      own.values.emplace_back(name.substr(kFromPrefix.size()), value);
  }
  return ReadApiOptions(own, [](const char*) { return std::string(); });
}

}  // namespace pharos::agent
