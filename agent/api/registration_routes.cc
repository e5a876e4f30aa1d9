// Writes at this agent: services, checks, what TTL checks are told, and maintenance.

#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_format.h"
#include "agent/api/agent_api.h"
#include "agent/local/body.h"
#include "agent/local/leases/leases.h"
#include "agent/local/permissions.h"
#include "agent/local/sidecars.h"
#include "base/text/text.h"
#include "cluster/raft/state/state_full.h"
#include "http/server/errors.h"

namespace pharos::agent {
namespace {

using http::Exchange;
using Shared = std::shared_ptr<Exchange>;
// What the work on the agent's thread calls when it is done.
using Work = std::function<void(LocalAgent&, LocalAgent::Done)>;

// Runs `work` on the agent's thread and answers 200 without a body, or the error as `respond` has
// it.
using ErrorToResponse = http::Response (*)(const absl::Status&);

void Write(http::Api& api, const AgentApi& agent, const Shared& exchange, Work work,
           ErrorToResponse respond, IsShort is_short = NeverShort) {
  auto run = [&local = agent.local, mailbox = api.mailbox(), exchange, respond,
              work = std::move(work)] {
    work(local, [mailbox, exchange, respond](const absl::Status& status) {
      LoopMailbox::Post(mailbox, [exchange, respond, status] {
        exchange->Respond(status.ok() ? http::EmptyResponse(200) : respond(status));
      });
    });
  };
  LoopMailbox::Dispatch(agent.to_control, std::move(run), [&] { return is_short(agent.local); });
}

// Whatever is wrong with the agent's own state is 500 in Consul, which has nothing that a program
// holds (409).
http::Response InternalError(const absl::Status& error) {
  const int status = absl::IsInvalidArgument(error)    ? 400
                     : absl::IsPermissionDenied(error) ? 403
                     : absl::IsAlreadyExists(error)    ? 409
                     : cluster::IsStateFull(error)     ? 429
                                                       : 500;
  return http::TextResponse(status, std::string(error.message()));
}

http::Response NotFoundIsFine(const absl::Status& error) {
  return absl::IsNotFound(error) ? http::EmptyResponse(200) : InternalError(error);
}

http::Response NotFoundIs404(const absl::Status& error) {
  return absl::IsNotFound(error) ? http::ErrorResponse(error) : InternalError(error);
}

// Does the work if `may` says so.
Work IfAllowed(const Shared& exchange, std::function<absl::Status(const Permissions&)> may,
               Work work) {
  return [asker = exchange->access(), may = std::move(may), work = std::move(work)](
             LocalAgent& local, LocalAgent::Done done) {
    if (const absl::Status allowed = may(Permissions(*asker, local)); !allowed.ok())
      return done(allowed);
    work(local, std::move(done));
  };
}

void RegisterService(http::Api& api, const AgentApi& agent, const Shared& exchange) {
  const http::Request& request = exchange->request();
  absl::StatusOr<ServiceDefinition> service =
      ParseServiceBody(request.body, agent.config.enable_script_checks);
  if (!service.ok()) return exchange->Respond(http::ErrorResponse(service.status()));
  // It goes by the token that came with the request, now and whenever the catalog is told again.
  service->token = http::TokenOf(request);
  for (CheckDefinition& check : service->checks) check.token.clear();
  for (ServiceDefinition& sidecar : service->sidecar) sidecar.token = service->token;
  const std::optional<std::string_view> given = request.Parameter("replace-existing-checks");
  const bool replace = given && (given->empty() || *given == "true");
  const auto may = [given = *service](const Permissions& asker) {
    return asker.MayRegister(given);
  };
  auto kept = WithToken(request.body, service->token);
  Write(api, agent, exchange,
        IfAllowed(exchange, may,
                  [body = std::move(kept), replace, ports = agent.config.ports,
                   service = *std::move(service)](LocalAgent& local, LocalAgent::Done done) {
                    RegisterWithSidecar(local, ports, service, body, replace, std::move(done));
                  }),
        InternalError);
}

// What was read and is sent back is registered already; it cannot be changed by that.
absl::Status CheckIsKnown(const LocalAgent& local, const CheckAsRead& check) {
  const auto found = local.state().checks.find(check.id);
  if (found != local.state().checks.end()) {
    const CheckDefinition& known = found->second.definition;
    if (check.name == known.name && check.notes == known.notes &&
        check.service_id == known.service_id) {
      return absl::OkStatus();
    }
  }
  return absl::InvalidArgumentError(absl::StrFormat(
      "Check \"%s\" is not registered and has no check type (it looks like the output of a read "
      "endpoint); expected TTL, HTTP, TCP, UDP, GRPC, H2PING, Args or another type",
      check.id));
}

void RegisterCheck(http::Api& api, const AgentApi& agent, const Shared& exchange) {
  if (const std::optional<CheckAsRead> read = ParseCheckAsRead(exchange->request().body)) {
    return Write(api, agent, exchange,
                 IfAllowed(
                     exchange,
                     [id = read->id](const Permissions& asker) { return asker.MayChangeCheck(id); },
                     [check = *read](const LocalAgent& local, const LocalAgent::Done& done) {
                       done(CheckIsKnown(local, check));
                     }),
                 InternalError);
  }
  absl::StatusOr<CheckDefinition> check =
      ParseCheckBody(exchange->request().body, agent.config.enable_script_checks);
  if (!check.ok()) return exchange->Respond(http::ErrorResponse(check.status()));
  check->token = http::TokenOf(exchange->request());
  auto kept = WithToken(exchange->request().body, check->token);
  Write(
      api, agent, exchange,
      [asker = exchange->access(), body = std::move(kept), check = *std::move(check)](
          LocalAgent& local, LocalAgent::Done done) mutable {
        const absl::StatusOr<std::string> id =
            Permissions(*asker, local).ResolveId(check.service_id);
        if (!id.ok()) return done(id.status());
        if (std::exchange(check.service_id, *id) != *id) body = WithServiceId(body, *id);
        if (const absl::Status may = Permissions(*asker, local).MayRegister(check); !may.ok())
          return done(may);
        local.RegisterCheck(check, body, std::move(done));
      },
      InternalError);
}

void UpdateTtl(http::Api& api, const AgentApi& agent, const Shared& exchange, const std::string& id,
               registry::Health status, std::string output) {
  Write(
      api, agent, exchange,
      [asker = exchange->access(), secured = agent.access.enabled(), id, status,
       output = std::move(output)](LocalAgent& local, LocalAgent::Done done) {
        const absl::Status may = Permissions(*asker, local).MayChangeCheck(id);
        if (!may.ok()) return done(may);
        if (secured && !local.state().checks.contains(id)) {
          return done(absl::InternalError(absl::StrFormat("Unknown check \"%s\"", id)));
        }
        // In Consul's words whether it is no TTL check or none at all.
        const LocalAgent::Done answer = [id, done = std::move(done)](const absl::Status& updated) {
          done(updated.ok() ? updated
                            : absl::InternalError(absl::StrFormat(
                                  "CheckID \"%s\" does not have associated TTL", id)));
        };
        local.UpdateTtl(id, status, output, answer);
      },
      InternalError, AlwaysShort);
}

http::Router::Handler TtlRoute(http::Api& api, const AgentApi& agent, registry::Health status) {
  return [&api, &agent, status](const Shared& exchange, const std::string& id) {
    UpdateTtl(api, agent, exchange, id, status,
              std::string(exchange->request().Parameter("note").value_or("")));
  };
}

void UpdateCheck(http::Api& api, const AgentApi& agent, const Shared& exchange,
                 const std::string& id) {
  absl::StatusOr<CheckUpdate> update = ParseCheckUpdateBody(exchange->request().body);
  if (!update.ok()) return exchange->Respond(http::ErrorResponse(update.status()));
  UpdateTtl(api, agent, exchange, id, update->status, std::move(update->output));
}

// `service_id` is empty for the node.
void SetMaintenance(http::Api& api, const AgentApi& agent, const Shared& exchange,
                    const std::string& service_id) {
  const http::Request& request = exchange->request();
  const std::string_view enable = request.Parameter("enable").value_or("");
  if (enable.empty()) return exchange->Respond(http::TextResponse(400, "Missing value for enable"));
  const std::optional<bool> enabled = ParseBool(enable);
  if (!enabled) {
    return exchange->Respond(
        http::TextResponse(400, absl::StrFormat("Invalid value for enable: \"%s\"", enable)));
  }
  const std::string reason(request.Parameter("reason").value_or(""));
  Write(
      api, agent, exchange,
      [asker = exchange->access(), service_id, enable = *enabled, reason](LocalAgent& local,
                                                                          LocalAgent::Done done) {
        const Permissions permissions(*asker, local);
        const absl::StatusOr<std::string> id = permissions.ResolveId(service_id, !enable);
        const absl::Status may = id.ok() ? permissions.MaySetMaintenance(*id) : id.status();
        if (!may.ok()) return done(may);
        local.SetMaintenance(*id, enable, reason, std::move(done));
      },
      NotFoundIs404);
}

void SetServiceMaintenance(http::Api& api, const AgentApi& agent, const Shared& exchange,
                           const std::string& service_id) {
  if (service_id.empty()) return exchange->Respond(http::TextResponse(400, "Missing service ID"));
  SetMaintenance(api, agent, exchange, service_id);
}

void DeregisterService(http::Api& api, const AgentApi& agent, const Shared& exchange,
                       const std::string& id) {
  Write(api, agent, exchange,
        IfAllowed(
            exchange, [id](const Permissions& asker) { return asker.MayChange(id); },
            [id](LocalAgent& local, LocalAgent::Done done) {
              local.DeregisterService(id, std::move(done));
            }),
        NotFoundIsFine);
}

void DeregisterCheck(http::Api& api, const AgentApi& agent, const Shared& exchange,
                     const std::string& id) {
  Write(api, agent, exchange,
        IfAllowed(
            exchange, [id](const Permissions& asker) { return asker.MayChangeCheck(id); },
            [id](LocalAgent& local, LocalAgent::Done done) {
              local.DeregisterCheck(id, std::move(done));
            }),
        NotFoundIsFine);
}

}  // namespace

void AddRegistrationRoutes(http::Api& api, const AgentApi& agent) {
  const auto put = [&](const char* path, auto handle) {
    api.router().Add(http::Method::kPut, path, http::Right::Known(),
                     [&api, &agent, handle](const Shared& exchange, const std::string& argument) {
                       handle(api, agent, exchange, argument);
                     });
  };
  put("/v1/agent/service/register", [](http::Api& a, const AgentApi& b, const Shared& exchange,
                                       const std::string&) { RegisterService(a, b, exchange); });
  put("/v1/agent/check/register", [](http::Api& a, const AgentApi& b, const Shared& exchange,
                                     const std::string&) { RegisterCheck(a, b, exchange); });
  put("/v1/agent/service/deregister/", DeregisterService);
  put("/v1/agent/check/deregister/", DeregisterCheck);
  put("/v1/agent/check/update/", UpdateCheck);
  put("/v1/agent/service/maintenance/", SetServiceMaintenance);
  put("/v1/agent/maintenance", SetMaintenance);
  api.router().Add(http::Method::kPut, "/v1/agent/check/pass/", http::Right::Known(),
                   TtlRoute(api, agent, registry::Health::kPassing));
  api.router().Add(http::Method::kPut, "/v1/agent/check/warn/", http::Right::Known(),
                   TtlRoute(api, agent, registry::Health::kWarning));
  api.router().Add(http::Method::kPut, "/v1/agent/check/fail/", http::Right::Known(),
                   TtlRoute(api, agent, registry::Health::kCritical));
}

}  // namespace pharos::agent
