// OS service checks: whether a unit of systemd is active. Without systemd the check is critical, or
// it would never take the service out of DNS. A busy or restarting systemd is only a warning.
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "agent/checks/command.h"
#include "agent/checks/probe.h"
#include "base/lifecycle/service_manager.h"
#include "base/text/go_duration.h"

namespace pharos::agent {
namespace {

using registry::Health;

// systemctl(1), "exit status": of is-active, a unit that is not, and one that does not exist.
constexpr int kInactive = 3, kNoSuchUnit = 4;

class OsServiceProbe : public Probe {
 public:
  OsServiceProbe(const ProbeContext& context, const CheckDefinition& definition, size_t octets_max)
      : name_(definition.os_service), command_(context.loop.uv(), context.children, octets_max) {}

  ProbeResult TimedOut(absl::Duration timeout) override {
    return Unknown(absl::StrFormat("no response within %s", FormatGoDuration(timeout)));
  }

  absl::Duration QueuedFor() const override { return command_.QueuedFor(); }

 protected:
  std::optional<ProbeResult> Begin() override {
    const absl::Status started = command_.Start(
        {"systemctl", "is-active", "--", name_}, [this](const absl::StatusOr<int>& code) {
          if (code.ok()) return TakeEnd(*code);
          Finish(Unknown(std::string(code.status().message())));
        });
    if (started.ok()) return std::nullopt;
    return Unknown(std::string(started.message()));
  }

 private:
  void TakeEnd(int code) {
    const std::string printed(absl::StripSuffix(command_.Output(), "\n"));
    if (code == 0) {
      Finish({Health::kPassing, absl::StrFormat("Service \"%s\" is healthy", name_)});
    } else if (code == kInactive || code == kNoSuchUnit) {
      Finish(
          {Health::kCritical, absl::StrFormat("Service \"%s\" is unhealthy: %s", name_, printed)});
    } else {
      Finish(Unknown(printed));
    }
  }

  ProbeResult Unknown(const std::string& why) const {
    return {HasSystemd() ? Health::kWarning : Health::kCritical,
            absl::StrFormat("Cannot query systemd for service \"%s\": %s", name_, why)};
  }

  const std::string& name_;
  CheckCommand command_;
};

}  // namespace

std::unique_ptr<Probe> MakeOsServiceProbe(const ProbeContext& context,
                                          const CheckDefinition& definition, size_t octets_max) {
  return std::make_unique<OsServiceProbe>(context, definition, octets_max);
}

}  // namespace pharos::agent
