#include "agent/web_interface.h"

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/times.h"
#include "dns/answer/names/name_question.h"
#include "dns/wire/type_names.h"
#include "http/server/errors.h"

namespace pharos::agent {
namespace {

using Shared = std::shared_ptr<http::Exchange>;

}  // namespace

WebInterface::WebInterface(const Config& config, Parts parts)
    : config_(config),
      settings_(config.ui),
      parts_(std::move(parts)),
      history_(parts_.catalog, parts_.clock),
      sources_{.history = history_,
               .answer_config = parts_.answer_config,
               .bad_recursors =
                   [this] {
                     const MutexLock lock(mutex_);
                     std::vector<http::BadRecursor> bad;
                     bad.reserve(bad_recursors_.size());
                     for (const auto& [address, recursor] : bad_recursors_) bad.push_back(recursor);
                     return bad;
                   },
               .questions =
                   [this](const registry::Snapshot& snapshot) {
                     return parts_.access.ForQuestions(snapshot, parts_.clock.Now());
                   }} {}

void WebInterface::Tick(std::span<const dns::SampledName> names) {
  most_asked_ = FindMostAsked(names, /*failures=*/false);
  most_failed_ = FindMostAsked(names, /*failures=*/true);
  NoteRecursors();
}

void WebInterface::NoteRecursors() {
  const nlohmann::json stats =
      nlohmann::json::parse(parts_.dns_cache.Stats(JsonWriter()), nullptr, false);
  std::map<std::string, http::BadRecursor> bad;
  const WallTime now = parts_.clock.Now();
  const MutexLock lock(mutex_);
  const nlohmann::json upstreams = stats.value("Upstreams", nlohmann::json::array());
  const bool none_is_up = std::ranges::none_of(upstreams, [](const nlohmann::json& upstream) {
    return upstream.value("IsRecursor", true) && upstream.value("State", "up") == "up";
  });
  for (const nlohmann::json& upstream : upstreams) {
    const std::string state = upstream.value("State", "up");
    if (state == "up") continue;
    const std::string address = upstream.value("Address", "");
    const auto known = bad_recursors_.find(address);
    const absl::Time since = known == bad_recursors_.end() ? now.date() : known->second.since;
    bad[address] = {.address = address, .state = state, .since = since};
    bad[address].none_is_up = none_is_up && upstream.value("IsRecursor", true);
  }
  bad_recursors_ = std::move(bad);
}

// Of a name of ours that does not resolve, what the catalog says; empty: nothing.
std::string WebInterface::WhyText(const AskedName& row, const registry::Snapshot& snapshot) {
  const std::shared_ptr<const dns::AnswerConfig> config = parts_.answer_config();
  if (config == nullptr || row.rcode != dns::Rcode::kNxDomain) return {};
  dns::NameQuestion question;
  dns::ParseNameQuestion(row.name, row.qtype, *config, question);
  if (question.form != dns::NameForm::kService || !question.datacenter.empty()) return {};
  if (snapshot.entries().Steers(question.name)) return "steered, and no instance matches";
  const registry::ServiceEntry* service = snapshot.FindService(question.name);
  if (service == nullptr) return "not registered";
  if (!question.tag.empty()) {
    return absl::StrFormat("no %sinstance has the tag %s",
                           service->FindTag(question.tag) == nullptr ? "" : "healthy ",
                           question.tag);
  }
  return absl::StrFormat("0 of %d instances are healthy", service->instances.size());
}

std::string WebInterface::NamesJson(bool failures, JsonWriter json) {
  const Published<registry::Snapshot>::ReadGuard snapshot(parts_.catalog.published());
  json.BeginObject();
  json.BoolField("Counted", settings_.count_names);
  json.BeginArray("Rows");
  for (const AskedName& row : failures ? most_failed_ : most_asked_) {
    json.BeginObject();
    json.Field("Name", row.name.ToText());
    json.Field("Type", dns::TypeName(row.qtype));
    json.Key("Rate");
    json.Double(std::round(row.responses / parts_.metrics.interval_s() * 100) / 100);
    json.Key("Share");
    json.Double(std::round(row.share * 10000) / 10000);
    json.Field("Rcode", dns::RcodeName(row.rcode));
    json.Field("Why", WhyText(row, *snapshot));
    json.EndObject();
  }
  json.EndArray();
  json.EndObject();
  return json.Take();
}

http::UiPage WebInterface::MakePage() const {
  const IpAddress asked =
      config_.addresses.dns.empty() ? config_.advertise_addr : config_.addresses.dns.front();
  return {.path = settings_.content_path,
          .datacenter = config_.datacenter,
          .node = config_.node_name,
          .domain = config_.dns.domain.substr(0, config_.dns.domain.size() - 1),
          .dns_address = (asked.IsUnspecified() ? config_.advertise_addr : asked).ToString(),
          .has_dns_on_all_addresses = asked.IsUnspecified(),
          .dns_port = config_.ports.dns,
          .dashboard_url = settings_.dashboard_url,
          .counts_names = settings_.count_names,
          .on_demand = IsOnDemand(config_)};
}

void WebInterface::AddAgentRoutes(http::Api& api, const AgentApi& agent) {
  if (settings_.enabled) {
    http::AddUiPages(api, MakePage());
  } else {
    for (const char* path : {"/ui", "/ui/"}) {
      api.router().Add(
          http::Method::kGet, path, http::Right::None(),
          [](const Shared& exchange, const std::string&) {
            exchange->Respond(http::TextResponse(404,
                                                 "The web interface is off. Start the agent with "
                                                 "-ui, or set ui_config { enabled = true }."));
          });
    }
  }
  api.router().Add(http::Method::kGet, "/v1/agent/metrics/history", http::kReadAgent,
                   [this, &api, &agent](const Shared& exchange, const std::string&) {
                     AnswerFromLocal(api, agent, exchange, NeverShort,
                                     [this, json = api.MakeJson(exchange->request())](LocalAgent&) {
                                       return http::JsonResponse(parts_.metrics.HistoryJson(json));
                                     });
                   });
  api.router().Add(
      http::Method::kGet, "/v1/dns/names", http::kReadAgent,
      [this, &api, &agent](const Shared& exchange, const std::string&) {
        const std::string by(exchange->request().Parameter("by").value_or("queries"));
        if (by != "queries" && by != "failures") {
          return exchange->Respond(http::ErrorResponse(absl::InvalidArgumentError(
              absl::StrFormat("by is \"%s\"; expected queries or failures", by.substr(0, 32)))));
        }
        AnswerFromLocal(api, agent, exchange, NeverShort,
                        [this, by, json = api.MakeJson(exchange->request())](LocalAgent&) {
                          return http::JsonResponse(NamesJson(by == "failures", json));
                        });
      });
}

}  // namespace pharos::agent
