// One run of one check, of whatever type.
#pragma once

#include <uv.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/time/time.h"
#include "agent/checks/children.h"
#include "agent/checks/options.h"
#include "agent/checks/tls.h"
#include "base/clock.h"
#include "base/threads/loop.h"
#include "config/definition.h"
#include "net/http/curl_multi.h"
#include "net/http/tls_loader.h"
#include "registry/records/types.h"

namespace pharos::agent {

struct ProbeResult {
  registry::Health status = registry::Health::kCritical;
  std::string output;
};

// What the runs of a check leave for later ones. It lasts as long as the check keeps its target.
struct ProbeHistory {
  bool has_answered = false;  // Whether the target of a UDP check ever has.
  // Of a Docker check: how many commands in a row were not seen to end, and the last of them.
  int unfinished_execs = 0;
  std::string exec_id;
  MonotonicTime exec_started;
};

// All calls are on the loop's thread.
class Probe {
 public:
  using Done = std::function<void(ProbeResult)>;

  // Ends the run wherever it is; `done` is not called any more.
  virtual ~Probe() = default;

  // Begins the run. A result means that it is over already; else `done` is called once, later, as
  // the probe's last act, so that `done` may destroy the probe. Called once.
  std::optional<ProbeResult> Start(Done done) {
    done_ = std::move(done);
    return Begin();
  }

  // The result when `timeout` has passed and `done` was not called; the probe is destroyed next.
  virtual ProbeResult TimedOut(absl::Duration timeout) = 0;
  // How long it has waited for other runs to start. That does not count toward its timeout.
  virtual absl::Duration QueuedFor() const { return absl::ZeroDuration(); }

 protected:
  virtual std::optional<ProbeResult> Begin() = 0;
  // Destroys this: nothing may follow.
  void Finish(ProbeResult result) {
    const Done done = std::move(done_);
    done(std::move(result));
  }

 private:
  Done done_;
};

// What runs have in common. Everything is borrowed and outlives them.
struct ProbeContext {
  Loop& loop;
  const Clock& clock;
  net::CurlMulti& curl;
  net::TlsLoader& tls;
  Children& children;
  const RunnerOptions& options;
};

inline constexpr char kTlsFilesTimedOut[] = "TLS: timed out reading the CA and certificate files";

// With `uses_tls`, a probe that starts `probe` once `context.tls` is loaded. Otherwise `probe`.
std::unique_ptr<Probe> AfterTlsFiles(const ProbeContext& context, bool uses_tls,
                                     std::unique_ptr<Probe> probe);

// A run of a check of the type of its name. `definition` and `history` outlive the probe;
// `octets_max` bounds what is kept of its output.
std::unique_ptr<Probe> MakeHttpProbe(const ProbeContext& context, const CheckDefinition& definition,
                                     size_t octets_max);
std::unique_ptr<Probe> MakeTcpProbe(const ProbeContext& context, const CheckDefinition& definition);
std::unique_ptr<Probe> MakeUdpProbe(const ProbeContext& context, const CheckDefinition& definition,
                                    ProbeHistory& history);
std::unique_ptr<Probe> MakeGrpcProbe(const ProbeContext& context, const CheckDefinition& definition,
                                     absl::Duration timeout);
std::unique_ptr<Probe> MakeH2PingProbe(const ProbeContext& context,
                                       const CheckDefinition& definition);
std::unique_ptr<Probe> MakeScriptProbe(const ProbeContext& context,
                                       const CheckDefinition& definition, size_t octets_max);
std::unique_ptr<Probe> MakeDockerProbe(const ProbeContext& context,
                                       const CheckDefinition& definition, size_t octets_max,
                                       absl::Duration timeout, ProbeHistory& history);
std::unique_ptr<Probe> MakeOsServiceProbe(const ProbeContext& context,
                                          const CheckDefinition& definition, size_t octets_max);

}  // namespace pharos::agent
