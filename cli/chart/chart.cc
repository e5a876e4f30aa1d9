// `pharos chart`: the flags of the steps that the Helm chart runs.

#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "cli/chart/steps.h"
#include "cli/client/api_command.h"

namespace pharos::agent {
namespace chart {
namespace {

using Step = std::function<absl::Status(const Release&, const ParsedFlags&, ApiOptions)>;

Runner StepCommand(std::string_view name, std::string_view help, std::vector<Flag> flags,
                   Step step) {
  flags.push_back({"name", "name", "Prefix of the names of the release's objects."});
  flags.push_back({"namespace", "name", "Kubernetes namespace of the release."});
  return ApiCommand(absl::StrFormat("Usage: pharos chart %s [options]\n\n  %s", name, help),
                    std::move(flags), "Error",
                    [step = std::move(step)](const ApiClient& client, const ParsedFlags& parsed,
                                             std::ostream&) -> absl::StatusOr<int> {
                      const Release release = {std::string(parsed.Last("name")),
                                               std::string(parsed.Last("namespace"))};
                      if (release.name.empty() || release.kubernetes_namespace.empty()) {
                        return absl::InvalidArgumentError("expected -name and -namespace");
                      }
                      RETURN_IF_ERROR(SetUpLog({}));
                      const absl::Status status = step(release, parsed, client.options());
                      FlushLog();
                      RETURN_IF_ERROR(status);
                      return kExitOk;
                    });
}

absl::Status RunSetupStep(const Release& release, const ParsedFlags& parsed, ApiOptions servers) {
  SetupOptions options;
  options.release = release;
  for (const auto& [flag, value] : parsed.values) {
    if (flag != "rules") continue;
    options.rules.insert(
        std::pair<std::string, std::string>(absl::StrSplit(value, absl::MaxSplits('=', 1))));
  }
  options.secrets = {.zone = std::string(parsed.Last("create-secrets")),
                     .default_policy = std::string(parsed.Last("default-policy", "deny")),
                     .has_metrics = options.rules.contains("metrics")};
  if (const std::string stub(parsed.Last("stub")); !stub.empty()) {
    const std::vector<std::string> parts = absl::StrSplit(stub, '/');
    if (parts.size() != 3) return BadFlag(parsed, "stub", "NAMESPACE/CONFIGMAP/KEY");
    options.stub_namespace = parts[0];
    options.stub_name = parts[1];
    options.stub_key = parts[2];
    options.stub_text = parsed.Last("stub-text");
  }
  if (!absl::ParseDuration(std::string(parsed.Last("wait", "inf")), &options.patience)) {
    return BadFlag(parsed, "wait", "a duration such as 10s");
  }
  return SetUpRelease(options, std::move(servers));
}

absl::Status RunStopServer(const Release& release, const ParsedFlags&, ApiOptions local) {
  local.timeout = absl::Seconds(15);
  return PrepareToStop(release, ReadProcessEnvironment("NODE"), ApiClient(std::move(local)));
}

}  // namespace
}  // namespace chart

int RunChart(Arguments arguments, const Streams& streams) {
  const Runner setup = chart::StepCommand(
      "setup", "Creates what is missing of a release's Secrets, stub domain and tokens.",
      {{"create-secrets", "zone", "Create the Secrets, for this DATACENTER.DOMAIN."},
       {"default-policy", "policy", "Default ACL policy in the Secrets. Default: deny."},
       {"rules", "name=rules", "A token and the rules of its policy. Can be repeated."},
       {"stub", "namespace/name/key", "Key of a ConfigMap that receives the stub domain."},
       {"stub-text", "text", "The stub domain. ADDRESS stands for that of the DNS Service."},
       {"wait", "duration", "How long to try all but the Secrets. Default: until it succeeds."}},
      chart::RunSetupStep);
  const Runner stop_server = chart::StepCommand(
      "stop-server",
      "Waits until the server named by the variable NODE can stop. It leaves the\n"
      "  cluster if its StatefulSet has been scaled down.",
      {}, chart::RunStopServer);
  const Runner stop_sync =
      chart::StepCommand("stop-sync", "Scales the sync's Deployment to zero.", {},
                         [](const chart::Release& release, const ParsedFlags&, const ApiOptions&) {
                           return chart::StopSync(release);
                         });
  return Subcommands("chart", {{"setup", "Creates the Secrets and tokens of a release", setup},
                               {"stop-server", "Prepares a server's pod for stopping", stop_server},
                               {"stop-sync", "Stops the sync before it is purged", stop_sync}})(
      arguments, streams);
}

}  // namespace pharos::agent
