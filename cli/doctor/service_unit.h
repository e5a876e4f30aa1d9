// What systemd says about the agent's unit: its sandbox, and why it did not start. Pure.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

namespace pharos::agent {

struct ServiceUnit {
  std::string name = "pharos";  // On a moved node, that is an alias of Consul's unit.
  std::string user = "pharos";
  std::vector<gid_t> groups;  // Beside the user's own.
  bool loaded = false;
  bool in_use = false;     // It runs, is being restarted, or has failed.
  bool read_only = false;  // ProtectSystem=strict
  std::vector<std::string> writable;
  std::vector<std::string> hidden;  // By ProtectHome or PrivateTmp.
};

// From the output of `systemctl show`.
ServiceUnit ParseServiceUnit(const std::string& properties);

// From the output of `systemctl cat`: each ExecStart that is not empty, also if a drop-in replaces
// it.
struct StartCommand {
  std::string prefix;  // The special characters before the program.
  std::string program;
  std::string arguments;  // As written, with their quotes, variables and specifiers.
};
std::vector<StartCommand> ParseStartCommands(const std::string& files);

// Likewise, the conditions and assertions about a fixed path that each start must meet.
struct PathCondition {
  std::string setting;  // As written.
  std::string path;
  bool is_negated = false;
  bool needs_content = false;
};
std::vector<PathCondition> ParsePathConditions(const std::string& files);

// Whether the sandbox keeps the agent from seeing, or from writing to, an absolute path.
bool SandboxHides(const ServiceUnit& unit, const std::string& path);
bool SandboxForbidsWriting(const ServiceUnit& unit, const std::string& path);

// The error that ended the last run in the agent's output; empty if that run started.
std::string LastStartError(const std::string& output);

// The first absolute path in an error message; empty if there is none.
std::string PathInError(const std::string& error);

}  // namespace pharos::agent
