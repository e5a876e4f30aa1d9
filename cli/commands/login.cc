// `pharos login`, `logout`, `acl auth-method` and `acl binding-rule`.

#include <nlohmann/json.hpp>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "base/files/file.h"
#include "base/files/text_file.h"
#include "base/status_macros.h"
#include "base/text/url.h"
#include "cli/client/acl_update.h"
#include "cli/client/api_command.h"

namespace pharos::agent {
namespace {

constexpr size_t kLoginFileBytesMax = size_t{1} << 20;

// An option and the member that it sets, as a JSON pointer.
struct LoginOption {
  Flag flag;
  const char* member;
  bool may_be_file = false;  // `@FILE`, or `-` for standard input.
};

struct LoginKind {
  const char* word;      // As in the command and the path.
  const char* selector;  // The option that names one.
  std::span<const LoginOption> options;
};

constexpr LoginOption kMethodOptions[] = {
    {{"name", "name", "Name of the auth method."}, "/Name"},
    {{"type", "jwt|kubernetes", "Type of the auth method."}, "/Type"},
    {{"display-name", "text", "Name to show to people."}, "/DisplayName"},
    {{"description", "text", "Free-form description."}, "/Description"},
    {{"max-token-ttl", "duration", "Lifetime of its tokens, at least 1m. Default: unlimited."},
     "/MaxTokenTTL"},
    {{"token-locality", "local|global", "Where its tokens are valid. Default: local."},
     "/TokenLocality"},
    {{"config", "json|@file|-", "Configuration, which depends on the type."}, "/Config", true},
    {{"kubernetes-host", "url", "Address of the Kubernetes API server."}, "/Config/Host"},
    {{"kubernetes-ca-cert", "pem|@file", "CA certificate of the API server."},
     "/Config/CACert",
     true},
    {{"kubernetes-service-account-jwt", "jwt|@file", "Token that may create token reviews."},
     "/Config/ServiceAccountJWT",
     true},
};
constexpr LoginOption kRuleOptions[] = {
    {{"method", "name", "Auth method that the rule belongs to."}, "/AuthMethod"},
    {{"description", "text", "Free-form description."}, "/Description"},
    {{"selector", "expression", "Which logins match. Default: all."}, "/Selector"},
    {{"bind-type", "type", "service, node, role, policy or templated-policy. Default: service."},
     "/BindType"},
    {{"bind-name", "name", "What to bind, with variables such as ${value.NAME}."}, "/BindName"},
    {{"bind-vars", "name=value", "Variable of a templated policy."}, "/BindVars/name"},
};
constexpr LoginKind kMethodKind = {"auth-method", "name", kMethodOptions};
constexpr LoginKind kRuleKind = {"binding-rule", "id", kRuleOptions};
constexpr Flag kRuleIdFlag = {"id", "id", "ID of the rule, or a unique prefix of it."};
constexpr Flag kIndexesFlag = {"meta", "", "Also show the Raft indexes."};

absl::StatusOr<nlohmann::json> SendLoginRequest(const ApiClient& client, std::string_view method,
                                                const std::string& path,
                                                const nlohmann::json& body = nullptr,
                                                const QueryPairs& query = {}) {
  return client.SendJson(method, "acl/" + path, body, query);
}

absl::StatusOr<std::string> RequiredFlag(const ParsedFlags& parsed, const char* name) {
  if (!parsed.Last(name).empty()) return std::string(parsed.Last(name));
  return absl::InvalidArgumentError(absl::StrFormat("missing required option -%s", name));
}

absl::StatusOr<nlohmann::json> OptionValue(const LoginOption& option, std::string text) {
  if (option.may_be_file && text == "-") {
    ASSIGN_OR_RETURN(text, ReadStandardInputText());
  } else if (option.may_be_file && text.starts_with('@')) {
    ASSIGN_OR_RETURN(text, ReadTextFile(text.substr(1), kLoginFileBytesMax));
  }
  if (option.flag.name == "bind-vars") {
    if (absl::AsciiStrToLower(text).starts_with("name=")) return text.substr(text.find('=') + 1);
    return BadFlag("bind-vars", text, "name=VALUE");
  }
  if (option.flag.name != "config") return text;
  nlohmann::json config = nlohmann::json::parse(text, nullptr, false);
  if (config.is_object()) return config;
  return absl::InvalidArgumentError(
      "-config is not a JSON object; to read a file, use -config=@FILE");
}

// The members that the options set, in the order in which they apply.
using LoginMembers = std::vector<std::pair<nlohmann::json::json_pointer, nlohmann::json>>;

absl::StatusOr<LoginMembers> ReadLoginOptions(const LoginKind& kind, const ParsedFlags& parsed) {
  LoginMembers members;
  for (const LoginOption& option : kind.options) {
    for (const auto& [name, text] : parsed.values) {
      if (name != option.flag.name) continue;
      ASSIGN_OR_RETURN(nlohmann::json value, OptionValue(option, text));
      members.emplace_back(option.member, std::move(value));
    }
  }
  return members;
}

void SetLoginMembers(const LoginMembers& members, nlohmann::json& object) {
  for (const auto& [pointer, value] : members) object[pointer] = value;
}

nlohmann::json NewLoginObject(const LoginKind& kind, const LoginMembers& members) {
  nlohmann::json object = nlohmann::json::object();
  if (&kind == &kRuleKind) object["BindType"] = "service";
  SetLoginMembers(members, object);
  return object;
}

void PrintLoginObject(const LoginKind& kind, const nlohmann::json& object,
                      const ParsedFlags& parsed, std::ostream& out) {
  std::vector<std::string> members = {"/ID"};
  for (const LoginOption& option : kind.options) {
    if (!std::string_view(option.member).starts_with("/Config/"))
      members.emplace_back(option.member);
  }
  if (parsed.Has("meta")) members.insert(members.end(), {"/CreateIndex", "/ModifyIndex"});
  for (const std::string& member : members) {
    const nlohmann::json::json_pointer pointer(member);
    if (!object.contains(pointer)) continue;
    const nlohmann::json& value = object[pointer];
    out << absl::StrFormat(
        "%-15s%s\n", member.substr(1) + ":",
        value.is_string() ? WithinLine(out, value.get<std::string>()) : value.dump(2));
  }
}

absl::StatusOr<int> ShowLoginObjects(const LoginKind& kind,
                                     const absl::StatusOr<nlohmann::json>& answer,
                                     const ParsedFlags& parsed, std::ostream& out) {
  RETURN_IF_ERROR(answer.status());
  ASSIGN_OR_RETURN(const bool as_json, WantsJson(parsed));
  if (as_json) {
    Verbatim(out) << answer->dump(4) << "\n";
    return kExitOk;
  }
  const char* between = "";
  for (const nlohmann::json& each :
       answer->is_array() ? *answer : nlohmann::json::array({*answer})) {
    PrintLoginObject(kind, each, parsed, out << std::exchange(between, "\n"));
  }
  return kExitOk;
}

// The path of the object that the options name.
absl::StatusOr<std::string> SelectedPath(const ApiClient& client, const LoginKind& kind,
                                         const ParsedFlags& parsed) {
  ASSIGN_OR_RETURN(const std::string given, RequiredFlag(parsed, kind.selector));
  if (&kind == &kMethodKind) return "auth-method/" + EncodePathPart(given);
  ASSIGN_OR_RETURN(const nlohmann::json rules, SendLoginRequest(client, "GET", "binding-rules"));
  std::vector<std::string> ids;
  for (const nlohmann::json& rule : rules) {
    if (rule.value("ID", "").starts_with(given)) ids.push_back(rule.value("ID", ""));
  }
  if (ids.size() == 1) return "binding-rule/" + ids[0];
  return absl::InvalidArgumentError(absl::StrFormat(
      "%d binding rules have an ID starting with \"%s\"; expected one", ids.size(), given));
}

absl::StatusOr<int> CreateLoginObject(const LoginKind& kind, const ApiClient& client,
                                      const ParsedFlags& parsed, std::ostream& out) {
  ASSIGN_OR_RETURN(const LoginMembers members, ReadLoginOptions(kind, parsed));
  return ShowLoginObjects(
      kind, SendLoginRequest(client, "PUT", kind.word, NewLoginObject(kind, members)), parsed, out);
}

absl::StatusOr<int> UpdateLoginObject(const LoginKind& kind, const ApiClient& client,
                                      const ParsedFlags& parsed, std::ostream& out) {
  ASSIGN_OR_RETURN(const std::string path, SelectedPath(client, kind, parsed));
  ASSIGN_OR_RETURN(const LoginMembers members, ReadLoginOptions(kind, parsed));
  const absl::StatusOr<nlohmann::json> saved =
      parsed.Has("no-merge")
          ? SendLoginRequest(client, "PUT", path, NewLoginObject(kind, members))
          : UpdateAclObject(client, "acl/" + path, std::bind_front(SetLoginMembers, members));
  return ShowLoginObjects(kind, saved, parsed, out);
}

absl::StatusOr<int> ReadLoginObject(const LoginKind& kind, const ApiClient& client,
                                    const ParsedFlags& parsed, std::ostream& out) {
  ASSIGN_OR_RETURN(const std::string path, SelectedPath(client, kind, parsed));
  return ShowLoginObjects(kind, SendLoginRequest(client, "GET", path), parsed, out);
}

absl::StatusOr<int> DeleteLoginObject(const LoginKind& kind, const ApiClient& client,
                                      const ParsedFlags& parsed, std::ostream& out) {
  ASSIGN_OR_RETURN(const std::string path, SelectedPath(client, kind, parsed));
  RETURN_IF_ERROR(SendLoginRequest(client, "GET", path).status());  // A typo must not look deleted.
  RETURN_IF_ERROR(SendLoginRequest(client, "DELETE", path).status());
  out << absl::StrFormat("Deleted %s \"%s\"\n", kind.word, parsed.Last(kind.selector));
  return kExitOk;
}

absl::StatusOr<int> ListLoginObjects(const LoginKind& kind, const ApiClient& client,
                                     const ParsedFlags& parsed, std::ostream& out) {
  QueryPairs query;
  if (!parsed.Last("method").empty()) query.emplace_back("authmethod", parsed.Last("method"));
  return ShowLoginObjects(
      kind, SendLoginRequest(client, "GET", std::string(kind.word) + "s", nullptr, query), parsed,
      out);
}

std::vector<Flag> LoginFlags(const LoginKind& kind, std::string_view verb) {
  const bool is_rule = &kind == &kRuleKind;
  std::vector<Flag> flags;
  if (verb != "delete") flags = {kFormatFlag, kIndexesFlag};
  if (verb == "create" || verb == "update") {
    for (const LoginOption& option : kind.options) flags.push_back(option.flag);
  } else if (is_rule == (verb == "list")) {
    flags.push_back(kind.options[0].flag);  // -name, or -method for a list of rules.
  }
  if (is_rule && verb != "create" && verb != "list") flags.push_back(kRuleIdFlag);
  if (verb == "update")
    flags.push_back({"no-merge", "", "Discard the settings that no option gives."});
  return flags;
}

using LoginVerb = absl::StatusOr<int>(const LoginKind&, const ApiClient&, const ParsedFlags&,
                                      std::ostream&);

Runner LoginCommands(const LoginKind& kind) {
  const auto command = [&kind](const char* verb, const char* synopsis, LoginVerb* run) {
    return Command{verb, synopsis,
                   ApiCommand(absl::StrFormat("Usage: pharos acl %s %s [options]", kind.word, verb),
                              LoginFlags(kind, verb), absl::StrFormat("Failed to %s", verb),
                              std::bind_front(run, std::cref(kind)))};
  };
  return Subcommands(std::string("acl ") + kind.word,
                     {command("create", "Creates one", CreateLoginObject),
                      command("delete", "Deletes one", DeleteLoginObject),
                      command("list", "Lists them", ListLoginObjects),
                      command("read", "Shows one", ReadLoginObject),
                      command("update", "Updates one", UpdateLoginObject)});
}

absl::StatusOr<int> LogIn(const ApiClient& client, const ParsedFlags& parsed, std::ostream&) {
  ASSIGN_OR_RETURN(const std::string method, RequiredFlag(parsed, "method"));
  ASSIGN_OR_RETURN(const std::string source, RequiredFlag(parsed, "bearer-token-file"));
  ASSIGN_OR_RETURN(const std::string sink, RequiredFlag(parsed, "token-sink-file"));
  ASSIGN_OR_RETURN(const std::string bearer_token, ReadTextFile(source, kLoginFileBytesMax));
  nlohmann::json body = {{"AuthMethod", method}, {"BearerToken", bearer_token}};
  for (const auto& [flag, pair] : parsed.values) {
    if (flag != "meta") continue;
    const size_t equals = pair.find('=');
    if (equals == std::string::npos) {
      return BadFlag("meta", pair, "KEY=VALUE");
    }
    body["Meta"][pair.substr(0, equals)] = pair.substr(equals + 1);
  }
  ASSIGN_OR_RETURN(const nlohmann::json token, SendLoginRequest(client, "POST", "login", body));
  ApiOptions as_token = client.options();
  as_token.token = token.value("SecretID", "");
  absl::Status written = ReplaceFile(sink, as_token.token);
  if (written.ok()) return kExitOk;
  // Nobody has the token, and it may never expire.
  SendLoginRequest(ApiClient(as_token), "POST", "logout").IgnoreError();
  return written;
}

}  // namespace

int RunAuthMethods(Arguments arguments, const Streams& streams) {
  return LoginCommands(kMethodKind)(arguments, streams);
}

int RunBindingRules(Arguments arguments, const Streams& streams) {
  return LoginCommands(kRuleKind)(arguments, streams);
}

int RunLogin(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos login -method=NAME -bearer-token-file=FILE -token-sink-file=FILE [options]",
      {{"method", "name", "Auth method to log in with."},
       {"type", "type", "Type of the auth method; not needed."},
       {"bearer-token-file", "file", "File with the workload's JWT."},
       {"token-sink-file", "file", "File to write the new token's secret to, with mode 0600."},
       {"meta", "key=value", "Metadata for the token's description. Repeatable."}},
      "Error logging in", arguments, streams, LogIn);
}

int RunLogout(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos logout [options]\n\n  Deletes the token of this request, which must come from "
      "a login.",
      {}, "Error destroying token", arguments, streams,
      [](const ApiClient& client, const ParsedFlags&, std::ostream&) -> absl::StatusOr<int> {
        RETURN_IF_ERROR(SendLoginRequest(client, "POST", "logout").status());
        return kExitOk;
      });
}

}  // namespace pharos::agent
