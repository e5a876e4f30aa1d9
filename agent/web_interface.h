// What the web interface reads of this agent, and what has to be noted all the time so that it is
// there when somebody looks: the catalog's history, the names that are asked most, recursors that
// are down.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <span>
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

  // On the control loop, after each interval of the metrics, with the names sampled in it.
  void Tick(std::span<const dns::SampledName> names);

  // /v1/ui: what is about the catalog, which other agents may ask as well.
  void AddCatalogRoutes(http::Api& api) const { http::AddUiRoutes(api, sources_); }
  // What is about this agent alone: /v1/agent/metrics/history and /v1/dns/names, and, if it is on,
  // the interface itself.
  void AddAgentRoutes(http::Api& api, const AgentApi& agent);

  void Stop() { history_.Stop(); }

 private:
  http::UiPage MakePage() const;
  std::string NamesJson(bool failures, JsonWriter json);
  std::string WhyText(const AskedName& row, const registry::Snapshot& snapshot);
  void NoteRecursors();

  const Config config_;
  const UiSettings settings_;
  const Parts parts_;
  http::HistoryKeeper history_;
  const http::UiSources sources_;
  std::vector<AskedName> most_asked_, most_failed_;  // In the last interval; of the control loop.
  Mutex mutex_;
  // By address: those that are not up.
  std::map<std::string, http::BadRecursor> bad_recursors_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace pharos::agent
