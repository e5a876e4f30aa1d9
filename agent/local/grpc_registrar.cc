#include "agent/local/grpc_registrar.h"

#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "agent/local/body.h"
#include "agent/local/leases/leases.h"
#include "agent/local/permissions.h"
#include "agent/local/standing.h"
#include "base/status_macros.h"
#include "dns/xdp/netlink.h"
#include "http/json/service_body.h"
#include "net/discover/kubeconfig.h"
#include "proto/container_id.h"
#include "rpc/calls/instances.h"
#include "rpc/requests/errors.h"
#include "rpc/requests/validate.h"

namespace pharos::agent {
namespace {

// A registration in the form that the HTTP API takes it, which is what is kept on disk.
std::string MakeBody(const discovery::v1::RegisterRequest& request) {
  ServiceDefinition service = MakeDefinition(request.instance());
  if (request.ttl_ms() > 0) {
    CheckDefinition& check = service.checks.emplace_back();
    check.ttl = absl::Milliseconds(request.ttl_ms());
    check.status = HealthName(rpc::FromMessage(request.instance().health()));
  }
  return http::ServiceDefinitionJson(service);
}

// Empty for a request without an ID, which is never taken for a repetition.
std::string KeyOfRequest(const char* method, const auto& request) {
  return request.request_id().empty() ? "" : method + request.request_id();
}

std::string TtlCheckId(const std::string& service_id) { return "service:" + service_id; }

// A service that was registered by HTTP or in a file may give its one TTL check any id.
std::string FindTtlCheck(const LocalState& state, const std::string& service_id) {
  std::vector<const LocalCheck*> checks = state.ChecksOf(service_id);
  std::erase_if(checks, [](const LocalCheck* check) { return check->type != "ttl"; });
  return checks.size() == 1 ? checks.front()->definition.id : TtlCheckId(service_id);
}

absl::Status HeldByStream(const std::string& id) {
  return absl::FailedPreconditionError(
      absl::StrFormat("instance \"%s\" is held by a Hold stream; only that stream can change it",
                      rpc::Excerpt(id)));
}

absl::Status Unknown(const std::string& id) {
  return rpc::WithReason(absl::NotFoundError(absl::StrFormat(
                             "no instance \"%s\" is registered with this agent", rpc::Excerpt(id))),
                         "UNKNOWN_INSTANCE");
}

absl::StatusOr<HostNetworks> ReadHostNetworks(const HostNetworks::Options& options) {
  ASSIGN_OR_RETURN(const InterfaceList interfaces, ReadInterfaceAddresses());
  // A sandbox may list addresses, but lack other parts of netlink.
  const auto netlink = dns::Netlink::Open();
  if (!netlink.ok()) return HostNetworks(options, interfaces, {});
  ASSIGN_OR_RETURN(const std::vector<dns::Link> links, (*netlink)->ListLinks());
  return HostNetworks(options, interfaces, links);
}

}  // namespace

GrpcRegistrar::GrpcRegistrar(LocalAgent& local, std::optional<bool> uses_container_addresses)
    : local_(local), mailbox_(std::make_shared<LoopMailbox>(local.loop())) {
  local.loop().PostAndWait([this] { node_ = local_.node(); });
  network_options_ = {.node = IpAddress::Parse(node_.address()).value_or(IpAddress()),
                      .uses_container_addresses = uses_container_addresses,
                      .is_in_pod = net::IsInPod(),
                      .container_id = ReadContainerId()};
  networks_ = HostNetworks(network_options_, {}, {});
}

absl::Status GrpcRegistrar::Admit(const http::Access& caller,
                                  const discovery::v1::InstanceSpec& instance) {
  if (!caller.everything())
    RETURN_IF_ERROR(Permissions(caller, local_).MayRegister(MakeDefinition(instance)));
  local_.NoteToken(rpc::IdOf(instance), caller.secret());
  return absl::OkStatus();
}

absl::Status GrpcRegistrar::Admit(const http::Access& caller,
                                  const discovery::v1::HoldRequest& request) {
  if (request.has_register_()) return Admit(caller, request.register_().instance());
  // What else a stream asks for is about what it holds. Resuming a lease changes or removes all
  // that.
  if (const Lease* const lease = local_.leases().Find(request.open().lease_id())) {
    for (const auto& [key, held] : lease->instances)
      RETURN_IF_ERROR(Permissions(caller, local_).MayChange(held.id()));
  }
  for (const discovery::v1::InstanceSpec& instance : request.open().instances())
    RETURN_IF_ERROR(Admit(caller, instance));
  return absl::OkStatus();
}

void GrpcRegistrar::Prepare(const Caller& caller, discovery::v1::HoldRequest request,
                            const rpc::FactsByKey& facts, const rpc::HolderPlace& place,
                            const std::string& lease_id,
                            std::function<void(const absl::Status&)> refuse,
                            AddressChooser::Then then) {
  // Only a caller that may register can make the agent connect to a port.
  if (const absl::Status may = Admit(*caller, request); !may.ok()) return refuse(may);
  if (!place.host) return then(request, {});
  local_.addresses().Choose(
      std::move(request), facts, place, lease_id,
      [this, caller, refuse = std::move(refuse), then = std::move(then)](
          const discovery::v1::HoldRequest& chosen, const Placements& placements) {
        const absl::Status may = Admit(*caller, chosen);
        may.ok() ? then(chosen, placements) : refuse(may);
      });
}

void GrpcRegistrar::Register(Caller caller, discovery::v1::RegisterRequest request, Done done) {
  LoopMailbox::Post(mailbox_, [this, caller = std::move(caller), request = std::move(request),
                               done = std::move(done)] {
    if (const absl::Status may = Admit(*caller, request.instance()); !may.ok()) return done(may);
    Once(
        KeyOfRequest("r", request),
        [&](Done answer) { DoRegister(request, caller->secret(), std::move(answer)); }, done);
  });
}

void GrpcRegistrar::Deregister(Caller caller, discovery::v1::DeregisterRequest request, Done done) {
  LoopMailbox::Post(mailbox_, [this, caller = std::move(caller), request = std::move(request),
                               done = std::move(done)] {
    if (const absl::Status may = Permissions(*caller, local_).MayChange(request.id()); !may.ok())
      return done(may);
    Once(
        KeyOfRequest("d", request),
        [&](Done answer) { DoDeregister(request.id(), std::move(answer)); }, done);
  });
}

void GrpcRegistrar::UpdateHealth(Caller caller, discovery::v1::UpdateHealthRequest request,
                                 Done done) {
  LoopMailbox::Post(mailbox_, [this, caller = std::move(caller), request = std::move(request),
                               done = std::move(done)] {
    if (const absl::Status may = Permissions(*caller, local_).MayChange(request.id()); !may.ok())
      return done(may);
    Once(
        KeyOfRequest("u", request),
        [&](Done answer) { DoUpdateHealth(request, std::move(answer)); }, done);
  });
}

void GrpcRegistrar::Open(Caller caller, discovery::v1::HoldOpen request, rpc::FactsByKey facts,
                         Holder holder, OpenDone done) {
  LoopMailbox::Post(mailbox_, [this, caller = std::move(caller), open = std::move(request),
                               facts = std::move(facts), holder = std::move(holder),
                               done = std::move(done)]() mutable {
    const std::string lease_id = open.lease_id();
    discovery::v1::HoldRequest whole;
    *whole.mutable_open() = std::move(open);
    Prepare(caller, std::move(whole), facts, holder.place, lease_id, done,
            [this, facts, holder, done](const auto& chosen, const Placements& placements) {
              local_.leases().Open(chosen.open(), facts, placements, holder, done);
            });
  });
}

void GrpcRegistrar::Change(Caller caller, Session session, discovery::v1::HoldRequest request,
                           rpc::FactsByKey facts, Done done) {
  LoopMailbox::Post(
      mailbox_, [this, caller = std::move(caller), session, request = std::move(request),
                 facts = std::move(facts), done = std::move(done)]() mutable {
        if (request.has_health())
          request.mutable_health()->set_output(local_.LimitHeldOutput(request.health().output()));
        const Lease* const lease = local_.leases().FindSession(session);
        if (lease == nullptr || !request.has_register_())
          return local_.leases().Change(session, request, facts, {}, done);
        Prepare(caller, std::move(request), facts, lease->holder.place, lease->id, done,
                [this, session, facts, done](const auto& chosen, const Placements& placements) {
                  local_.leases().Change(session, chosen, facts, placements, done);
                });
      });
}

void GrpcRegistrar::Release(Session session, Done done) {
  LoopMailbox::Post(mailbox_, [this, session, done = std::move(done)] {
    local_.leases().Release(session, done);
  });
}

void GrpcRegistrar::Lost(Session session) {
  LoopMailbox::Post(mailbox_, [this, session] { local_.leases().Lost(session); });
}

std::string GrpcRegistrar::NodeFault(const registry::Snapshot& catalog) const {
  return WhyNotInStanding(catalog, node_);
}

rpc::Registrar::Holder GrpcRegistrar::Locate(const discovery::v1::HoldOpen& open,
                                             const std::optional<IpAddress>& peer) {
  const auto may_be_elsewhere = [this](const std::optional<IpAddress>& address) {
    return address && !address->IsLoopback() && address != network_options_.node;
  };
  if ((may_be_elsewhere(rpc::HolderAddressOf(open)) || may_be_elsewhere(peer)) &&
      MonotonicTime::Now() >= networks_expire_) {
    networks_ = ReadHostNetworks(network_options_).value_or(networks_);
    // Less than a container needs to start, as its bridge may be new.
    networks_expire_ = MonotonicTime::Now() + absl::Milliseconds(50);
  }
  return networks_.Locate(open, peer);
}

void GrpcRegistrar::Once(const std::string& key, const std::function<void(Done)>& work, Done done) {
  if (key.empty()) return work(std::move(done));
  Answer& answer = answers_[key];
  if (answer.done) return done(answer.index);
  answer.waiting.push_back(std::move(done));
  if (answer.waiting.size() > 1) return;
  work([this, key](const absl::StatusOr<uint64_t>& outcome) {
    Answer& mine = answers_[key];
    std::vector<Done> waiting;
    waiting.swap(mine.waiting);
    if (outcome.ok()) {
      mine.done = true;
      mine.index = *outcome;
      answered_.push_back(key);
      if (answered_.size() > kRequestIdsMax) {
        answers_.erase(answered_.front());
        answered_.pop_front();
      }
    } else {
      // Whoever tries again may have better luck.
      answers_.erase(key);
    }
    for (const Done& each : waiting) each(outcome);
  });
}

LocalAgent::Done GrpcRegistrar::WhenVisible(Done done) {
  return [this, done = std::move(done)](const absl::Status& status) {
    if (!status.ok()) return done(status);
    local_.WhenInStep(done);
  };
}

void GrpcRegistrar::DoRegister(const discovery::v1::RegisterRequest& request,
                               const std::string& token, Done done) {
  const std::string& id = rpc::IdOf(request.instance());
  if (const absl::Status free = local_.leases().CheckFree(id); !free.ok()) return done(free);
  const std::string body = MakeBody(request);
  absl::StatusOr<ServiceDefinition> service = ParseServiceBody(body, false);
  if (!service.ok()) return done(absl::InvalidArgumentError(service.status().message()));
  const bool says_health = request.instance().health() != discovery::v1::HEALTH_UNSPECIFIED;
  if (request.ttl_ms() > 0 && says_health && local_.state().checks.contains(TtlCheckId(id))) {
    // A check that is there already would go on with the health that it had.
    local_.UpdateTtl(TtlCheckId(id), rpc::FromMessage(request.instance().health()), "",
                     [](const absl::Status&) {});
  }
  // Whatever checks it had before are replaced: what is registered is what was asked for now.
  local_.RegisterService(*std::move(service), WithToken(body, token), true,
                         [this, id, done = std::move(done)](const absl::Status& status) {
                           if (!status.ok()) return done(status);
                           local_.WhenServed(id, done);
                         });
}

void GrpcRegistrar::DoDeregister(const std::string& id, Done done) {
  if (!local_.leases().CheckFree(id).ok()) return done(HeldByStream(id));
  const LocalService* service = local_.state().FindService(id);
  if (service == nullptr) return done(Unknown(id));
  if (service->source == Source::kConfig) {
    return done(absl::FailedPreconditionError(
        absl::StrFormat("instance \"%s\" is defined in a configuration file; remove it from the "
                        "file and reload the agent",
                        rpc::Excerpt(id))));
  }
  local_.DeregisterService(id, WhenVisible(std::move(done)));
}

void GrpcRegistrar::DoUpdateHealth(const discovery::v1::UpdateHealthRequest& request, Done done) {
  const std::string& id = request.id();
  if (local_.leases().holdings().Has(id)) return done(HeldByStream(id));
  if (local_.state().FindService(id) == nullptr) return done(Unknown(id));
  local_.UpdateTtl(FindTtlCheck(local_.state(), id), rpc::FromMessage(request.health()),
                   request.output(),
                   [this, id, done = std::move(done)](const absl::Status& status) {
                     if (status.ok()) return done(local_.catalog_index());
                     done(absl::FailedPreconditionError(absl::StrFormat(
                         "instance \"%s\" was registered without a ttl; register it with one to "
                         "report its health",
                         rpc::Excerpt(id))));
                   });
}

}  // namespace pharos::agent
