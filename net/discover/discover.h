// Agents to join that have no fixed address: `retry_join` names a cloud provider, in the words of
// Consul's go-discover (`provider=aws tag_key=role tag_value=consul`), or a program that knows
// (`exec=COMMAND`).
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace pharos::net {

// What a discovery says, by key.
using DiscoverWords = std::map<std::string, std::string, std::less<>>;

// False once nobody waits for the result any more. Asked at least once a second, by any thread.
using StillWanted = std::function<bool()>;

// Whether an agent to join is looked up and not an address.
bool IsDiscovery(std::string_view text);

// Reads `KEY=VALUE ...`; what has blanks, `=` or quotes in it is put in double quotes, in which a
// backslash takes the next character as it is. InvalidArgument with what was given.
absl::StatusOr<DiscoverWords> ParseDiscovery(std::string_view text);

// What is wrong with a discovery, as far as it can be known without asking anybody.
absl::Status CheckDiscovery(std::string_view text);

// The same without what is secret in it, for people to read.
std::string HideSecrets(std::string_view text);

// The addresses that it finds, each with or without a port; none is no error. Blocks for up to half
// a minute. Errors begin with `discover-PROVIDER: ` and say what was answered.
absl::StatusOr<std::vector<std::string>> Discover(std::string_view text, const StillWanted& wanted);

// Each provider's, in the file of its name.
absl::StatusOr<std::vector<std::string>> DiscoverAws(const DiscoverWords& words,
                                                     const StillWanted& wanted);
absl::StatusOr<std::vector<std::string>> DiscoverKubernetes(const DiscoverWords& words,
                                                            const StillWanted& wanted);
absl::StatusOr<std::vector<std::string>> DiscoverByCommand(std::string_view command,
                                                           const StillWanted& wanted);

}  // namespace pharos::net
