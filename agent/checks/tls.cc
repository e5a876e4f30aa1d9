#include "agent/checks/tls.h"

#include "agent/checks/probe.h"

namespace pharos::agent {
namespace {

class TlsFilesProbe : public Probe {
 public:
  TlsFilesProbe(net::TlsLoader& tls, std::unique_ptr<Probe> probe)
      : tls_(tls), probe_(std::move(probe)) {}

  ProbeResult TimedOut(absl::Duration timeout) override {
    return is_loaded_ ? probe_->TimedOut(timeout) : ProbeResult{.output = kTlsFilesTimedOut};
  }

 protected:
  std::optional<ProbeResult> Begin() override {
    loading_ = tls_.Load([this](const absl::Status& loaded) {
      if (!loaded.ok()) return Finish({.output = std::string(loaded.message())});
      is_loaded_ = true;
      std::optional<ProbeResult> result =
          probe_->Start([this](ProbeResult done) { Finish(std::move(done)); });
      if (result) Finish(*std::move(result));
    });
    return std::nullopt;
  }

 private:
  net::TlsLoader& tls_;
  const std::unique_ptr<Probe> probe_;
  bool is_loaded_ = false;
  Subscription loading_;
};

}  // namespace

std::unique_ptr<Probe> AfterTlsFiles(const ProbeContext& context, bool uses_tls,
                                     std::unique_ptr<Probe> probe) {
  if (!uses_tls) return probe;
  return std::make_unique<TlsFilesProbe>(context.tls, std::move(probe));
}

TlsRequest TlsRequestOf(const CheckDefinition& definition, const Endpoint& endpoint) {
  const std::string& given = definition.tls_server_name;
  return {.server_name = given.empty() ? endpoint.host : given,
          .skip_verify = definition.tls_skip_verify};
}

}  // namespace pharos::agent
