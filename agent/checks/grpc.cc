// gRPC checks. They do not use gRPC's library, which resolves and connects by rules of its own.
#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "agent/checks/grpc_health.h"
#include "agent/checks/http2_session.h"
#include "agent/checks/probe.h"
#include "agent/checks/stream.h"

namespace pharos::agent {
namespace {

using registry::Health;

// The value of grpc-timeout, which has at most 8 digits. It ends after the check's own timeout.
std::string GrpcTimeout(absl::Duration timeout) {
  return absl::StrCat(std::min<int64_t>(absl::ToInt64Seconds(timeout), 1'000'000) + 2, "S");
}

class GrpcProbe : public Probe {
 public:
  GrpcProbe(const ProbeContext& context, const CheckDefinition& definition, absl::Duration timeout)
      : context_(context),
        definition_(definition),
        timeout_(timeout),
        stream_(context.loop.uv(), context.tls.client(),
                {.connected = [this] { stream_.Send(session_.TakeOutput()); },
                 .received = [this](std::string_view bytes) { OnBytes(bytes); },
                 .failed = [this](const std::string& why) { Finish(Failure(why)); }}) {}

  ProbeResult TimedOut(absl::Duration) override { return Failure("Deadline Exceeded"); }

 protected:
  std::optional<ProbeResult> Begin() override {
    const size_t slash = definition_.grpc.find('/');
    std::string target = definition_.grpc.substr(0, slash);
    if (target.starts_with(':')) target.insert(0, kThisMachine);
    const std::string service =
        slash == std::string::npos ? "" : definition_.grpc.substr(slash + 1);
    const bool has_port = target.find(':') != std::string::npos && !target.ends_with(']');
    const absl::StatusOr<Endpoint> endpoint = ParseEndpoint(has_port ? target : target + ":443");
    if (!endpoint.ok()) return Failure(endpoint.status().message());
    const std::string& server_name = definition_.tls_server_name;
    session_.Request({{":method", "POST"},
                      {":scheme", definition_.grpc_use_tls ? "https" : "http"},
                      {":path", "/grpc.health.v1.Health/Check"},
                      {":authority", server_name.empty() ? target : server_name},
                      {"content-type", "application/grpc"},
                      {"te", "trailers"},
                      {"grpc-timeout", GrpcTimeout(timeout_)},
                      {"grpc-accept-encoding", "identity,gzip"},
                      {"user-agent", context_.options.user_agent}},
                     GrpcHealthRequest(service));
    std::optional<TlsRequest> tls;
    if (definition_.grpc_use_tls) {
      tls = TlsRequestOf(definition_, *endpoint);
      tls->http2 = true;
    }
    stream_.Start(*endpoint, std::move(tls));
    return std::nullopt;
  }

 private:
  void OnBytes(std::string_view bytes) {
    const absl::Status received = session_.Receive(bytes);
    if (!received.ok()) return Finish(Failure(received.message()));
    if (!session_.is_answered()) return stream_.Send(session_.TakeOutput());
    const absl::Status health = JudgeGrpcHealth(session_.response());
    if (!health.ok()) return Finish(Failure(health.message()));
    Finish({Health::kPassing, absl::StrFormat("gRPC check %s: success", definition_.grpc)});
  }

  ProbeResult Failure(absl::string_view why) const {
    return {Health::kCritical, absl::StrFormat("gRPC check %s: %s", definition_.grpc, why)};
  }

  const ProbeContext& context_;
  const CheckDefinition& definition_;
  const absl::Duration timeout_;
  Http2Session session_;
  Stream stream_;
};

}  // namespace

std::unique_ptr<Probe> MakeGrpcProbe(const ProbeContext& context, const CheckDefinition& definition,
                                     absl::Duration timeout) {
  return AfterTlsFiles(context, definition.grpc_use_tls,
                       std::make_unique<GrpcProbe>(context, definition, timeout));
}

}  // namespace pharos::agent
