#include "cli/doctor/service_unit.h"

#include <algorithm>
#include <filesystem>
#include <map>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/text/text.h"
#include "cli/client/unit_file.h"
#include "re2/re2.h"

namespace pharos::agent {
namespace {

bool IsUnderAny(const std::vector<std::string>& directories, const std::string& path) {
  const std::string normal = std::filesystem::path(path).lexically_normal().string() + "/";
  return std::ranges::any_of(directories, [&](const std::string& directory) {
    return normal.starts_with(absl::StrCat(absl::StripSuffix(directory, "/"), "/"));
  });
}

}  // namespace

ServiceUnit ParseServiceUnit(const std::string& properties) {
  std::map<std::string, std::string> values;
  for (const absl::string_view line : absl::StrSplit(properties, '\n')) {
    values.insert(
        std::pair<std::string, std::string>(absl::StrSplit(line, absl::MaxSplits('=', 1))));
  }
  ServiceUnit unit;
  unit.loaded = values["LoadState"] == "loaded";
  if (unit.loaded && values.contains("Id")) {
    unit.name = std::string(absl::StripSuffix(values["Id"], ".service"));
    unit.user = values["User"].empty() ? "root" : values["User"];
  }
  unit.in_use = unit.loaded && values["ActiveState"] != "inactive";
  unit.read_only = values["ProtectSystem"] == "strict";
  const auto allow = [&](const char* key, const char* parent) {
    for (const absl::string_view entry : absl::StrSplit(values[key], ' ', absl::SkipEmpty())) {
      // ReadWritePaths has the prefixes - and +, and BindPaths is SOURCE:DESTINATION:OPTIONS.
      const std::vector<std::string> parts = absl::StrSplit(entry, ':');
      const std::string& path = parts[parts.size() > 1 ? 1 : 0];
      const size_t begin = std::min(path.find_first_not_of("-+"), path.size());
      unit.writable.push_back(parent + path.substr(begin));
    }
  };
  allow("ReadWritePaths", "");
  allow("BindPaths", "");
  allow("StateDirectory", "/var/lib/");
  allow("LogsDirectory", "/var/log/");
  allow("CacheDirectory", "/var/cache/");
  allow("RuntimeDirectory", "/run/");
  if (values["ProtectHome"] == "yes") unit.hidden = {"/home", "/root", "/run/user"};
  if (values["PrivateTmp"] == "yes") {
    unit.hidden.insert(unit.hidden.end(), {"/tmp", "/var/tmp"});
  }
  return unit;
}

std::vector<StartCommand> ParseStartCommands(const std::string& files) {
  const RE2 words(R"re(([-@:+!]*)("[^"]*"|\S+)\s*(.*))re");
  std::vector<StartCommand> commands;
  for (const auto& [section, key, value] : ParseUnitFile(files)) {
    StartCommand command;
    if (key != "ExecStart" ||
        !RE2::FullMatch(value, words, &command.prefix, &command.program, &command.arguments))
      continue;
    std::erase(command.program, '"');
    commands.push_back(command);
  }
  return commands;
}

std::vector<PathCondition> ParsePathConditions(const std::string& files) {
  const RE2 setting(R"((Condition|Assert)(\w+)=(!?)(.*))");
  std::vector<PathCondition> conditions;
  for (const auto& [section, key, value] : ParseUnitFile(files)) {
    std::string family, kind, negation, path;
    if (!RE2::FullMatch(absl::StrCat(key, "=", value), setting, &family, &kind, &negation, &path))
      continue;
    // An empty value removes all earlier ones of its family.
    std::erase_if(conditions, [&](const PathCondition& each) {
      return path.empty() && each.setting.starts_with(family);
    });
    if (path.starts_with('/') && path.find('%') == std::string::npos &&
        IsOneOf(kind, {"PathExists", "PathIsDirectory", "FileNotEmpty", "DirectoryNotEmpty",
                       "FileIsExecutable"})) {
      conditions.push_back({absl::StrCat(family, kind, "=", negation, path), path,
                            !negation.empty(), kind.ends_with("NotEmpty")});
    }
  }
  return conditions;
}

bool SandboxHides(const ServiceUnit& unit, const std::string& path) {
  return IsUnderAny(unit.hidden, path) && !IsUnderAny(unit.writable, path);
}

bool SandboxForbidsWriting(const ServiceUnit& unit, const std::string& path) {
  return SandboxHides(unit, path) || (unit.read_only && !IsUnderAny(unit.writable, path));
}

std::string LastStartError(const std::string& output) {
  const RE2 starting("Starting Pharos agent|Log data will now");
  const RE2 started(
      "Pharos agent running|Caught signal|Gracefully shutting|did not stop in time|log lines were");
  std::string error;
  for (absl::string_view line : absl::StrSplit(output, '\n')) {
    // systemd's own message, if it cannot even run the agent.
    if (absl::StrContains(line, "Failed to set up ")) error = std::string(line);
    if (!absl::ConsumePrefix(&line, "==> ")) continue;
    const std::string text(line);
    if (RE2::PartialMatch(text, starting)) continue;
    error = RE2::PartialMatch(text, started) ? "" : text;
  }
  return error;
}

std::string PathInError(const std::string& error) {
  // A path has spaces only where its end is certain: in quotes, as the object of "cannot ...:", or
  // if a slash follows them before the colon.
  static const RE2* const pattern = new RE2(absl::StrReplaceAll(
      R"re("(/[^"]*)"|cannot [a-z ]+ (/[C/]*(?: [C][C/]*)*): |)re"
      R"re((?:^|[\s(])(/[C/]*(?:(?: [C]+)+/[C/]*)+): |(?:^|[\s"(])(/[C/]*[\w\x{80}-\x{10FFFF}/]))re",
      {{"C", R"(\w\x{80}-\x{10FFFF}.+@\-)"}}));
  std::string quoted, object, nested, plain;
  RE2::PartialMatch(error, *pattern, &quoted, &object, &nested, &plain);
  return quoted + object + nested + plain;
}

}  // namespace pharos::agent
