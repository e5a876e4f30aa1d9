// `pharos acl templated-policy`: shows the built-in policy templates.

#include <nlohmann/json.hpp>
#include <string>

#include "base/status_macros.h"
#include "base/text/url.h"
#include "cli/client/api_command.h"

namespace pharos::agent {
namespace {

constexpr Flag kTemplateNameFlag = {"name", "name", "Name of the template, such as builtin/dns."};

absl::StatusOr<std::string> ReadTemplatePath(const ParsedFlags& parsed, const std::string& route) {
  if (parsed.Last("name").empty()) {
    return absl::InvalidArgumentError("-name is missing; expected a name such as builtin/service");
  }
  return "acl/templated-policy/" + route + "/" + EncodePathPart(parsed.Last("name"));
}

// As JSON, or only `field`; without a field, the names of the members.
absl::StatusOr<int> PrintTemplate(const ApiReply& reply, const char* field,
                                  const ParsedFlags& parsed, std::ostream& out) {
  ASSIGN_OR_RETURN(const bool as_json, WantsJson(parsed));
  const nlohmann::json object = nlohmann::json::parse(reply.body, nullptr, false);
  if (!object.is_object()) return absl::DataLossError("the response is not a JSON object");
  if (as_json) {
    Verbatim(out) << object.dump(4) << "\n";
  } else if (field != nullptr) {
    out << object.value(field, "");
  } else {
    for (const auto& member : object.items()) out << member.key() << "\n";
  }
  return kExitOk;
}

absl::StatusOr<int> ListTemplates(const ApiClient& client, const ParsedFlags& parsed,
                                  std::ostream& out) {
  ASSIGN_OR_RETURN(const ApiReply reply, client.Get("acl/templated-policies"));
  return PrintTemplate(reply, nullptr, parsed, out);
}

absl::StatusOr<int> ShowTemplate(const ApiClient& client, const ParsedFlags& parsed,
                                 std::ostream& out) {
  ASSIGN_OR_RETURN(const std::string path, ReadTemplatePath(parsed, "name"));
  ASSIGN_OR_RETURN(const ApiReply reply, client.Get(path));
  return PrintTemplate(reply, "Template", parsed, out);
}

absl::StatusOr<int> PreviewTemplate(const ApiClient& client, const ParsedFlags& parsed,
                                    std::ostream& out) {
  ASSIGN_OR_RETURN(const std::string path, ReadTemplatePath(parsed, "preview"));
  nlohmann::json variables = nlohmann::json::object();
  if (const std::string given(parsed.Last("var")); !given.empty()) {
    const size_t colon = given.find(':');
    if (colon == std::string::npos) {
      return BadFlag("var", given, "name:VALUE");
    }
    variables[given.substr(0, colon)] = given.substr(colon + 1);
  }
  const std::string body = variables.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  ASSIGN_OR_RETURN(const ApiReply reply, client.Send("POST", path, {}, body));
  return PrintTemplate(reply, "Rules", parsed, out);
}

}  // namespace

int RunAclTemplates(Arguments arguments, const Streams& streams) {
  return Subcommands(
      "acl templated-policy",
      {{"list", "Lists the templates",
        ApiCommand("Usage: pharos acl templated-policy list [options]", {kFormatFlag},
                   "Error listing", ListTemplates)},
       {"preview", "Shows the rules that a template gives",
        ApiCommand(
            "Usage: pharos acl templated-policy preview -name=NAME [options]",
            {kFormatFlag, kTemplateNameFlag, {"var", "name:value", "The template's variable."}},
            "Error previewing", PreviewTemplate)},
       {"read", "Shows a template",
        ApiCommand("Usage: pharos acl templated-policy read -name=NAME [options]",
                   {kFormatFlag, kTemplateNameFlag}, "Error reading", ShowTemplate)}})(arguments,
                                                                                       streams);
}

}  // namespace pharos::agent
