// Which instances of a service DNS answers with, as the code that answers has it
// (dns/answer/answer_limits.h): by their health, `only_passing`, `panic_threshold` and their
// addresses, and by the agent's token for questions. If DNS cannot query the service's name, its
// clients use the API, so the instances that they get there are counted instead.
#pragma once

#include <cstddef>

#include "acl/sees.h"
#include "dns/answer/names/answer_config.h"
#include "http/ui/seen.h"

namespace pharos::http {

class InDns {
 public:
  // Borrows what the service does, and the rights of questions (null: all).
  InDns(const dns::AnswerConfig& config, const SeenService& service,
        const acl::Authorizer* questions);

  // How many there are of those that are seen; no more than a look at what is ready for DNS.
  size_t count() const { return count_; }
  // The name contains a dot, or is longer than a label.
  bool is_api_only() const { return !is_label_; }
  bool Has(const registry::Instance& instance) const;
  // Why DNS leaves the instance out whatever its health; empty: it does not.
  std::string_view WhyHidden(const registry::Instance& instance) const;
  // Visits those that are left out.
  template <typename Visit>
  void ForEachLeftOut(Visit visit) const {
    if (count_ == service_.registered()) return;
    const registry::ServiceEntry& entry = service_.entry();
    const registry::Selection& everyone = entry.all.everyone;
    for (size_t i = first_to_look_at_; i < everyone.size(); ++i) {
      const registry::Instance& instance = everyone.Nth(registry::InstanceList(entry.instances), i);
      if (!Has(instance) && service_.Sees(instance)) visit(instance);
    }
  }

 private:
  SeenService service_;
  const acl::Authorizer* questions_;
  bool is_label_;  // The name can be asked for.
  registry::Include include_;
  size_t count_;
  size_t first_to_look_at_;  // All before it in `everyone` are in DNS.
};

// InDns::WhyHidden for a service that DNS can query.
std::string_view WhyHiddenFromDns(const registry::Instance& instance,
                                  const acl::Authorizer* questions);

// Critical, and not because it is maintenance.
inline bool IsCritical(const registry::HealthCheck& check) {
  return check.status == registry::Health::kCritical && !IsMaintenance(check);
}

}  // namespace pharos::http
