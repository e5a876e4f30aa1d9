// A file in Consul's data directory: it gives an error, or a registration that Pharos accepts.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "agent/local/body.h"
#include "base/check.h"
#include "cli/takeover/consul_files.h"
#include "http/json/check_body.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace pharos::agent;
  for (const char* folder : kConsulFolders) {
    AgentState state;
    if (!ParseConsulFile(folder, {reinterpret_cast<const char*>(data), size}, state).ok()) continue;
    for (const auto& [id, service] : state.services)
      CHECK(ParseServiceBody(RegistrationBody(service), true).ok());
    for (const auto& [id, check] : state.checks)
      CHECK(ParseCheckBody(pharos::http::CheckDefinitionJson(check), true).ok());
  }
  return 0;
}
