#include "net/discover/discover.h"

#include <algorithm>

#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "base/status_macros.h"

namespace pharos::net {
namespace {

constexpr std::string_view kExec = "exec=";

absl::Status Bad(std::string_view text, std::string_view why) {
  return absl::InvalidArgumentError(
      absl::StrFormat("\"%s\": %s; expected KEY=VALUE pairs such as provider=aws tag_key=role "
                      "tag_value=consul (double-quote values that contain spaces or =)",
                      HideSecrets(text), why));
}

bool Contains(std::string_view text, std::string_view part) {
  return text.find(part) != std::string_view::npos;
}

bool IsSecret(std::string_view key) {
  return Contains(key, "secret") || Contains(key, "token") || Contains(key, "access_key");
}

// Takes `octet` from the front of `rest`, if it is there.
bool TakeOctet(std::string_view& rest, char octet) {
  if (!rest.starts_with(octet)) return false;
  rest.remove_prefix(1);
  return true;
}

// Takes one key or value from the front of `rest`. False: its quotes do not end.
bool TakeWord(std::string_view& rest, std::string& word) {
  word.clear();
  if (!TakeOctet(rest, '"')) {
    const size_t end = std::min(rest.find_first_of(" ="), rest.size());
    word = rest.substr(0, end);
    rest.remove_prefix(end);
    return true;
  }
  while (!rest.empty() && rest.front() != '"') {
    if (rest.front() == '\\') rest.remove_prefix(1);
    if (rest.empty()) return false;
    word += rest.front();
    rest.remove_prefix(1);
  }
  return TakeOctet(rest, '"');
}

std::string_view SkipBlanks(std::string_view text) {
  return text.substr(std::min(text.find_first_not_of(' '), text.size()));
}

}  // namespace

// Consul looks for the words anywhere, as the provider need not come first.
bool IsDiscovery(std::string_view text) {
  return text.starts_with(kExec) || Contains(text, "provider=");
}

absl::StatusOr<DiscoverWords> ParseDiscovery(std::string_view text) {
  DiscoverWords words;
  std::string_view rest = SkipBlanks(text);
  while (!rest.empty()) {
    std::string key, value;
    if (!TakeWord(rest, key)) return Bad(text, "unterminated quote");
    rest = SkipBlanks(rest);
    if (key.empty() || !TakeOctet(rest, '=')) {
      return Bad(text, absl::StrFormat("\"%s\" has no value", key));
    }
    rest = SkipBlanks(rest);
    const bool quoted = rest.starts_with('"');
    if (!TakeWord(rest, value)) return Bad(text, "unterminated quote");
    if (value.empty() && !quoted) return Bad(text, absl::StrFormat("\"%s\" has no value", key));
    if (!rest.empty() && rest.front() != ' ') {
      return Bad(text, absl::StrFormat("the value of \"%s\" has extra characters after \"%s\"", key,
                                       IsSecret(key) ? "hidden" : value));
    }
    if (!words.try_emplace(key, value).second) {
      return Bad(text, absl::StrFormat("duplicate key \"%s\"", key));
    }
    rest = SkipBlanks(rest);
  }
  return words;
}

std::string HideSecrets(std::string_view text) {
  if (!IsDiscovery(text) || text.starts_with(kExec)) return std::string(text);
  // Ends with the first secret, as nobody knows where one ends whose quotes do not.
  std::string shown;
  for (const std::string& word : std::vector<std::string>(absl::StrSplit(std::string(text), ' '))) {
    const std::string key = word.substr(0, word.find('='));
    if (!shown.empty()) shown += ' ';
    if (IsSecret(key)) return shown + key + "=hidden ...";
    shown += word;
  }
  return shown;
}

absl::Status CheckDiscovery(std::string_view text) {
  if (text.starts_with(kExec)) {
    if (!SkipBlanks(text.substr(kExec.size())).empty()) return absl::OkStatus();
    return absl::InvalidArgumentError("exec= has no command; expected exec=COMMAND");
  }
  ASSIGN_OR_RETURN(const DiscoverWords words, ParseDiscovery(text));
  const auto provider = words.find("provider");
  const std::string name = provider == words.end() ? "" : provider->second;
  if (name == "k8s") return absl::OkStatus();
  if (name == "aws") {
    if (const auto service = words.find("service");
        service != words.end() && service->second == "ecs") {
      return absl::InvalidArgumentError(
          "provider=aws supports only EC2 instances, not ECS tasks; expected service=ec2, or "
          "exec=COMMAND with a command that prints the addresses");
    }
    if (words.contains("tag_key") && words.contains("tag_value")) return absl::OkStatus();
    return Bad(text, "provider=aws requires tag_key and tag_value");
  }
  return absl::InvalidArgumentError(
      absl::StrFormat("provider \"%s\" is not supported; expected aws or k8s, or exec=COMMAND with "
                      "a command that prints the addresses",
                      name));
}

absl::StatusOr<std::vector<std::string>> Discover(std::string_view text,
                                                  const StillWanted& wanted) {
  RETURN_IF_ERROR(CheckDiscovery(text));
  if (text.starts_with(kExec)) return DiscoverByCommand(text.substr(kExec.size()), wanted);
  ASSIGN_OR_RETURN(const DiscoverWords words, ParseDiscovery(text));
  if (words.find("provider")->second == "k8s") return DiscoverKubernetes(words, wanted);
  return DiscoverAws(words, wanted);
}

}  // namespace pharos::net
