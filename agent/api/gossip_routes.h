// What the routes share that are answered from the gossip pools.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "agent/api/agent_api.h"
#include "agent/pool/pools.h"
#include "http/filter/read_filter.h"
#include "http/server/errors.h"

namespace pharos::agent {

// Answers from the thread that has the answer.
class Answer {
 public:
  Answer(http::Api& api, std::shared_ptr<http::Exchange> exchange)
      : mailbox_(api.mailbox()), exchange_(std::move(exchange)) {}
  void operator()(http::Response response) const {
    LoopMailbox::Post(mailbox_, [exchange = exchange_, response = std::move(response)]() mutable {
      exchange->Respond(std::move(response));
    });
  }

 private:
  std::shared_ptr<LoopMailbox> mailbox_;
  std::shared_ptr<http::Exchange> exchange_;
};

inline http::Response NoGossip() {
  return http::TextResponse(500, "gossip is disabled on this agent: ports.serf_lan is off");
}

inline std::string TextParameter(const http::Request& request, std::string_view name) {
  return std::string(request.Parameter(name).value_or(""));
}

// Adds a route whose handler is answer(api, agent, exchange), with the rest of the path as a fourth
// argument if it takes one.
void AddAgentRoute(http::Api& api, const AgentApi& agent, http::Method method, const char* path,
                   http::Right right, auto answer) {
  api.router().Add(method, path, right,
                   [&api, &agent, answer](const auto& exchange, const std::string& rest) {
                     if constexpr (requires { answer(api, agent, exchange, rest); }) {
                       answer(api, agent, exchange, rest);
                     } else {
                       answer(api, agent, exchange);
                     }
                   });
}

}  // namespace pharos::agent
