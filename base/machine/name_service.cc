#include "base/machine/name_service.h"

#include <netdb.h>

#include <algorithm>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "base/machine/program_output.h"

namespace pharos {
namespace {

absl::StatusOr<std::string> Getent(const std::string& database, const std::string& key) {
  return RunForOutput(
      {.name = "getent", .arguments = {"getent", "--", database, key}, .variables = {}});
}

}  // namespace

bool NeedsNssModule(std::string_view nsswitch, std::string_view database) {
  const absl::string_view text(nsswitch.data(), nsswitch.size());
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    const std::vector<std::string> words = absl::StrSplit(
        line.substr(0, line.find('#')), absl::ByAnyChar(": \t\r"), absl::SkipEmpty());
    if (words.empty() || words[0] != database) continue;
    // A word with `=` is an action, such as [NOTFOUND=return].
    return std::any_of(words.begin() + 1, words.end(), [](const std::string& word) {
      return word != "files" && word != "dns" && word.find_first_of("[=]") == std::string::npos;
    });
  }
  return false;
}

std::optional<std::vector<std::string>> GetentHost(const std::string& name) {
  const absl::StatusOr<std::string> output = Getent("ahosts", name);
  std::vector<std::string> addresses;
  if (absl::IsAborted(output.status())) return addresses;
  if (!output.ok()) return std::nullopt;
  for (const absl::string_view line : absl::StrSplit(*output, '\n', absl::SkipEmpty())) {
    const std::string address(line.substr(0, line.find(' ')));
    if (std::ranges::count(addresses, address) == 0) addresses.push_back(address);
  }
  return addresses;
}

std::optional<uint32_t> GetentId(const std::string& database, const std::string& name) {
  const std::vector<std::string> fields = absl::StrSplit(Getent(database, name).value_or(""), ':');
  uint32_t id = 0;
  if (fields.size() < 3 || !absl::SimpleAtoi(fields[2], &id)) return std::nullopt;
  return id;
}

bool MachineResolves(const std::string& name) {
  if (const auto addresses = GetentHost(name)) return !addresses->empty();
  addrinfo* found = nullptr;
  if (getaddrinfo(name.c_str(), nullptr, nullptr, &found) != 0) return false;
  freeaddrinfo(found);
  return true;
}

}  // namespace pharos
