#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "base/status_macros.h"
#include "cli/chart/kubernetes_api.h"
#include "cli/chart/retry.h"
#include "cli/chart/steps.h"
#include "cli/chart/tokens.h"

namespace pharos::agent::chart {
namespace {

using nlohmann::json;

ObjectName SecretOf(const Release& release, const std::string& component) {
  return {"api/v1", "secrets", release.kubernetes_namespace, release.NameOf(component)};
}

SecretData DataOf(json secret) {
  SecretData data;
  for (const auto& [key, text] : secret["data"].items()) {
    absl::Base64Unescape(text.get<std::string>(), &data[key]);
  }
  return data;
}

// Keys and labels that others have added stay.
absl::Status WriteSecret(const Release& release, const std::string& component, const json& found,
                         const SecretData& data) {
  json secret = found;
  for (const auto& [key, text] : data) secret["data"][key] = absl::Base64Escape(text);
  json& labels = secret["metadata"]["labels"];
  labels.emplace("app.kubernetes.io/name", "pharos");
  labels.emplace("app.kubernetes.io/instance", release.name);
  labels.emplace("app.kubernetes.io/component", component);
  MarkAsKept(secret);
  return WriteObject(SecretOf(release, component), found, std::move(secret));
}

// New credentials would cut each pod that restarts off from those that run.
absl::Status CheckNoServerRuns(const Release& release) {
  ASSIGN_OR_RETURN(json servers, ReadObject(StatefulSetOf(release)));
  if (servers["status"]["readyReplicas"].is_null()) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrFormat(
      "the Secret %s is missing while the servers run; restore it from a backup, or uninstall "
      "the release and install it again",
      release.NameOf("root")));
}

absl::Status EnsureSecrets(const SetupOptions& options) {
  const Release& release = options.release;
  ASSIGN_OR_RETURN(const json found, ReadObject(SecretOf(release, "root")));
  if (found.is_null()) RETURN_IF_ERROR(CheckNoServerRuns(release));
  ASSIGN_OR_RETURN(const SecretData root, CompleteRoot(DataOf(found), release, options.secrets));
  RETURN_IF_ERROR(WriteSecret(release, "root", found, root));
  for (const auto& [component, data] : DeriveSecrets(root, options.secrets)) {
    ASSIGN_OR_RETURN(const json derived, ReadObject(SecretOf(release, component)));
    RETURN_IF_ERROR(WriteSecret(release, component, derived, data));
  }
  return absl::OkStatus();
}

absl::Status EnsureStubDomain(const SetupOptions& options) {
  const Release& release = options.release;
  ASSIGN_OR_RETURN(json service, ReadObject({"api/v1", "services", release.kubernetes_namespace,
                                             release.NameOf("dns")}));
  const json& address = service["spec"]["clusterIP"];
  if (address.is_null()) return absl::UnavailableError("the DNS Service does not exist yet");
  const ObjectName name = {"api/v1", "configmaps", options.stub_namespace, options.stub_name};
  ASSIGN_OR_RETURN(const json found, ReadObject(name));
  const bool is_rendered = options.stub_name == release.NameOf("coredns");
  if (is_rendered && found.is_null())
    return absl::UnavailableError(name.name + " does not exist yet");
  json config = found;
  config["data"][options.stub_key] =
      absl::StrReplaceAll(options.stub_text, {{"ADDRESS", address.get<std::string>()}});
  if (!is_rendered) MarkAsKept(config);
  return WriteObject(name, found, std::move(config));
}

absl::Status EnsureTokensOfRoot(const SetupOptions& options, ApiOptions servers) {
  // Again, as a tool such as a secret operator may have changed the root meanwhile.
  if (!options.secrets.zone.empty()) RETURN_IF_ERROR(EnsureSecrets(options));
  ASSIGN_OR_RETURN(const json found, ReadObject(SecretOf(options.release, "root")));
  SecretData root = DataOf(found);
  servers.token = root["management-token"];
  servers.ca_pem = root["ca.pem"];
  if (servers.token.empty() || servers.ca_pem.empty()) {
    return absl::UnavailableError(absl::StrFormat(
        "expected the Secret %s with management-token and ca.pem", options.release.NameOf("root")));
  }
  return EnsureTokens(ApiClient(std::move(servers)), options.release, root, options.rules);
}

}  // namespace

absl::Status SetUpRelease(const SetupOptions& options, ApiOptions servers) {
  servers.timeout = absl::Seconds(10);
  if (!options.secrets.zone.empty()) {
    RETURN_IF_ERROR(Retry(absl::InfiniteDuration(), [&] { return EnsureSecrets(options); }));
  }
  // Neither waits for the other.
  bool needs_stub = !options.stub_name.empty(), needs_tokens = !options.rules.empty();
  absl::Status status = Retry(options.patience, [&] {
    const absl::Status stub = needs_stub ? EnsureStubDomain(options) : absl::OkStatus();
    const absl::Status tokens =
        needs_tokens ? EnsureTokensOfRoot(options, servers) : absl::OkStatus();
    needs_stub = !stub.ok();
    needs_tokens = !tokens.ok();
    return needs_tokens ? tokens : stub;
  });
  if (absl::IsFailedPrecondition(status)) return status;
  if (status.ok()) {
    PHAROS_LOG(kInfo, "chart", "The release is set up");
  } else {
    PHAROS_LOG(kWarn, "chart",
               "Not finished: %s. The setup Job continues if the revision or the values are new; "
               "otherwise apply the manifest again",
               status.message());
  }
  return absl::OkStatus();
}

}  // namespace pharos::agent::chart
