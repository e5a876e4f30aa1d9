// /v1/ui: what the web interface reads of the catalog, in pages.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "dns/answer/names/answer_config.h"
#include "http/api/api.h"
#include "http/ui/history_keeper.h"
#include "http/ui/rows.h"

namespace pharos::http {

// Outlives the APIs. The functions may be called from any thread.
struct UiSources {
  HistoryKeeper& history;
  // How DNS answers now; null: this agent does not serve it.
  std::function<std::shared_ptr<const dns::AnswerConfig>()> answer_config;
  std::function<std::vector<BadRecursor>()> bad_recursors;
  // The rights of DNS questions.
  std::function<std::shared_ptr<const acl::Authorizer>(const registry::Snapshot&)> questions;
};

void AddUiRoutes(Api& api, const UiSources& sources);

}  // namespace pharos::http
