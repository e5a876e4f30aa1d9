#include "rpc/health_service.h"

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_format.h"
#include "registry/records/records.h"
#include "rpc/calls/access.h"
#include "rpc/calls/sending_stream.h"
#include "rpc/calls/service_name.h"
#include "rpc/calls/token_verifier.h"
#include "rpc/calls/unary_call.h"
#include "rpc/requests/errors.h"

namespace pharos::rpc {
namespace {

using ::grpc::health::v1::HealthCheckRequest;
using ::grpc::health::v1::HealthCheckResponse;
using ServingStatus = HealthCheckResponse::ServingStatus;

// A watcher is told UNKNOWN if another datacenter has not answered in this time.
constexpr absl::Duration kFirstStatusWait = absl::Seconds(2);

// The status of the agent or of one of its own services; nullopt for any other name. The empty name
// is what liveness probes ask for, so it must not fail on all agents when the servers do.
std::optional<ServingStatus> OwnStatus(const std::string& name, const Context& context) {
  const auto status_of = [](const discovery::v1::AgentState& state) {
    return state.cut_off() ? HealthCheckResponse::NOT_SERVING : HealthCheckResponse::SERVING;
  };
  if (name.empty() || name == "pharos.discovery.v1.Admin") return HealthCheckResponse::SERVING;
  if (name == "pharos.discovery.v1.Registration") return status_of(context.contact.ForHolders());
  if (name == "pharos.discovery.v1.Discovery") return status_of(context.contact.ForWatchers());
  return std::nullopt;
}

// The registered name, or else a DNS name. The names of gRPC services have dots, so a bare `a.b`
// selects no tag here.
ServiceName ParseCheckedName(const std::string& name, const NameScope& scope) {
  const ServiceName::Reading literal = {.service = registry::LowerCase(name)};
  std::optional<ServiceName> parsed = ParseServiceName(name, scope);
  if (!parsed || !parsed->is_dns_name) return {.readings = {literal}};
  if (parsed->datacenter.empty()) parsed->readings.insert(parsed->readings.begin(), literal);
  return *std::move(parsed);
}

ServingStatus StatusOf(const ServiceName& name, ReadAccess& caller, const Context& context,
                       SteeringInputs& inputs) {
  const CurrentCatalogs catalogs(context);
  const absl::StatusOr<SteeredService> named = FindNamed(name, caller, *catalogs, inputs);
  if (absl::IsUnavailable(named.status())) return HealthCheckResponse::UNKNOWN;
  if (!named.ok()) return HealthCheckResponse::SERVICE_UNKNOWN;
  return named->steering.shares.empty() ? HealthCheckResponse::NOT_SERVING
                                        : HealthCheckResponse::SERVING;
}

// Sends the status at once and whenever it changes.
class HealthStream final : public SendingStream<::grpc::ServerWriteReactor<::grpc::ByteBuffer>> {
 public:
  HealthStream(const Context& context, ::grpc::CallbackServerContext* call,
               const ::grpc::ByteBuffer* request)
      : SendingStream(context, call, context.counters.health_streams),
        request_(TakeRequest(request)),
        request_bytes_(RequestBytes(*HealthCheckRequest::descriptor(), request_)),
        token_(TokenOf(*call)) {}

  void ReportState() override {
    if (is_own_ || !sent_) SendNext();
  }

 private:
  size_t RequestSize() const override { return request_bytes_.value_or(0); }
  void Opened() override {
    if (!request_bytes_.ok()) return End(request_bytes_.status());
    HealthCheckRequest request;
    const absl::Status valid = ParseRequest(TakeRequest(&request_), request);
    if (!valid.ok()) return End(valid);
    name_ = request.service();
    parsed_ = ParseCheckedName(name_, context().names);
    is_own_ = OwnStatus(name_, context()).has_value();
    if (is_own_) return SendNext();
    Authorize(token_, [this](const absl::Status& known) {
      if (!known.ok()) return End(known);
      Follow(parsed_.Subjects(), [this](const std::set<registry::Topic>&) { SendNext(); });
    });
  }
  void SendNext() override {
    if (!may_send() || (!is_own_ && !caller())) return;
    const std::optional<ServingStatus> own = OwnStatus(name_, context());
    SteeringInputs inputs;
    const ServingStatus status = own ? *own : StatusOf(parsed_, *caller(), context(), inputs);
    if (!FollowTargets(name_, inputs)) return;
    if (sent_ && response_.status() == status) return;
    if (status == HealthCheckResponse::UNKNOWN && MonotonicTime::Now() - opened_ < kFirstStatusWait)
      return;
    response_.set_status(status);
    sent_ = true;
    Send(Encode(response_));
  }

  ::grpc::ByteBuffer request_;  // Until it is parsed.
  const absl::StatusOr<size_t> request_bytes_;
  std::string name_;
  ServiceName parsed_;
  bool is_own_ = false;
  const std::string token_;
  const MonotonicTime opened_ = MonotonicTime::Now();
  HealthCheckResponse response_;
  bool sent_ = false;
};

void AnswerStatus(ServingStatus status, UnaryCall& answer) {
  HealthCheckResponse response;
  response.set_status(status);
  answer.Answer(response);
}

void CheckHealth(const Context& context, const std::shared_ptr<UnaryCall>& answer,
                 const std::shared_ptr<HealthCheckRequest>& request) {
  if (const auto own = OwnStatus(request->service(), context)) return AnswerStatus(*own, *answer);
  const ServiceName parsed = ParseCheckedName(request->service(), context.names);
  WhenReadable(
      context, parsed.Subjects(), answer, [&context, answer, request, parsed](ReadAccess& caller) {
        SteeringInputs inputs;
        const ServingStatus status = StatusOf(parsed, caller, context, inputs);
        if (answer->Lacks(inputs))
          return answer->WhenFetched(
              [&context, answer, request] { CheckHealth(context, answer, request); });
        if (status != HealthCheckResponse::SERVICE_UNKNOWN) return AnswerStatus(status, *answer);
        answer->Fail(WithReason(
            absl::NotFoundError(absl::StrFormat("no instance of service \"%s\" is registered",
                                                Excerpt(request->service()))),
            "UNKNOWN_SERVICE"));
      });
}

}  // namespace

::grpc::ServerUnaryReactor* HealthService::Check(::grpc::CallbackServerContext* call,
                                                 const ::grpc::ByteBuffer* request,
                                                 ::grpc::ByteBuffer* response) {
  return UnaryCall::Start<HealthCheckRequest>(
      context_, call, request, response,
      [this](const auto& answer, const auto& parsed) { CheckHealth(context_, answer, parsed); });
}

::grpc::ServerWriteReactor<::grpc::ByteBuffer>* HealthService::Watch(
    ::grpc::CallbackServerContext* call, const ::grpc::ByteBuffer* request) {
  return HealthStream::Start<HealthStream>(context_, call, request);
}

}  // namespace pharos::rpc
