#include "http/ui/targets.h"

#include <algorithm>
#include <cmath>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_format.h"
#include "cluster/parts/part_cache.h"
#include "http/api/catalog_read.h"
#include "http/server/errors.h"
#include "registry/records/records.h"
#include "registry/steering/steered_instances.h"

namespace pharos::http {
namespace {

using registry::RemoteCatalogs;
using registry::Snapshot;
using RemoteService = std::pair<std::string, std::string>;  // A datacenter and a service.

struct TargetsJob {
  std::shared_ptr<Exchange> exchange;
  ReadOptions options;
  std::string service;  // In lower case.
  registry::Include include;
  std::set<RemoteService> asked = {};
  size_t waiting = 0;  // Of those that were asked for.
};

// Follows every failover without looking at instances, so that it is quick for any service.
class TargetSurvey final : public registry::SteeringInput {
 public:
  TargetSurvey(const Snapshot& own, const RemoteCatalogs* remote, const Access& access)
      : own_(own), remote_(remote), access_(access) {}

  Source Find(std::string_view datacenter, std::string_view service) override {
    if (datacenter == own_.datacenter()) return {.catalog = &own_};
    const auto* const known = remote_ == nullptr ? nullptr : remote_->Find(datacenter);
    if (known == nullptr) return {.fault = registry::TargetFault::kNoDatacenter};
    if (known->FreshnessOf(Topic::Service(service)) == registry::Freshness::kAbsent) {
      absent.emplace(datacenter, service);
    } else if (known->snapshot != nullptr) {
      return {.catalog = known->snapshot.get()};
    }
    return {.fault = registry::TargetFault::kPending};
  }
  bool MayRead(std::string_view /*datacenter*/, const registry::ConfigEntry& entry) override {
    return access_.May(acl::Resource::kService, acl::Level::kRead, entry.name());
  }
  void Count(size_t /*index*/, registry::SteeredTarget& target) override {
    instances += target.instances->instances.size();
  }

  std::set<RemoteService> absent;
  size_t instances = 0;

 private:
  const Snapshot& own_;
  const RemoteCatalogs* remote_;
  const Access& access_;
};

void WritePercent(std::string_view field, double fraction, JsonWriter& json) {
  json.RawField(field, absl::StrFormat("%.4g", 100 * fraction));
}

void WriteSteeredTarget(const registry::SteeredTarget& target, std::string_view datacenter,
                        JsonWriter& json) {
  using registry::TargetFault;
  json.BeginObject();
  json.Field("Name", registry::DescribeTarget(target, datacenter));
  json.Field("Service", target.service);
  json.Field("Subset", target.subset_name);
  json.Field("Datacenter", target.datacenter);
  WritePercent("Weight", target.weight, json);
  WritePercent("Share", target.share, json);
  json.UintField("Instances", target.count);
  json.UintField("Healthy", target.healthy);
  json.BoolField("Failover", target.is_failover);
  json.BoolField("Stale", target.freshness != registry::Freshness::kFresh);
  // What is still pending could not be fetched.
  const bool is_pending = target.fault == TargetFault::kPending;
  json.Field("Fault",
             registry::DescribeFault(is_pending ? TargetFault::kUnreachable : target.fault));
  json.EndObject();
}

void WriteSubsetCounts(const registry::ConfigEntry& resolver, const registry::ServiceEntry* service,
                       const TargetsJob& job, JsonWriter& json) {
  for (const registry::Subset& subset : resolver.subsets) {
    const registry::Include include =
        subset.only_passing ? registry::Include::kPassing : job.include;
    size_t count = 0, healthy = 0;
    if (service != nullptr) {
      for (const auto& instance : service->instances) {
        if (!job.options.access->Sees(*instance) || !subset.Has(*instance)) continue;
        ++count;
        healthy += registry::IsIncluded(*instance, include) ? 1 : 0;
      }
    }
    json.BeginObject();
    json.Field("Name", subset.name);
    json.Field("Filter", resolver.definition.resolver().subsets().at(subset.name).filter());
    json.UintField("Instances", count);
    json.UintField("Healthy", healthy);
    json.EndObject();
  }
}

void WriteTargets(const Snapshot& snapshot, const RemoteCatalogs* remote, const TargetsJob& job,
                  JsonWriter& json) {
  const Access& access = *job.options.access;
  const auto readable = [&](registry::EntryKind kind) {
    const registry::ConfigEntry* const entry = snapshot.entries().Find(kind, job.service);
    return entry != nullptr && access.SeesService(entry->name()) ? entry : nullptr;
  };
  const registry::ConfigEntry* const resolver = readable(registry::EntryKind::kResolver);
  json.BeginObject();
  json.BeginArray("Targets");
  if (readable(registry::EntryKind::kSplitter) != nullptr ||
      (resolver != nullptr && resolver->Steers())) {
    const registry::SteeredInstances steered = registry::ListSteered(
        {.datacenter = snapshot.datacenter(), .service = job.service, .lists_unused = true},
        {.own = snapshot,
         .remote = remote,
         .include = job.include,
         .may_read = [&access](std::string_view,
                               const std::string& name) { return access.SeesService(name); },
         .accepts = [&access](std::string_view,
                              const registry::Instance& each) { return access.Sees(each); }});
    for (const registry::SteeredTarget& target : steered.steering.targets)
      WriteSteeredTarget(target, snapshot.datacenter(), json);
  }
  json.EndArray();
  json.BeginArray("Subsets");
  if (resolver != nullptr)
    WriteSubsetCounts(*resolver, snapshot.FindService(job.service), job, json);
  json.EndArray();
  json.EndObject();
}

Reading ReadTargets(const std::shared_ptr<const TargetsJob>& job,
                    const std::shared_ptr<const Published<RemoteCatalogs>::Pin>& remote,
                    size_t target_instances) {
  return {.topics = {},
          .index = [](const Snapshot& snapshot) { return snapshot.index(); },
          .write =
              [job, remote](const Snapshot& snapshot, JsonWriter& json) {
                WriteTargets(snapshot, remote == nullptr ? nullptr : &**remote, *job, json);
                return absl::OkStatus();
              },
          .cost =
              [job, target_instances](const Snapshot& snapshot) {
                const auto* const resolver =
                    snapshot.entries().Find(registry::EntryKind::kResolver, job->service);
                const size_t subsets = resolver == nullptr ? 0 : resolver->subsets.size();
                return target_instances * kWrittenRecordBytes +
                       subsets * CostOf(snapshot.FindService(job->service));
              }};
}

// What arrives may have entries of its own, so it runs until nothing new is needed.
void FetchTargets(Api& api, const std::shared_ptr<TargetsJob>& job) {
  cluster::PartCache* const cache = api.context().remote;
  std::shared_ptr<const Published<RemoteCatalogs>::Pin> remote;
  if (cache != nullptr) {
    const Published<RemoteCatalogs>::ReadGuard guard(cache->published());
    remote = std::make_shared<const Published<RemoteCatalogs>::Pin>(guard);
  }
  std::set<RemoteService> absent;
  size_t instances = 0;
  {
    const Published<Snapshot>::ReadGuard snapshot(api.context().catalog.published());
    TargetSurvey survey(*snapshot, remote == nullptr ? nullptr : &**remote, *job->options.access);
    registry::Steer(
        {.datacenter = snapshot->datacenter(), .service = job->service, .lists_unused = true},
        survey);
    absent = std::move(survey.absent);
    instances = survey.instances;
  }
  for (const RemoteService& each : absent) {
    if (!job->asked.insert(each).second) continue;
    ++job->waiting;
    cache->Want(each.first, Topic::Service(each.second),
                [&api, job, mailbox = api.mailbox()](const absl::Status&) {
                  LoopMailbox::Post(mailbox, [&api, job] {
                    if (--job->waiting == 0 && !job->exchange->gone()) FetchTargets(api, job);
                  });
                });
  }
  if (job->waiting == 0)
    api.watchers().Answer(job->exchange, job->options, ReadTargets(job, remote, instances));
}

}  // namespace

void AnswerTargets(Api& api, const UiSources& sources, const std::shared_ptr<Exchange>& exchange) {
  const Request& request = exchange->request();
  absl::StatusOr<ReadOptions> options = ParseReadOptions(request, api.context().defaults);
  if (!options.ok()) return exchange->Respond(ErrorResponse(options.status()));
  options->access = exchange->access();
  options->index = 0;
  const std::string service = registry::LowerCase(request.Parameter("service").value_or(""));
  if (service.empty())
    return exchange->Respond(ErrorResponse(absl::InvalidArgumentError("expected service=NAME")));
  const std::shared_ptr<const dns::AnswerConfig> config = sources.answer_config();
  const bool only_passing = config != nullptr && config->only_passing;
  const auto job = std::make_shared<TargetsJob>(
      TargetsJob{exchange, *std::move(options), service,
                 only_passing ? registry::Include::kPassing : registry::Include::kHealthy});
  api.WhenReadable(exchange, job->options, {Topic::Service(service)},
                   [&api, job] { FetchTargets(api, job); });
}

}  // namespace pharos::http
