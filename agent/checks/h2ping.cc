// H2PING checks: whether the peer answers an HTTP/2 PING (RFC 9113 section 6.7).
#include "absl/strings/str_format.h"
#include "agent/checks/endpoint.h"
#include "agent/checks/http2_session.h"
#include "agent/checks/probe.h"
#include "agent/checks/stream.h"

namespace pharos::agent {
namespace {

using registry::Health;

class H2PingProbe : public Probe {
 public:
  H2PingProbe(const ProbeContext& context, const CheckDefinition& definition)
      : definition_(definition),
        stream_(context.loop.uv(), context.tls.client(),
                {.connected = [this] { stream_.Send(session_.TakeOutput()); },
                 .received = [this](std::string_view octets) { TakeOctets(octets); },
                 .failed = [this](const std::string& why) { Finish(Failure(why)); }}) {}

  ProbeResult TimedOut(absl::Duration) override { return Failure("i/o timeout"); }

 protected:
  std::optional<ProbeResult> Begin() override {
    const absl::StatusOr<Endpoint> endpoint = ParseEndpoint(definition_.h2ping);
    if (!endpoint.ok()) return Failure(std::string(endpoint.status().message()));
    std::optional<TlsRequest> tls;
    if (definition_.h2ping_use_tls) {
      tls = TlsRequestOf(definition_, *endpoint);
      tls->http2 = true;
    }
    session_.Ping();
    stream_.Start(*endpoint, std::move(tls));
    return std::nullopt;
  }

 private:
  void TakeOctets(std::string_view octets) {
    const absl::Status received = session_.Receive(octets);
    if (session_.is_answered()) {
      Finish({Health::kPassing, "HTTP2 ping was successful"});
    } else if (!received.ok()) {
      Finish(Failure(std::string(received.message())));
    } else {
      stream_.Send(session_.TakeOutput());
    }
  }

  ProbeResult Failure(std::string_view why) const {
    return {Health::kCritical,
            absl::StrFormat("HTTP2 ping to %s failed: %s", definition_.h2ping, why)};
  }

  const CheckDefinition& definition_;
  Http2Session session_;
  Stream stream_;
};

}  // namespace

std::unique_ptr<Probe> MakeH2PingProbe(const ProbeContext& context,
                                       const CheckDefinition& definition) {
  return AfterTlsFiles(context, definition.h2ping_use_tls,
                       std::make_unique<H2PingProbe>(context, definition));
}

}  // namespace pharos::agent
