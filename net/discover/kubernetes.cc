// Pods of Kubernetes by their labels, in the words of go-discover's `k8s`: asked with the rights of
// the pod that this agent runs in, or with those of a kubeconfig.

#include <yaml-cpp/yaml.h>

#include <filesystem>
#include <nlohmann/json.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "base/file.h"
#include "base/ip_address.h"
#include "base/program_output.h"
#include "base/status_macros.h"
#include "base/url.h"
#include "net/discover/discover.h"
#include "net/discover/request.h"

namespace pharos::net {
namespace {

using nlohmann::json;

constexpr size_t kFileOctetsMax = size_t{16} << 20;
constexpr int kPodsAPage = 500, kPodPagesMax = 1000;
constexpr char kAccount[] = "/var/run/secrets/kubernetes.io/serviceaccount/";
constexpr std::string_view kPortAnnotations[] = {"consul.hashicorp.com/auto-join-port",
                                                 "hashicorp.com/consul-auto-join-port"};

std::string KubernetesWord(const DiscoverWords& words, std::string_view key,
                           std::string_view otherwise) {
  const auto found = words.find(key);
  return found == words.end() || found->second.empty() ? std::string(otherwise) : found->second;
}

absl::Status KubernetesFailed(std::string_view what, std::string_view why) {
  return absl::UnavailableError(absl::StrFormat("discover-k8s: %s: %s", what, why));
}

// Of the API server: its URL, and how to be let in.
absl::StatusOr<HttpRequest> ForPod() {
  const std::string host = Environment("KUBERNETES_SERVICE_HOST");
  HttpRequest request = ProviderRequest(
      absl::StrFormat("https://%s:%s", absl::StrContains(host, ':') ? "[" + host + "]" : host,
                      Environment("KUBERNETES_SERVICE_PORT", "443")));
  ASSIGN_OR_RETURN(const std::string token,
                   ReadFile(absl::StrCat(kAccount, "token"), kFileOctetsMax));
  ASSIGN_OR_RETURN(request.ca_pem, ReadFile(absl::StrCat(kAccount, "ca.crt"), kFileOctetsMax));
  request.headers.push_back(
      absl::StrCat("Authorization: Bearer ", absl::StripAsciiWhitespace(token)));
  return request;
}

// The entry of a list of the kubeconfig that has this name.
YAML::Node Named(const YAML::Node& list, const std::string& name, const char* member) {
  for (const YAML::Node& entry : list) {
    if (entry["name"].as<std::string>("") == name) return entry[member];
  }
  throw YAML::Exception(YAML::Mark::null_mark(),
                        absl::StrFormat("no %s named \"%s\"", member, name));
}

// What stands in the file as NAME-data, in base64, or is in the file that NAME says, from `folder`
// on.
absl::StatusOr<std::string> ReadPem(const YAML::Node& node, const std::string& name,
                                    const std::filesystem::path& folder) {
  if (const auto data = node[name + "-data"]) {
    std::string pem;
    if (absl::Base64Unescape(data.as<std::string>(), &pem)) return pem;
    return absl::InvalidArgumentError(name + "-data is not valid base64");
  }
  if (!node[name]) return "";
  return ReadFile(folder / node[name].as<std::string>(), kFileOctetsMax);
}

// Runs a credential plugin. Sets the certificate that it returns, and returns its token.
// https://kubernetes.io/docs/reference/access-authn-authz/authentication/#client-go-credential-plugins
absl::StatusOr<std::string> RunPlugin(const YAML::Node& plugin, const std::filesystem::path& folder,
                                      const StillWanted& wanted, HttpRequest& request) {
  const auto command = plugin["command"].as<std::string>();
  json info = {{"apiVersion", plugin["apiVersion"].as<std::string>("")},
               {"kind", "ExecCredential"},
               {"spec", {{"interactive", false}}}};
  if (plugin["provideClusterInfo"].as<bool>(false)) {
    info["spec"]["cluster"] = {{"server", request.url},
                               {"tls-server-name", request.tls_server_name},
                               {"certificate-authority-data", absl::Base64Escape(request.ca_pem)}};
  }
  Program program{
      .name = command,
      .arguments = {absl::StrContains(command, '/') ? (folder / command).string() : command},
      .variables = {"KUBERNETES_EXEC_INFO=" +
                    info.dump(-1, ' ', false, json::error_handler_t::replace)}};
  for (const YAML::Node& argument : plugin["args"]) {
    program.arguments.push_back(argument.as<std::string>());
  }
  for (const YAML::Node& variable : plugin["env"]) {
    program.variables.push_back(absl::StrCat(variable["name"].as<std::string>(), "=",
                                             variable["value"].as<std::string>("")));
  }
  ASSIGN_OR_RETURN(const std::string output, RunForOutput(program, wanted));
  const json credential = json::parse(output, nullptr, false);
  const auto status = [&credential](const char* name) {
    const json::json_pointer at(absl::StrCat("/status/", name));
    return credential.contains(at) && credential[at].is_string() ? credential[at].get<std::string>()
                                                                 : "";
  };
  if (!status("clientCertificateData").empty()) {
    request.certificate_pem = status("clientCertificateData");
    request.key_pem = status("clientKeyData");
  } else if (status("token").empty()) {
    return absl::InvalidArgumentError(
        command +
        " printed no credentials; expected an ExecCredential with a token or a certificate");
  }
  return status("token");
}

absl::StatusOr<HttpRequest> FromNodes(const YAML::Node& config, const std::filesystem::path& folder,
                                      const StillWanted& wanted) {
  const YAML::Node context =
      Named(config["contexts"], config["current-context"].as<std::string>(""), "context");
  const YAML::Node cluster =
      Named(config["clusters"], context["cluster"].as<std::string>(""), "cluster");
  const auto user_name = context["user"].as<std::string>("");
  const YAML::Node user = user_name.empty() ? YAML::Node(YAML::NodeType::Map)
                                            : Named(config["users"], user_name, "user");
  if (user["auth-provider"]) {
    return absl::UnimplementedError(
        "the user has an auth-provider, which is not supported; expected a token, a client "
        "certificate or exec");
  }
  HttpRequest request =
      ProviderRequest(std::string(absl::StripSuffix(cluster["server"].as<std::string>(), "/")));
  request.tls_server_name = cluster["tls-server-name"].as<std::string>("");
  request.tls_skip_verify = cluster["insecure-skip-tls-verify"].as<bool>(false);
  ASSIGN_OR_RETURN(request.ca_pem, ReadPem(cluster, "certificate-authority", folder));
  ASSIGN_OR_RETURN(request.certificate_pem, ReadPem(user, "client-certificate", folder));
  ASSIGN_OR_RETURN(request.key_pem, ReadPem(user, "client-key", folder));
  std::string token = user["token"].as<std::string>("");
  if (user["tokenFile"]) {
    ASSIGN_OR_RETURN(token, ReadFile(folder / user["tokenFile"].as<std::string>(), kFileOctetsMax));
  }
  if (token.empty() && user["exec"] && !user["exec"].IsNull()) {
    ASSIGN_OR_RETURN(token, RunPlugin(user["exec"], folder, wanted, request));
  }
  if (!token.empty()) {
    request.headers.push_back(
        absl::StrCat("Authorization: Bearer ", absl::StripAsciiWhitespace(token)));
  }
  // As with kubectl, a bare address without any security setting is that of `kubectl proxy`.
  if (token.empty() && request.ca_pem.empty() && request.certificate_pem.empty() &&
      !request.tls_skip_verify) {
    request.default_scheme = "http";
  }
  return request;
}

absl::StatusOr<HttpRequest> FromKubeconfig(const std::string& path, const StillWanted& wanted) {
  ASSIGN_OR_RETURN(const std::string text, ReadFile(path, kFileOctetsMax));
  try {
    absl::StatusOr<HttpRequest> request =
        FromNodes(YAML::Load(text), std::filesystem::path(path).parent_path(), wanted);
    if (request.ok()) return request;
    return absl::Status(request.status().code(),
                        absl::StrFormat("%s: %s", path, request.status().message()));
  } catch (const YAML::Exception& error) {
    return absl::InvalidArgumentError(
        absl::StrFormat("%s is not a valid kubeconfig: %s", path, error.what()));
  }
}

absl::StatusOr<HttpRequest> FindServer(const DiscoverWords& words, const StillWanted& wanted) {
  const std::string listed = Environment("KUBECONFIG");  // Of several files, the first counts.
  std::string path = KubernetesWord(words, "kubeconfig", listed.substr(0, listed.find(':')));
  if (path.empty() && !Environment("KUBERNETES_SERVICE_HOST").empty()) return ForPod();
  if (path.empty()) path = Environment("HOME", "/root") + "/.kube/config";
  return FromKubeconfig(path, wanted);
}

bool IsReady(const json& status) {
  if (status.value("phase", "") != "Running") return false;
  for (const json& condition : status.value("conditions", json::array())) {
    if (condition.value("type", "") == "Ready") return condition.value("status", "") == "True";
  }
  return true;
}

// What an annotation names: a port of a container, or its number. 0: neither.
int PortOf(const json& pod, const std::string& name, bool of_host) {
  const json spec = pod.value("spec", json::object());
  for (const json& container : spec.value("containers", json::array())) {
    for (const json& port : container.value("ports", json::array())) {
      if (port.value("name", "") != name) continue;
      return port.value(of_host ? "hostPort" : "containerPort", 0);
    }
  }
  int number = 0;
  return absl::SimpleAtoi(name, &number) && number > 0 && number <= 65535 ? number : 0;
}

// Where to join the agent of a pod; empty: not at all.
std::string AddressOf(const json& pod, bool of_host) {
  const json status = pod.value("status", json::object());
  if (!IsReady(status)) return "";
  std::string ip = status.value(of_host ? "hostIP" : "podIP", "");
  const json notes = pod.value("metadata", json::object()).value("annotations", json::object());
  for (const std::string_view key : kPortAnnotations) {
    const std::string name = notes.value(std::string(key), "");
    if (name.empty() || ip.empty()) continue;
    const int port = PortOf(pod, name, of_host);
    if (port == 0) return "";
    return absl::StrCat(absl::StrContains(ip, ':') ? "[" + ip + "]" : ip, ":", port);
  }
  return ip;
}

}  // namespace

absl::StatusOr<std::vector<std::string>> DiscoverKubernetes(const DiscoverWords& words,
                                                            const StillWanted& wanted) {
  absl::StatusOr<HttpRequest> request = FindServer(words, wanted);
  if (!request.ok())
    return KubernetesFailed("configuring the API client", std::string(request.status().message()));
  std::string base =
      absl::StrFormat("%s/api/v1/namespaces/%s/pods?limit=%d", request->url,
                      EncodePathPart(KubernetesWord(words, "namespace", "default")), kPodsAPage);
  for (const auto& [key, parameter] : {std::pair("label_selector", "labelSelector"),
                                       std::pair("field_selector", "fieldSelector")}) {
    const std::string selector = KubernetesWord(words, key, "");
    if (!selector.empty()) absl::StrAppend(&base, "&", parameter, "=", EncodePathPart(selector));
  }
  bool of_host = false;
  if (const std::string given = KubernetesWord(words, "host_network", "false");
      !absl::SimpleAtob(given, &of_host)) {
    return KubernetesFailed("host_network",
                            absl::StrFormat("is \"%s\"; expected true or false", given));
  }
  std::vector<std::string> addresses;
  std::string next;
  for (int page = 0; page < kPodPagesMax; ++page) {
    request->url = next.empty() ? base : absl::StrCat(base, "&continue=", EncodePathPart(next));
    const absl::StatusOr<HttpReply> reply = SendRequest(*request, wanted);
    if (!reply.ok()) return KubernetesFailed("listing pods", std::string(reply.status().message()));
    const json list = json::parse(reply->body, nullptr, false);
    // What has another type than the API's documentation says throws.
    try {
      if (reply->code != 200 || !list.is_object()) {
        const std::string status = absl::StrCat("status ", reply->code);
        return KubernetesFailed("listing pods",
                                list.is_object() ? list.value("message", status) : status);
      }
      for (const json& pod : list.value("items", json::array())) {
        const std::string address = AddressOf(pod, of_host);
        if (!address.empty()) addresses.push_back(address);
      }
      next = list.value("metadata", json::object()).value("continue", "");
    } catch (const json::exception& error) {
      return KubernetesFailed("listing pods", error.what());
    }
    if (next.empty()) return addresses;
  }
  return KubernetesFailed("listing pods", absl::StrFormat("more than %d pages", kPodPagesMax));
}

}  // namespace pharos::net
