#include "rpc/discovery/discovery_service.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "registry/records/records.h"
#include "registry/snapshot/topic.h"
#include "rpc/calls/unary_call.h"
#include "rpc/requests/errors.h"

namespace pharos::rpc {
namespace {

using registry::Snapshot;

constexpr size_t kPrefixOctetsMax = 512;

absl::Status CheckPrefix(const std::string& prefix) {
  FieldProblems problems;
  if (prefix.size() > kPrefixOctetsMax) problems.Add("prefix", prefix, "at most 512 bytes");
  return problems.status();
}

// Callers with the same permissions and the same request follow the same view.
std::string KeyOfView(const InstanceQuery& query) {
  return absl::StrCat("i", query.scope.access->authorizer().fingerprint(), "\n", query.key);
}
std::string KeyOfView(const http::Access& access, const std::string& lower_prefix) {
  return absl::StrCat("s", access.authorizer().fingerprint(), "\n", lower_prefix);
}

// An index identifies a state only of one view in one process. Never 0.
uint64_t EpochOf(const std::string& view_key, const Context& context) {
  return std::max<uint64_t>(absl::HashOf(context.epoch, view_key), 1);
}

// Without a leader an agent applies its own changes locally, so one index may have several states.
bool AreIndexesUnique(const Context& context) { return context.catalog.has_leader(); }

// Its index is 0 if the client needs the full set.
template <typename Request>
SetPosition ResumePosition(const Request& request, const Context& context) {
  return {AreIndexesUnique(context) ? request.resume_index() : 0, request.resume_epoch()};
}

absl::Status UnknownService(const discovery::v1::LookupRequest& request) {
  return WithReason(
      absl::NotFoundError(absl::StrFormat("no instance of service \"%s\" is registered",
                                          Excerpt(request.selector().service()))),
      "UNKNOWN_SERVICE");
}

// Whether the caller sees an instance of any target's service, whatever its tags and subset.
bool SeesAnyTarget(const SteeredService& service, ReadAccess& caller, const Catalogs& catalogs) {
  return std::ranges::any_of(service.steering.targets, [&](const registry::SteeredTarget& target) {
    return target.instances != nullptr &&
           FindVisible(*caller.In(catalogs.SubjectDatacenter(target.datacenter), catalogs.own()),
                       *target.catalog, target.instances->name) != nullptr;
  });
}

}  // namespace

absl::Status DiscoveryService::AddSteered(const InstanceQuery& query,
                                          const discovery::v1::LookupRequest& request,
                                          SteeredService& service, const Catalogs& catalogs,
                                          ResponseBuilder& builder) {
  bool is_complete = true;
  if (request.limit() != 0) {
    const MutexLock lock(mutex_);
    is_complete = !service.KeepRandom(request.limit(), random_);
  }
  const std::vector<ListedInstance> listed = ListInstances(query, service, catalogs);
  AddListed(ResponseBuilder::Use::kLookup, listed, builder);
  const SetPosition position = PositionOfSteered(service, listed, **catalogs.Find(query.subject()),
                                                 EpochOf(KeyOfView(query), context_));
  discovery::v1::LookupResponse response;
  response.set_index(position.index);
  if (is_complete && AreIndexesUnique(context_)) response.set_epoch(position.epoch);
  builder.Add(response);
  return absl::OkStatus();
}

absl::Status DiscoveryService::AddInstances(const InstanceQuery& query,
                                            const discovery::v1::LookupRequest& request,
                                            ReadAccess& caller, UnaryCall& answer,
                                            ResponseBuilder& builder) {
  const CurrentCatalogs catalogs(context_);
  ASSIGN_OR_RETURN(const Snapshot* const snapshot, catalogs->Find(query.subject()));
  if (IsSteered(query, *snapshot)) {
    SteeringInputs inputs;
    SteeredService steered = FindSteered(query, caller, *catalogs, inputs);
    if (answer.Lacks(inputs)) return absl::OkStatus();
    RETURN_IF_ERROR(steered.status);
    if (!SeesAnyTarget(steered, caller, *catalogs)) return UnknownService(request);
    return AddSteered(query, request, steered, *catalogs, builder);
  }
  const registry::ServiceEntry* const service =
      FindVisible(*query.scope.access, *snapshot, query.lower_service);
  if (service == nullptr) return UnknownService(request);
  std::vector<const registry::Instance*> instances = FindInstances(query, *snapshot);
  const size_t limit = request.limit() == 0 ? instances.size() : request.limit();
  const size_t count = std::min(instances.size(), limit);
  discovery::v1::LookupResponse response;
  if (count < instances.size()) {
    const MutexLock lock(mutex_);
    for (size_t i = 0; i < count; ++i) {
      const auto rest = static_cast<uint32_t>(instances.size() - i);
      std::swap(instances[i], instances[i + random_.Below(rest)]);
    }
    instances.resize(count);
  } else if (AreIndexesUnique(context_)) {
    // A watch can resume only from a complete set.
    response.set_epoch(EpochOf(KeyOfView(query), context_));
  }
  builder.AddInstances(ResponseBuilder::Use::kLookup, *service, instances, query.translate);
  response.set_index(snapshot->ServiceIndex(query.lower_service));
  builder.Add(response);
  return absl::OkStatus();
}

void DiscoveryService::AddServices(const http::Access& access, const std::string& lower_prefix,
                                   ResponseBuilder& builder) {
  const Published<Snapshot>::ReadGuard snapshot(context_.catalog.published());
  const registry::NameList& names = snapshot->service_names();
  discovery::v1::ListServicesResponse response;
  for (const registry::CompactString& name : names.In(names.WithPrefix(lower_prefix))) {
    const registry::ServiceEntry* const service = FindVisible(access, *snapshot, name.str());
    if (service == nullptr) continue;
    FillSummary(*service, *response.add_services());
    builder.Add(response);
    response.Clear();
  }
  response.set_index(snapshot->index());
  if (AreIndexesUnique(context_))
    response.set_epoch(EpochOf(KeyOfView(access, lower_prefix), context_));
  builder.Add(response);
}

void DiscoveryService::LookUp(const std::shared_ptr<UnaryCall>& answer,
                              const std::shared_ptr<discovery::v1::LookupRequest>& request) {
  absl::StatusOr<InstanceQuery> made = MakeInstanceQuery(request->selector(), context_.names);
  if (!made.ok()) return answer->Fail(made.status());
  const auto query = std::make_shared<InstanceQuery>(*std::move(made));
  WhenReadable(
      context_, {query->subject()}, answer, [this, query, request, answer](ReadAccess& caller) {
        query->scope.access = caller.In(query->datacenter, CurrentCatalogs(context_)->own());
        answer->AnswerWith(
            [this, query, request, answer, caller](ResponseBuilder& builder) mutable {
              return AddInstances(*query, *request, caller, *answer, builder);
            });
      });
}

::grpc::ServerUnaryReactor* DiscoveryService::Lookup(::grpc::CallbackServerContext* call,
                                                     const ::grpc::ByteBuffer* request,
                                                     ::grpc::ByteBuffer* response) {
  return UnaryCall::Start<discovery::v1::LookupRequest>(
      context_, call, request, response,
      [this](const auto& answer, const auto& parsed) { LookUp(answer, parsed); });
}

::grpc::ServerUnaryReactor* DiscoveryService::ListServices(::grpc::CallbackServerContext* call,
                                                           const ::grpc::ByteBuffer* request,
                                                           ::grpc::ByteBuffer* response) {
  using Request = discovery::v1::ListServicesRequest;
  return UnaryCall::Start<Request>(
      context_, call, request, response,
      [this](const std::shared_ptr<UnaryCall>& answer, const std::shared_ptr<Request>& parsed) {
        WhenReadable(context_, {{"", registry::Topic::Services()}}, answer,
                     [this, parsed, answer](ReadAccess& caller) {
                       answer->AnswerWith([this, parsed, access = caller.own()](
                                              ResponseBuilder& builder) -> absl::Status {
                         RETURN_IF_ERROR(CheckPrefix(parsed->prefix()));
                         AddServices(*access, registry::LowerCase(parsed->prefix()), builder);
                         return absl::OkStatus();
                       });
                     });
      });
}

absl::Status DiscoveryService::Follow(WatchStream& stream, ReadAccess& caller,
                                      const discovery::v1::WatchRequest& request) {
  ASSIGN_OR_RETURN(InstanceQuery query, MakeInstanceQuery(request.selector(), context_.names));
  query.scope.access = caller.In(query.datacenter, CurrentCatalogs(context_)->own());
  stream.SetReportsState(request.report_agent_state());
  const std::string key = KeyOfView(query);
  const uint64_t epoch = EpochOf(key, context_);
  return watches_.Follow(
      stream, key,
      [&] {
        return std::make_unique<InstancesView>(epoch, std::move(query), watches_.seen(), caller);
      },
      ResumePosition(request, context_));
}

absl::Status DiscoveryService::Follow(WatchStream& stream, ReadAccess& caller,
                                      const discovery::v1::WatchServicesRequest& request) {
  RETURN_IF_ERROR(CheckPrefix(request.prefix()));
  const std::string prefix = registry::LowerCase(request.prefix());
  const std::string key = KeyOfView(*caller.own(), prefix);
  const uint64_t epoch = EpochOf(key, context_);
  return watches_.Follow(
      stream, key, [&] { return std::make_unique<ServicesView>(epoch, prefix, caller.own()); },
      ResumePosition(request, context_));
}

template <typename Request>
WatchStream* DiscoveryService::StartWatch(::grpc::CallbackServerContext* call,
                                          const ::grpc::ByteBuffer* request) {
  const ::grpc::ByteBuffer bytes = TakeRequest(request);
  const absl::StatusOr<size_t> size = RequestBytes(*Request::descriptor(), bytes);
  return WatchStream::Start(context_, watches_, call, size.value_or(0),
                            [this, bytes, valid = size.status()](
                                WatchStream& stream, ReadAccess& caller) -> absl::Status {
                              RETURN_IF_ERROR(valid);
                              Request parsed;
                              RETURN_IF_ERROR(ParseRequest(bytes, parsed));
                              return Follow(stream, caller, parsed);
                            });
}

::grpc::ServerWriteReactor<::grpc::ByteBuffer>* DiscoveryService::Watch(
    ::grpc::CallbackServerContext* call, const ::grpc::ByteBuffer* request) {
  return StartWatch<discovery::v1::WatchRequest>(call, request);
}

::grpc::ServerWriteReactor<::grpc::ByteBuffer>* DiscoveryService::WatchServices(
    ::grpc::CallbackServerContext* call, const ::grpc::ByteBuffer* request) {
  return StartWatch<discovery::v1::WatchServicesRequest>(call, request);
}

}  // namespace pharos::rpc
