#include "cli/image_entry.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <iterator>
#include <system_error>
#include <utility>

#include "absl/strings/str_format.h"

namespace pharos::agent {
namespace {

// The same layout as in scripts/image-root.
constexpr char kImageDefaults[] = "/usr/share/pharos/image.hcl";
constexpr char kOwnConfigFolder[] = "/etc/pharos.d";

bool NamesConfiguration(std::string_view argument) {
  if (!argument.starts_with('-')) return false;
  argument.remove_prefix(argument.starts_with("--") ? 2 : 1);
  argument = argument.substr(0, argument.find('='));
  return argument == "config-dir" || argument == "config-file" || argument == "hcl";
}

std::vector<std::string> DefaultCommand() {
  std::error_code error;
  if (std::filesystem::is_empty(kOwnConfigFolder, error) || error) {
    return {"agent", "-dev", "-client=0.0.0.0"};
  }
  return {"agent", "-data-dir=/data", std::string("-config-dir=") + kOwnConfigFolder};
}

std::string_view ImageVariable(const char* name) {
  const char* const value = std::getenv(name);
  return value == nullptr ? "" : value;
}

}  // namespace

bool IsImageEntry(std::string_view program) {
  return std::filesystem::path(program).filename() == "docker-entrypoint.sh";
}

std::vector<std::string> ImageArguments(std::vector<std::string> given) {
  if (given.empty()) given = DefaultCommand();
  if (given[0] == "consul" || given[0] == "pharos") return {given.begin() + 1, given.end()};
  if (given[0] != "agent") return given;
  // A flag would override the data_dir of a configuration that the arguments name.
  std::vector<std::string> added = {std::ranges::any_of(given, NamesConfiguration)
                                        ? std::string("-config-file=") + kImageDefaults
                                        : "-data-dir=/consul/data",
                                    "-config-dir=/consul/config"};
  if (const std::string_view local = ImageVariable("CONSUL_LOCAL_CONFIG"); !local.empty()) {
    added.push_back(absl::StrFormat("-hcl=%s", local));
  }
  for (const auto& [flag, variable] : {std::pair("bind", "CONSUL_BIND_INTERFACE"),
                                       std::pair("client", "CONSUL_CLIENT_INTERFACE")}) {
    const std::string_view name = ImageVariable(variable);
    if (!name.empty())
      added.push_back(absl::StrFormat("-%s={{ GetInterfaceIP \"%s\" }}", flag, name));
  }
  // Before the given options, which take precedence.
  given.insert(std::next(given.begin()), added.begin(), added.end());
  return given;
}

}  // namespace pharos::agent
