#include "agent/api/service_elsewhere.h"

#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "base/threads/loop_mailbox.h"

namespace pharos::agent {
namespace {

// An unreachable datacenter must not hold up the explanation.
constexpr absl::Duration kElsewherePatience = absl::Seconds(1);

struct ServiceSearch {
  std::set<std::string> found;
  size_t pending = 0;
};

}  // namespace

void FindServiceElsewhere(http::Api& api, const std::shared_ptr<http::Exchange>& exchange,
                          const std::string& service,
                          std::function<void(const std::set<std::string>&)> done) {
  std::vector<std::string> others;
  if (api.context().datacenters) others = api.context().datacenters();
  std::erase(others, api.context().defaults.datacenter);
  if (others.empty()) return done({});
  // Shared with the responses, which may come after the delay has ended.
  const auto search = std::make_shared<ServiceSearch>();
  search->pending = others.size();
  const uint64_t delay = api.After(exchange, kElsewherePatience,
                                   [search, done = std::move(done)] { done(search->found); });
  http::Request request = exchange->request();
  request.path = "/v1/catalog/service/" + service;
  std::erase_if(request.query, [](const auto& parameter) { return parameter.first != "token"; });
  request.query.emplace_back("stale", "");
  for (const std::string& datacenter : others) {
    const auto note = [&api, search, delay, datacenter](bool has_instances) {
      if (has_instances) search->found.insert(datacenter);
      if (--search->pending == 0) api.EndDelay(delay);
    };
    api.context().forward(
        api.MakeForwarded(request, datacenter),
        [note, mailbox = api.mailbox()](const absl::StatusOr<peer::v1::HttpResponse>& response) {
          const bool has_instances = response.ok() && response->status() == 200 &&
                                     absl::StrContains(response->body(), "\"ServiceID\"");
          LoopMailbox::Post(mailbox, [note, has_instances] { note(has_instances); });
        });
  }
}

}  // namespace pharos::agent
