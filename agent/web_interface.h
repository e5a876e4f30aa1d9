// What the web interface reads of this agent, and what has to be noted all the time so that it is
// there when somebody looks: the catalog's history, the names that are asked most, recursors that
// are down.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "agent/api/agent_api.h"
#include "agent/listen/dns_cache.h"
#include "agent/metrics/asked_names.h"
#include "agent/metrics/metrics.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "cluster/catalog/catalog_access.h"
#include "config/config.h"
#include "http/ui/pages.h"
#include "http/ui/routes.h"

namespace pharos::agent {

class WebInterface {
 public:
  struct Parts {
    cluster::CatalogAccess& catalog;
    const Clock& clock;
    const acl::AccessControl& access;
    DnsCache& dns_cache;
    Metrics& metrics;
    // Any thread: how DNS answers; null: it is not served.
    std::function<std::shared_ptr<const dns::AnswerConfig>()> answer_config;
  };
  // What is borrowed outlives this.
  WebInterface(const Config& config, Parts parts);

  // For a DNS thread that is about to start; null: names are not to be counted.
  std::shared_ptr<dns::NameSample> AddDnsThread();
  // On the control loop, at the end of each interval of the metrics.
  void Tick();

  // /v1/ui: what is about the catalog, which other agents may ask as well.
  void AddCatalogRoutes(http::Api& api) const { http::AddUiRoutes(api, sources_); }
  // What is about this agent alone: /v1/agent/metrics/history and /v1/dns/names, and, if it is on,
  // the interface itself.
  void AddAgentRoutes(http::Api& api, const AgentApi& agent);

  void Stop() { history_.Stop(); }

 private:
  http::UiPage MakePage() const;
  std::string NamesJson(bool failures, JsonWriter json);
  std::string WhyText(const AskedNames::Row& row, const registry::Snapshot& snapshot);
  void NoteRecursors();

  const Config config_;
  const UiSettings settings_;
  const Parts parts_;
  http::HistoryKeeper history_;
  const http::UiSources sources_;
  AskedNames names_;  // Of the control loop, once the DNS threads run.
  Mutex mutex_;
  // By address: those that do not answer now.
  std::map<std::string, http::BadRecursor> bad_recursors_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace pharos::agent
