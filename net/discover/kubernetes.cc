// Pods of Kubernetes by their labels, in the words of go-discover's `k8s`: asked with the rights of
// the pod that this agent runs in, or with those of a kubeconfig.

#include <nlohmann/json.hpp>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/text/url.h"
#include "net/discover/discover.h"
#include "net/discover/kubeconfig.h"
#include "net/discover/request.h"

namespace pharos::net {
namespace {

using nlohmann::json;

constexpr int kPodsAPage = 500, kPodPagesMax = 1000;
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
  absl::StatusOr<HttpRequest> request =
      FindKubernetesServer(KubernetesWord(words, "kubeconfig", ""), wanted);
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
  size_t unready_count = 0;
  std::string next;
  for (int page = 0; page < kPodPagesMax; ++page) {
    request->url = next.empty() ? base : absl::StrCat(base, "&continue=", EncodePathPart(next));
    const absl::StatusOr<HttpReply> reply = SendWithRetries(*request, wanted);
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
        if (!IsReady(pod.value("status", json::object()))) ++unready_count;
      }
      next = list.value("metadata", json::object()).value("continue", "");
    } catch (const json::exception& error) {
      return KubernetesFailed("listing pods", error.what());
    }
    if (!next.empty()) continue;
    if (!addresses.empty() || unready_count == 0) return addresses;
    return KubernetesFailed(
        absl::StrFormat("skipped %d matching pods that are not ready", unready_count),
        "if their readiness needs a leader, join a headless Service with publishNotReadyAddresses");
  }
  return KubernetesFailed("listing pods", absl::StrFormat("more than %d pages", kPodPagesMax));
}

}  // namespace pharos::net
