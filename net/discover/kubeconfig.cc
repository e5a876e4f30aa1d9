#include "net/discover/kubeconfig.h"

#include <unistd.h>
#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <nlohmann/json.hpp>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/files/file.h"
#include "base/files/text_file.h"
#include "base/machine/program_output.h"
#include "base/status_macros.h"
#include "base/text/url.h"
#include "net/discover/request.h"
#include "net/http/url.h"

namespace pharos::net {
namespace {

constexpr size_t kKubeFileBytesMax = size_t{16} << 20;
constexpr int kMergedMapsMax = 100;  // A map can merge itself.
constexpr char kServiceAccount[] = "/var/run/secrets/kubernetes.io/serviceaccount/";

[[noreturn]] void ThrowInvalid(const YAML::Node& node, const std::string& why) {
  throw YAML::Exception(node.Mark(), why);
}

// A map of a kubeconfig as Go reads it: merge keys (`<<`) are resolved, the last of two equal keys
// counts, and null and "" mean that a field is absent. Throws YAML::Exception for a wrong type.
class KubeMap {
 public:
  KubeMap() = default;
  // Paths in the map are relative to `folder`.
  KubeMap(const YAML::Node& node, std::filesystem::path folder) : folder_(std::move(folder)) {
    int maps = 0;
    if (!node.IsNull()) Add(node, maps);
    std::erase_if(fields_, [](const auto& field) {
      return field.second.IsNull() || (field.second.IsScalar() && field.second.Scalar().empty());
    });
  }

  const std::map<std::string, YAML::Node>& fields() const { return fields_; }
  const std::filesystem::path& folder() const { return folder_; }
  bool Has(const std::string& name) const { return fields_.contains(name); }
  bool Flag(const std::string& name) const { return Has(name) && fields_.at(name).as<bool>(); }
  std::string Text(const std::string& name) const {
    return Has(name) ? TextOf(fields_.at(name), name) : "";
  }
  KubeMap Map(const std::string& name) const {
    return Has(name) ? KubeMap(fields_.at(name), folder_) : KubeMap();
  }
  std::vector<std::string> Texts(const std::string& name) const {
    std::vector<std::string> texts;
    for (const YAML::Node& each : List(name)) texts.push_back(TextOf(each, name));
    return texts;
  }
  std::vector<KubeMap> Maps(const std::string& name) const {
    std::vector<KubeMap> maps;
    for (const YAML::Node& each : List(name)) maps.emplace_back(each, folder_);
    return maps;
  }

 private:
  static std::string TextOf(const YAML::Node& node, const std::string& name) {
    if (!node.IsScalar() && !node.IsNull()) ThrowInvalid(node, "expected a string in " + name);
    return node.Scalar();
  }

  YAML::Node List(const std::string& name) const {
    if (!Has(name)) return YAML::Node(YAML::NodeType::Sequence);
    const YAML::Node& list = fields_.at(name);
    if (!list.IsSequence()) ThrowInvalid(list, "expected a list in " + name);
    return list;
  }

  // Keeps the fields that are already there.
  void Add(const YAML::Node& map, int& maps) {
    if (!map.IsMap()) ThrowInvalid(map, "expected a map");
    if (++maps > kMergedMapsMax) {
      ThrowInvalid(map, absl::StrFormat("more than %d maps are merged", kMergedMapsMax));
    }
    std::map<std::string, YAML::Node> own;
    std::vector<YAML::Node> merged;
    for (const auto& field : map) {
      if (field.first.Scalar() != "<<") {
        own.erase(field.first.Scalar());  // Assigning to a node would change the document.
        own.emplace(field.first.Scalar(), field.second);
      } else if (field.second.IsSequence()) {
        for (const YAML::Node& each : field.second) merged.push_back(each);
      } else {
        merged.push_back(field.second);
      }
    }
    fields_.merge(own);
    for (const YAML::Node& each : merged) Add(each, maps);
  }

  std::map<std::string, YAML::Node> fields_;
  std::filesystem::path folder_;
};

// `kind` is `context`, `cluster` or `user`. Of several files, the first that has the name counts.
absl::StatusOr<KubeMap> FindNamed(const std::vector<KubeMap>& files, const std::string& kind,
                                  const std::string& name) {
  for (const KubeMap& file : files) {
    std::vector<KubeMap> found;
    for (const KubeMap& entry : file.Maps(kind + "s")) {
      if (entry.Text("name") == name) found.push_back(entry.Map(kind));
    }
    if (found.size() == 1) return found.front();
    if (found.size() > 1) {
      return absl::InvalidArgumentError(
          absl::StrFormat("%d %ss are named \"%s\"; expected one", found.size(), kind, name));
    }
  }
  return absl::InvalidArgumentError(absl::StrFormat("no %s named \"%s\"", kind, name));
}

// An empty file would mean anonymous requests, or trust in the system's CAs. PEM is read as
// bytes, because OpenSSL allows any encoding around its blocks.
absl::StatusOr<std::string> ReadCredentialFile(const std::string& path, decltype(ReadFile)* read) {
  ASSIGN_OR_RETURN(std::string text, read(path, kKubeFileBytesMax));
  if (absl::StripAsciiWhitespace(text).empty()) {
    return absl::InvalidArgumentError(path + " is empty");
  }
  return text;
}

// The field NAME-data in base64, or the file that the field NAME names. Empty without both.
absl::StatusOr<std::string> ReadPem(const KubeMap& map, const std::string& name) {
  if (map.Has(name + "-data")) {
    std::string pem;
    if (absl::Base64Unescape(map.Text(name + "-data"), &pem) && !pem.empty()) return pem;
    return absl::InvalidArgumentError(name + "-data is not valid base64");
  }
  return map.Has(name) ? ReadCredentialFile(map.folder() / map.Text(name), ReadFile) : "";
}

absl::Status AddKubeHeader(const std::string& name, const std::string& value,
                           HttpRequest& request) {
  const absl::string_view text = absl::StripAsciiWhitespace(value);
  if (std::ranges::any_of(text, absl::ascii_iscntrl)) {
    return absl::InvalidArgumentError(
        absl::StrFormat("the value for %s has a control character; expected one line", name));
  }
  if (!text.empty()) request.headers.push_back(absl::StrCat(name, ": ", text));
  return absl::OkStatus();
}

absl::Status AddBearerToken(const std::string& token, HttpRequest& request) {
  if (token.empty()) return absl::OkStatus();
  return AddKubeHeader("Authorization", absl::StrCat("Bearer ", absl::StripAsciiWhitespace(token)),
                       request);
}

absl::StatusOr<HttpRequest> ForPod() {
  const std::string host = Environment("KUBERNETES_SERVICE_HOST");
  HttpRequest request = ProviderRequest(
      absl::StrFormat("https://%s:%s", absl::StrContains(host, ':') ? "[" + host + "]" : host,
                      Environment("KUBERNETES_SERVICE_PORT", "443")));
  ASSIGN_OR_RETURN(const std::string token,
                   ReadCredentialFile(absl::StrCat(kServiceAccount, "token"), ReadTextFile));
  ASSIGN_OR_RETURN(request.ca_pem,
                   ReadCredentialFile(absl::StrCat(kServiceAccount, "ca.crt"), ReadFile));
  RETURN_IF_ERROR(AddBearerToken(token, request));
  return request;
}

absl::StatusOr<HttpRequest> ForCluster(const KubeMap& cluster) {
  if (!cluster.Has("server")) return absl::InvalidArgumentError("the cluster has no server");
  HttpRequest request =
      ProviderRequest(std::string(absl::StripSuffix(cluster.Text("server"), "/")));
  request.tls_server_name = cluster.Text("tls-server-name");
  request.tls_skip_verify = cluster.Flag("insecure-skip-tls-verify");
  ASSIGN_OR_RETURN(request.ca_pem, ReadPem(cluster, "certificate-authority"));
  if (request.tls_skip_verify && !request.ca_pem.empty()) {
    return absl::InvalidArgumentError(
        "the cluster has a certificate-authority and insecure-skip-tls-verify; expected one");
  }
  request.proxy = cluster.Text("proxy-url");
  if (request.proxy.starts_with("socks5://")) {
    request.proxy.insert(request.proxy.find(':'), "h");  // As in Go, the proxy looks up the name.
  } else if (!request.proxy.empty() && !request.proxy.starts_with("http://") &&
             !request.proxy.starts_with("https://")) {
    return absl::InvalidArgumentError(
        absl::StrFormat("proxy-url is \"%s\"; expected an http://, https:// or socks5:// URL",
                        RedactUrl(request.proxy)));
  }
  return request;
}

// The value of KUBERNETES_EXEC_INFO.
absl::StatusOr<std::string> PluginInput(const KubeMap& plugin, const KubeMap& cluster,
                                        const HttpRequest& request) {
  if (plugin.Text("interactiveMode") == "Always") {
    return absl::UnimplementedError(
        "the plugin's interactiveMode is Always; expected Never or IfAvailable");
  }
  nlohmann::json info = {{"apiVersion", plugin.Text("apiVersion")},
                         {"kind", "ExecCredential"},
                         {"spec", {{"interactive", false}}}};
  if (plugin.Flag("provideClusterInfo")) {
    for (const KubeMap& extension : cluster.Maps("extensions")) {
      if (extension.Text("name") != "client.authentication.k8s.io/exec") continue;
      return absl::UnimplementedError(
          "the cluster's extension client.authentication.k8s.io/exec is not supported; expected "
          "the plugin's settings in args or env");
    }
    info["spec"]["cluster"] = {{"server", request.url},
                               {"tls-server-name", request.tls_server_name},
                               {"insecure-skip-tls-verify", request.tls_skip_verify},
                               {"proxy-url", cluster.Text("proxy-url")},
                               {"certificate-authority-data", absl::Base64Escape(request.ca_pem)}};
  }
  return info.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

// Runs a credential plugin, and adds the token or the certificate that it returns.
// https://kubernetes.io/docs/reference/access-authn-authz/authentication/#client-go-credential-plugins
absl::Status RunPlugin(const KubeMap& plugin, const KubeMap& cluster, const StillWanted& wanted,
                       HttpRequest& request) {
  const std::string command = plugin.Text("command");
  if (command.empty()) return absl::InvalidArgumentError("the user's exec has no command");
  ASSIGN_OR_RETURN(const std::string input, PluginInput(plugin, cluster, request));
  Program program{.name = command,
                  .arguments = plugin.Texts("args"),
                  .variables = {"KUBERNETES_EXEC_INFO=" + input}};
  program.arguments.insert(program.arguments.begin(), absl::StrContains(command, '/')
                                                          ? (plugin.folder() / command).string()
                                                          : command);
  for (const KubeMap& variable : plugin.Maps("env")) {
    program.variables.push_back(absl::StrCat(variable.Text("name"), "=", variable.Text("value")));
  }
  ASSIGN_OR_RETURN(const std::string output, RunForOutput(program, wanted));
  const nlohmann::json credential = nlohmann::json::parse(output, nullptr, false);
  const auto status = [&credential](const char* name) {
    const nlohmann::json::json_pointer at(absl::StrCat("/status/", name));
    return credential.contains(at) && credential[at].is_string() ? credential[at].get<std::string>()
                                                                 : "";
  };
  request.certificate_pem = status("clientCertificateData");
  request.key_pem = status("clientKeyData");
  if (request.certificate_pem.empty() && status("token").empty()) {
    return absl::InvalidArgumentError(
        command +
        " printed no credentials; expected an ExecCredential with a token or a certificate");
  }
  return AddBearerToken(status("token"), request);
}

absl::Status AddCredentials(const KubeMap& user, const KubeMap& cluster, const StillWanted& wanted,
                            HttpRequest& request) {
  if (!user.Map("auth-provider").fields().empty()) {
    return absl::UnimplementedError(
        "the user has an auth-provider, which is not supported; expected a token, a client "
        "certificate or exec");
  }
  ASSIGN_OR_RETURN(request.certificate_pem, ReadPem(user, "client-certificate"));
  ASSIGN_OR_RETURN(request.key_pem, ReadPem(user, "client-key"));
  if (!request.certificate_pem.empty() && request.key_pem.empty()) {
    return absl::InvalidArgumentError("the user has a client-certificate but no client-key");
  }
  if (user.Has("tokenFile")) {
    ASSIGN_OR_RETURN(const std::string token,
                     ReadCredentialFile(user.folder() / user.Text("tokenFile"), ReadTextFile));
    return AddBearerToken(token, request);
  }
  if (user.Has("token")) return AddBearerToken(user.Text("token"), request);
  if (user.Has("username")) {
    const std::string pair = absl::StrCat(user.Text("username"), ":", user.Text("password"));
    return AddKubeHeader("Authorization", "Basic " + absl::Base64Escape(pair), request);
  }
  const KubeMap plugin = user.Map("exec");
  if (plugin.fields().empty() || !request.certificate_pem.empty()) return absl::OkStatus();
  return RunPlugin(plugin, cluster, wanted, request);
}

// https://kubernetes.io/docs/reference/access-authn-authz/authentication/#user-impersonation
absl::Status AddImpersonation(const KubeMap& user, HttpRequest& request) {
  RETURN_IF_ERROR(AddKubeHeader("Impersonate-User", user.Text("as"), request));
  RETURN_IF_ERROR(AddKubeHeader("Impersonate-Uid", user.Text("as-uid"), request));
  for (const std::string& group : user.Texts("as-groups")) {
    RETURN_IF_ERROR(AddKubeHeader("Impersonate-Group", group, request));
  }
  const KubeMap extra = user.Map("as-user-extra");
  for (const auto& [name, unused] : extra.fields()) {
    for (const std::string& value : extra.Texts(name)) {
      RETURN_IF_ERROR(AddKubeHeader("Impersonate-Extra-" + EncodePathPart(name), value, request));
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<HttpRequest> ForCurrentContext(const std::vector<KubeMap>& files,
                                              const StillWanted& wanted) {
  const auto current =
      std::ranges::find_if(files, [](const KubeMap& file) { return file.Has("current-context"); });
  if (current == files.end()) return absl::InvalidArgumentError("current-context is not set");
  ASSIGN_OR_RETURN(const KubeMap context,
                   FindNamed(files, "context", current->Text("current-context")));
  ASSIGN_OR_RETURN(const KubeMap cluster, FindNamed(files, "cluster", context.Text("cluster")));
  ASSIGN_OR_RETURN(HttpRequest request, ForCluster(cluster));
  if (context.Has("user")) {
    ASSIGN_OR_RETURN(const KubeMap user, FindNamed(files, "user", context.Text("user")));
    RETURN_IF_ERROR(AddCredentials(user, cluster, wanted, request));
    RETURN_IF_ERROR(AddImpersonation(user, request));
  }
  // As with kubectl, a bare address without any security setting is that of `kubectl proxy`.
  if (request.headers.empty() && request.ca_pem.empty() && request.certificate_pem.empty() &&
      !request.tls_skip_verify) {
    request.default_scheme = "http";
  }
  return request;
}

absl::StatusOr<HttpRequest> FromKubeconfigs(const std::vector<std::string>& paths,
                                            const StillWanted& wanted) {
  const std::string shown = absl::StrJoin(paths, ":");
  try {
    std::vector<KubeMap> files;
    for (const std::string& path : paths) {
      const absl::StatusOr<std::string> text = ReadTextFile(path, kKubeFileBytesMax);
      if (absl::IsNotFound(text.status()) && paths.size() > 1) continue;
      RETURN_IF_ERROR(text.status());
      files.emplace_back(YAML::Load(*text), std::filesystem::path(path).parent_path());
    }
    absl::StatusOr<HttpRequest> request = ForCurrentContext(files, wanted);
    if (request.ok()) return request;
    return absl::Status(request.status().code(),
                        absl::StrFormat("%s: %s", shown, request.status().message()));
  } catch (const YAML::Exception& error) {
    return absl::InvalidArgumentError(
        absl::StrFormat("%s is not a valid kubeconfig: %s", shown, error.what()));
  }
}

}  // namespace

absl::StatusOr<HttpRequest> FindKubernetesServer(const std::string& path,
                                                 const StillWanted& wanted) {
  if (!path.empty()) return FromKubeconfigs({path}, wanted);
  const std::vector<std::string> listed =
      absl::StrSplit(Environment("KUBECONFIG"), ':', absl::SkipEmpty());
  if (!listed.empty()) return FromKubeconfigs(listed, wanted);
  const std::string usual = Environment("HOME", "/root") + "/.kube/config";
  if (access(usual.c_str(), F_OK) != 0 && IsInPod()) {
    return ForPod();
  }
  return FromKubeconfigs({usual}, wanted);
}

bool IsInPod() { return !Environment("KUBERNETES_SERVICE_HOST").empty(); }

}  // namespace pharos::net
