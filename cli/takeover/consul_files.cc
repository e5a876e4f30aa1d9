#include "cli/takeover/consul_files.h"

#include <openssl/evp.h>

#include <array>
#include <filesystem>
#include <functional>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "agent/local/body.h"
#include "agent/local/state/state.h"
#include "base/files/file.h"
#include "base/json/json_body.h"
#include "base/status_macros.h"
#include "cli/import/import_json.h"
#include "http/json/check_body.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr size_t kConsulFileBytesMax = size_t{16} << 20;

absl::Status ParseConsulService(const json& file, AgentState& state) {
  json body = WithoutUnset(FieldOf(file, "Service"));
  if (TextField(body, "Service").empty()) return absl::DataLossError("it has no service");
  body["Token"] = TextField(file, "Token");
  if (FieldOf(file, "LocallyRegisteredAsSidecar") == true)
    body["LocallyRegisteredAsSidecar"] = true;
  ASSIGN_OR_RETURN(ServiceDefinition service, ParseServiceBody(body.dump(), true));
  state.AddService(std::move(service));
  return absl::OkStatus();
}

absl::Status ParseConsulCheck(const json& file, AgentState& state) {
  const json &check = FieldOf(file, "Check"), &type = FieldOf(file, "ChkType");
  const std::string id = TextField(check, "CheckID"), service_id = TextField(check, "ServiceID");
  if (id == MaintenanceCheckId(service_id)) {
    state.maintenance[service_id] = TextField(check, "Notes");
    return absl::OkStatus();
  }
  if (id.empty() || !type.is_object()) return absl::DataLossError("it has no check");
  json body = WithoutUnset(type);
  body.update(Pick(check, {"CheckID", "Name", "Notes", "ServiceID"}));
  body["Token"] = TextField(file, "Token");
  // Unset, it would be true.
  if (body.contains("H2PING")) body["H2PingUseTLS"] = FieldOf(type, "H2PingUseTLS") != false;
  ASSIGN_OR_RETURN(CheckDefinition definition, ParseCheckBody(body.dump(), true));
  state.checks[id] = std::move(definition);
  return absl::OkStatus();
}

absl::Status ParseConsulResult(const json& file, AgentState& state) {
  const std::optional<registry::Health> status = registry::ParseHealth(TextField(file, "Status"));
  if (!status) return absl::DataLossError("it has no status");
  // Consul has rounded it down.
  const auto expires = static_cast<int64_t>(NumberField(file, "Expires") % INT64_MAX) + 1;
  state.results[TextField(file, "CheckID")] = {.status = *status,
                                               .output = TextField(file, "Output"),
                                               .deadline = absl::FromUnixSeconds(expires)};
  return absl::OkStatus();
}

// Consul 1.11 and later rename such files when they start.
std::string ConsulFileName(const char* folder, const std::string& id) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  unsigned int size = 0;
  EVP_Digest(id.data(), id.size(), digest.data(), &size, EVP_md5(), nullptr);
  return absl::StrCat(folder, "/",
                      absl::BytesToHexString({reinterpret_cast<const char*>(digest.data()), size}));
}

// By path in the data directory.
std::map<std::string, json> FormatConsulFiles(const AgentState& state, const std::string& node) {
  std::map<std::string, json> files;
  for (const auto& [id, service] : state.services) {
    json body = json::parse(RegistrationBody(service));
    body["Service"] = service.name;
    for (const char* name : {"Name", "Token", "LocallyRegisteredAsSidecar"}) body.erase(name);
    json& file = files[ConsulFileName("services", id)];
    file = {{"Service", WithoutUnset(body)}, {"Token", service.token}, {"Source", "remote"}};
    if (service.is_sidecar) file["LocallyRegisteredAsSidecar"] = true;
  }
  const auto add_check = [&](const CheckDefinition& check, const std::string& kind, json type) {
    files[ConsulFileName("checks", check.id)] = {{"Check",
                                                  {{"Node", node},
                                                   {"CheckID", check.id},
                                                   {"Name", check.name},
                                                   {"Status", "critical"},
                                                   {"Notes", check.notes},
                                                   {"ServiceID", check.service_id},
                                                   {"Type", kind}}},
                                                 {"ChkType", std::move(type)},
                                                 {"Token", check.token},
                                                 {"Source", "remote"}};
  };
  for (const auto& [id, check] : state.checks) {
    json type = json::parse(http::CheckDefinitionJson(check));
    // Consul skips a check with a field that its version does not know.
    for (const char* name : {"ServiceID", "Token", "Args", "H2PingUseTLS"}) type.erase(name);
    if (!check.args.empty()) type["ScriptArgs"] = check.args;
    if (!check.h2ping.empty()) type["H2PingUseTLS"] = check.h2ping_use_tls;
    add_check(check, registry::TypeWordOf(check), std::move(type));
  }
  for (const auto& [service_id, reason] : state.maintenance)
    add_check(MakeMaintenanceCheck(service_id, reason).definition, "maintenance", nullptr);
  for (const auto& [id, result] : state.results) {
    files[ConsulFileName("checks/state", id)] = {{"CheckID", id},
                                                 {"Status", HealthName(result.status)},
                                                 {"Output", result.output},
                                                 {"Expires", absl::ToUnixSeconds(result.deadline)}};
  }
  return files;
}

absl::Status ForEachConsulFile(
    const std::string& data_dir,
    const std::function<absl::Status(const char* folder, const std::string& path,
                                     const std::string& text)>& visit) {
  for (const char* folder : kConsulFolders) {
    const auto names = ListDirectory(absl::StrCat(data_dir, "/", folder));
    if (absl::IsNotFound(names.status())) continue;
    RETURN_IF_ERROR(names.status());
    for (const std::string& name : *names) {
      const std::string path = absl::StrCat(data_dir, "/", folder, "/", name);
      std::error_code error;
      if (name.ends_with("tmp") || std::filesystem::is_directory(path, error)) continue;
      const absl::StatusOr<std::string> text = ReadFile(path, kConsulFileBytesMax);
      if (absl::IsNotFound(text.status())) continue;
      RETURN_IF_ERROR(text.status());
      RETURN_IF_ERROR(visit(folder, path, *text));
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status ParseConsulFile(std::string_view folder, std::string_view text, AgentState& state) {
  ASSIGN_OR_RETURN(const json file, ParseJsonBody(text));
  if (folder == "services") return ParseConsulService(file, state);
  return folder == "checks" ? ParseConsulCheck(file, state) : ParseConsulResult(file, state);
}

absl::StatusOr<AgentState> ReadConsulChanges(const Config& config,
                                             std::filesystem::file_time_type since) {
  AgentState state;
  RETURN_IF_ERROR(ForEachConsulFile(config.data_dir, [&](std::string_view folder,
                                                         const std::string& path,
                                                         const std::string& text) {
    if (std::error_code error; std::filesystem::last_write_time(path, error) < since)
      return absl::OkStatus();
    const absl::Status parsed = ParseConsulFile(folder, text, state);
    // Like Consul, skip what a crash has left. The catalog shows whether anything is lost with it.
    if (parsed.ok() || folder == "checks/state" || !json::accept(text)) return absl::OkStatus();
    return absl::DataLossError(absl::StrFormat(
        "cannot carry over %s: %s. Register it again, or remove the file", path, parsed.message()));
  }));
  return state;
}

absl::StatusOr<AgentState> ReadConsulState(const Config& config) {
  ASSIGN_OR_RETURN(AgentState state,
                   ReadConsulChanges(config, std::filesystem::file_time_type::min()));
  if (config.acl.states_keep_tokens) RETURN_IF_ERROR(ReadStoredTokens(config, state));
  return state;
}

absl::Status WriteConsulState(const Config& config, const AgentState& state) {
  std::map<std::string, json> missing = FormatConsulFiles(state, config.node_name);
  RETURN_IF_ERROR(ForEachConsulFile(
      config.data_dir, [&](const char* folder, const std::string& path, const std::string& text) {
        AgentState one;
        if (ParseConsulFile(folder, text, one).ok()) {
          const auto [name, content] = *FormatConsulFiles(one, config.node_name).begin();
          const auto wanted = missing.find(name);
          if (wanted != missing.end() && wanted->second == content) {
            missing.erase(wanted);
            return absl::OkStatus();
          }
        }
        return RemoveFile(path);
      }));
  for (const auto& [name, content] : missing) {
    const std::filesystem::path path = absl::StrCat(config.data_dir, "/", name);
    RETURN_IF_ERROR(CreateDirectories(path.parent_path()));
    RETURN_IF_ERROR(
        ReplaceFile(path, content.dump(-1, ' ', false, json::error_handler_t::replace)));
  }
  if (!config.acl.states_keep_tokens) return absl::OkStatus();
  return WriteStoredTokens(config.data_dir, state);
}

}  // namespace pharos::agent
