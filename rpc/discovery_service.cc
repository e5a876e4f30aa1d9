#include "rpc/discovery_service.h"

#include <grpcpp/impl/codegen/proto_utils.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "registry/records.h"
#include "registry/topic.h"
#include "rpc/errors.h"
#include "rpc/unary_call.h"

namespace pharos::rpc {
namespace {

using registry::Snapshot;

constexpr size_t kPrefixOctetsMax = 512;

// A request of a method that takes octets.
template <typename Message>
absl::StatusOr<Message> Parse(const ::grpc::ByteBuffer& octets) {
  Message message;
  ::grpc::ByteBuffer copy = octets;  // Shares them; parsing uses it up.
  if (!::grpc::SerializationTraits<Message>::Deserialize(&copy, &message).ok()) {
    return absl::InvalidArgumentError(
        absl::StrFormat("the request is not a valid %s", Message::descriptor()->full_name()));
  }
  return message;
}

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

// 0 if the client needs the full set.
template <typename Request>
uint64_t ResumeIndex(const Request& request, uint64_t epoch, const Context& context) {
  return request.resume_epoch() == epoch && AreIndexesUnique(context) ? request.resume_index() : 0;
}

}  // namespace

absl::Status DiscoveryService::Fill(ReadAccess& caller, InstanceQuery query,
                                    const discovery::v1::LookupRequest& request,
                                    discovery::v1::LookupResponse& response) {
  const CurrentCatalogs catalogs(context_);
  ASSIGN_OR_RETURN(const Snapshot* const snapshot, catalogs->Find(query.subject()));
  query.scope.access = caller.In(query.datacenter, catalogs->own());
  if (FindVisible(*query.scope.access, *snapshot, query.lower_service) == nullptr) {
    return WithReason(
        absl::NotFoundError(absl::StrFormat("no instance of service \"%s\" is registered",
                                            Excerpt(request.selector().service()))),
        "UNKNOWN_SERVICE");
  }
  std::vector<const registry::Instance*> instances = FindInstances(query, *snapshot);
  const size_t limit = request.limit() == 0 ? instances.size() : request.limit();
  const size_t count = std::min(instances.size(), limit);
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
  for (const registry::Instance* instance : instances) {
    FillInstance(*instance, query.translate, *response.add_instances());
  }
  response.set_index(snapshot->ServiceIndex(query.lower_service));
  return absl::OkStatus();
}

void DiscoveryService::Fill(const http::Access& access, const std::string& lower_prefix,
                            discovery::v1::ListServicesResponse& response) {
  const Published<Snapshot>::ReadGuard snapshot(context_.catalog.published());
  std::vector<const registry::ServiceEntry*> services;
  snapshot->ForEachService([&](const registry::ServiceEntry& service) {
    const bool wanted = service.name.starts_with(lower_prefix);
    if (wanted && FindVisible(access, *snapshot, service.name)) services.push_back(&service);
  });
  std::sort(services.begin(), services.end(),
            [](const auto* a, const auto* b) { return a->name < b->name; });
  for (const registry::ServiceEntry* service : services) {
    FillSummary(*service, *response.add_services());
  }
  response.set_index(snapshot->index());
  if (AreIndexesUnique(context_))
    response.set_epoch(EpochOf(KeyOfView(access, lower_prefix), context_));
}

::grpc::ServerUnaryReactor* DiscoveryService::Lookup(::grpc::CallbackServerContext* call,
                                                     const discovery::v1::LookupRequest* request,
                                                     discovery::v1::LookupResponse* response) {
  ++context_.counters.calls;
  const std::shared_ptr<UnaryCall> answer = UnaryCall::Make();
  const absl::StatusOr<InstanceQuery> query =
      MakeInstanceQuery(request->selector(), context_.names);
  if (!query.ok()) {
    answer->Fail(query.status());
    return answer.get();
  }
  WhenReadable(context_, *call, {query->subject()}, answer,
               [this, query = *query, request = *request, response, answer](ReadAccess& caller) {
                 discovery::v1::LookupResponse filled;
                 const absl::Status status = Fill(caller, query, request, filled);
                 if (!status.ok()) return answer->Fail(status);
                 answer->Answer([&] { *response = std::move(filled); });
               });
  return answer.get();
}

::grpc::ServerUnaryReactor* DiscoveryService::ListServices(
    ::grpc::CallbackServerContext* call, const discovery::v1::ListServicesRequest* request,
    discovery::v1::ListServicesResponse* response) {
  ++context_.counters.calls;
  const std::shared_ptr<UnaryCall> answer = UnaryCall::Make();
  WhenReadable(
      context_, *call, {{"", registry::Topic::Services()}}, answer,
      [this, prefix = request->prefix(), response, answer](ReadAccess& caller) {
        if (const absl::Status valid = CheckPrefix(prefix); !valid.ok()) return answer->Fail(valid);
        answer->Answer([&] { Fill(*caller.own(), registry::LowerCase(prefix), *response); });
      });
  return answer.get();
}

absl::Status DiscoveryService::Follow(WatchStream& stream, ReadAccess& caller,
                                      const discovery::v1::WatchRequest& request) {
  ASSIGN_OR_RETURN(InstanceQuery query, MakeInstanceQuery(request.selector(), context_.names));
  query.scope.access = caller.In(query.datacenter, CurrentCatalogs(context_)->own());
  stream.SetReportsState(request.report_agent_state());
  const std::string key = KeyOfView(query);
  const uint64_t epoch = EpochOf(key, context_);
  return watches_.Follow(
      stream, key, [&] { return std::make_unique<InstancesView>(epoch, std::move(query)); },
      ResumeIndex(request, epoch, context_));
}

absl::Status DiscoveryService::Follow(WatchStream& stream, ReadAccess& caller,
                                      const discovery::v1::WatchServicesRequest& request) {
  RETURN_IF_ERROR(CheckPrefix(request.prefix()));
  const std::string prefix = registry::LowerCase(request.prefix());
  const std::string key = KeyOfView(*caller.own(), prefix);
  const uint64_t epoch = EpochOf(key, context_);
  return watches_.Follow(
      stream, key, [&] { return std::make_unique<ServicesView>(epoch, prefix, caller.own()); },
      ResumeIndex(request, epoch, context_));
}

template <typename Request>
WatchStream* DiscoveryService::StartWatch(::grpc::CallbackServerContext* call,
                                          const ::grpc::ByteBuffer& octets) {
  return WatchStream::Start(
      context_, watches_, call,
      [this, request = Parse<Request>(octets)](WatchStream& stream, ReadAccess& caller) {
        return request.ok() ? Follow(stream, caller, *request) : request.status();
      });
}

::grpc::ServerWriteReactor<::grpc::ByteBuffer>* DiscoveryService::Watch(
    ::grpc::CallbackServerContext* call, const ::grpc::ByteBuffer* octets) {
  return StartWatch<discovery::v1::WatchRequest>(call, *octets);
}

::grpc::ServerWriteReactor<::grpc::ByteBuffer>* DiscoveryService::WatchServices(
    ::grpc::CallbackServerContext* call, const ::grpc::ByteBuffer* octets) {
  return StartWatch<discovery::v1::WatchServicesRequest>(call, *octets);
}

}  // namespace pharos::rpc
