#include "cli/client/moved_node.h"

#include <sys/auxv.h>

#include <filesystem>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "base/files/file.h"
#include "base/files/text_file.h"
#include "base/status_macros.h"
#include "cli/client/agent_flags.h"
#include "cli/client/command.h"
#include "config/syntax/hcl.h"

namespace pharos::agent {

std::string ConsulCommand::Format() const {
  const auto line = [](const std::string& word) {
    const bool needs_quotes = word.empty() || word.starts_with(' ') || word.ends_with(' ');
    const char* const quote = needs_quotes ? "\"" : "";
    return absl::StrCat(quote, absl::CEscape(word), quote, "\n");
  };
  std::string text = line(directory);
  for (const std::string& option : options) text += line(option);
  return text;
}

absl::StatusOr<ConsulCommand> ConsulCommand::Parse(const std::string& text) {
  std::vector<std::string> lines =
      absl::StrSplit(text, absl::ByAnyChar("\r\n"), absl::SkipWhitespace());
  for (std::string& line : lines) {
    std::string error;
    absl::StripAsciiWhitespace(&line);
    if (line.size() >= 2 && line.front() == '"' && line.back() == '"')
      line = line.substr(1, line.size() - 2);
    if (!absl::CUnescape(std::string(line), &line, &error))
      return absl::InvalidArgumentError(error);
  }
  if (lines.size() < 2 || !lines[0].starts_with('/'))
    return absl::InvalidArgumentError("expected a directory, and then one option on each line");
  return ConsulCommand{lines[0], {lines.begin() + 1, lines.end()}};
}

absl::StatusOr<ConfigRequest> ConsulCommand::ToRequest() const {
  const std::vector<std::string_view> words(options.begin(), options.end());
  ASSIGN_OR_RETURN(const ParsedFlags parsed, ParseFlags(AgentFlags(), words));
  ASSIGN_OR_RETURN(ConfigRequest request, MakeConfigRequest(parsed));
  for (std::string& path : request.paths) path = std::filesystem::path(directory) / path;
  request.overrides.emplace();
  return request;
}

std::string ConsulCommandPath(const std::string& config_dir) {
  return std::filesystem::path(config_dir) / kConsulCommandFile;
}

bool IsMovedNode(const std::string& config_dir) {
  std::error_code error;
  return std::filesystem::exists(ConsulCommandPath(config_dir), error);
}

std::string FindReplacedConsul() {
  constexpr int kLinksMax = 8;
  // NOLINTNEXTLINE(performance-no-int-to-ptr): getauxval returns addresses as integers.
  const auto* const started_by = reinterpret_cast<const char*>(getauxval(AT_EXECFN));
  std::filesystem::path path = started_by == nullptr ? "" : started_by;
  std::error_code error;
  for (int i = 0; i < kLinksMax && std::filesystem::is_symlink(path, error); ++i) {
    if (const std::string kept = path.string() + kKeptConsulSuffix;
        Exists(kept) && !std::filesystem::equivalent(kept, path, error))
      return kept;
    path = path.parent_path() / std::filesystem::read_symlink(path, error);
  }
  return "";
}

absl::StatusOr<ConfigRequest> ResolveOverrides(ConfigRequest request) {
  if (request.paths.empty() || !IsMovedNode(request.paths.back())) return request;
  const std::string config_dir = request.paths.back(), path = ConsulCommandPath(config_dir);
  request.paths.pop_back();
  if (request.paths.empty()) {
    ASSIGN_OR_RETURN(const std::string text, ReadTextFile(path, kConfigOctetsMax));
    const absl::StatusOr<ConsulCommand> command = ConsulCommand::Parse(text);
    absl::StatusOr<ConfigRequest> recorded = command.ok() ? command->ToRequest() : command.status();
    RETURN_IF_ERROR(Because(path, recorded.status()));
    // A Consul without files has only options, and its unit passes their current values.
    if (!recorded->paths.empty() || (request.flags.empty() && request.hcl.empty())) {
      recorded->flags.insert(recorded->flags.end(), request.flags.begin(), request.flags.end());
      recorded->hcl.insert(recorded->hcl.end(), request.hcl.begin(), request.hcl.end());
      recorded->local_config = request.local_config;
      recorded->was_client = request.was_client;
      recorded->pipes = request.pipes;
      recorded->keeps_package_server = request.keeps_package_server;
      request = *std::move(recorded);
    }
  }
  request.overrides = {config_dir};
  return request;
}

absl::StatusOr<LoadedConfig> LoadNodeConfig(const ConfigRequest& request) {
  ASSIGN_OR_RETURN(const ConfigRequest resolved, ResolveOverrides(request));
  return LoadConfig(resolved, ReadMachine());
}

}  // namespace pharos::agent
