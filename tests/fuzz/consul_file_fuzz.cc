// A file in Consul's data directory: it gives an error, or a registration that Pharos accepts.
// The same input is also read as Consul's unit, and as its recorded command line.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "agent/local/body.h"
#include "base/check.h"
#include "cli/client/moved_node.h"
#include "cli/doctor/service_unit.h"
#include "cli/takeover/consul_files.h"
#include "http/json/check_body.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace agent = pharos::agent;
  for (const char* folder : agent::kConsulFolders) {
    agent::AgentState state;
    if (!agent::ParseConsulFile(folder, {reinterpret_cast<const char*>(data), size}, state).ok())
      continue;
    for (const auto& [id, service] : state.services)
      CHECK(agent::ParseServiceBody(agent::RegistrationBody(service), true).ok());
    for (const auto& [id, check] : state.checks)
      CHECK(agent::ParseCheckBody(pharos::http::CheckDefinitionJson(check), true).ok());
  }
  const std::string text(reinterpret_cast<const char*>(data), size);
  agent::ParseStartCommands(text);
  if (const auto command = agent::ConsulCommand::Parse(text); command.ok())
    command->ToRequest().IgnoreError();
  return 0;
}
