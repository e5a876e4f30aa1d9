#include "cli/sync/mirror.h"

#include <pthread.h>

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "base/text/url.h"
#include "cli/client/kubernetes_error.h"
#include "cli/sync/json_fields.h"
#include "cli/sync/waiting.h"
#include "net/discover/kubeconfig.h"
#include "net/discover/request.h"

namespace pharos::agent::k8s {
namespace {

constexpr int kObjectsPerPage = 100, kListPagesMax = 100'000;
// A dead connection is noticed only when the server fails to end the watch.
constexpr absl::Duration kWatchDuration = absl::Seconds(30), kWatchGrace = absl::Seconds(5);
// A sync with only Roles is never allowed to list nodes, so after some attempts it asks rarely.
constexpr int kForbiddenNodeListsMax = 8;
constexpr absl::Duration kForbiddenNodesPause = absl::Minutes(1);

struct Resource {
  const char *group, *name;
};

Resource ResourceOf(Kind kind) {
  constexpr Resource kResources[kKindCount] = {{"/api/v1/", "services"},
                                               {"/apis/discovery.k8s.io/v1/", "endpointslices"},
                                               {"/api/v1/", "nodes"},
                                               {"/apis/networking.k8s.io/v1/", "ingresses"}};
  return kResources[static_cast<size_t>(kind)];
}

std::string PathOf(Kind kind, const std::string& space) {
  return absl::StrCat(ResourceOf(kind).group, space.empty() ? "" : "namespaces/" + space + "/",
                      ResourceOf(kind).name);
}

std::string NameOf(Kind kind, const std::string& space) {
  return absl::StrCat(ResourceOf(kind).name, space.empty() ? "" : " of the namespace ", space);
}

// Reads the credentials each time, as they rotate.
absl::StatusOr<net::HttpRequest> RequestFor(const std::string& path, const std::string& kubeconfig,
                                            const net::StillWanted& wanted) {
  absl::StatusOr<net::HttpRequest> request = net::FindKubernetesServer(kubeconfig, wanted);
  // PermissionDenied is reserved for the server's answer.
  if (!request.ok()) return absl::UnauthenticatedError(request.status().message());
  request->url += path;
  return request;
}

absl::StatusOr<std::string> BodyOf(absl::StatusOr<net::HttpReply> sent) {
  ASSIGN_OR_RETURN(net::HttpReply reply, std::move(sent));
  if (reply.code == 200) return std::move(reply.body);
  return KubernetesError(reply);
}

// A watch is silent if nothing changes, but also if the server was restored to before `version`.
// Versions that are not numbers cannot be compared.
absl::Status CheckNotRestored(Kind kind, net::HttpRequest request, const std::string& version,
                              const net::StillWanted& wanted) {
  request.url += "?limit=1";
  ASSIGN_OR_RETURN(const std::string body, BodyOf(net::SendWithRetries(request, wanted)));
  ASSIGN_OR_RETURN(const ListPage page, ParseListPage(kind, body));
  uint64_t ours = 0, theirs = 0;
  if (!ParseInteger(version, ours) || !ParseInteger(page.version, theirs) || theirs >= ours) {
    return absl::OkStatus();
  }
  return absl::OutOfRangeError(
      absl::StrFormat("the server's version went back from %d to %d", ours, theirs));
}

}  // namespace

absl::StatusOr<std::string> ReadClusterUid(net::HttpRequest server,
                                           const std::function<bool()>& wanted) {
  server.url += PathOf(Kind::kService, "default") + "?fieldSelector=metadata.name%3Dkubernetes";
  const absl::StatusOr<std::string> body = BodyOf(net::SendWithRetries(server, wanted));
  if (absl::IsPermissionDenied(body.status()) || absl::IsNotFound(body.status())) return "";
  RETURN_IF_ERROR(body.status());
  ASSIGN_OR_RETURN(const ListPage page, ParseListPage(Kind::kService, *body));
  for (const Object& object : page.objects) {
    if (object.key == "default.kubernetes") return std::get<Service>(object.value).uid;
  }
  return "";
}

Mirror::Mirror(std::string kubeconfig, MappingOptions options)
    : kubeconfig_(std::move(kubeconfig)), options_(std::move(options)) {
  const auto add = [this](const std::string& space) {
    ++space_count_;
    feeds_.push_back({Kind::kService, space});
    feeds_.push_back({Kind::kSlice, space});
    if (options_.uses_ingress) feeds_.push_back({Kind::kIngress, space});
  };
  if (options_.allowed.contains("*")) {
    add("");
  } else {
    for (const std::string& space : options_.allowed) {
      if (!space.empty() && options_.Allows(space)) add(space);
    }
  }
  Refresh();
  for (const Feed& feed : feeds_) {
    threads_.emplace_back([this, &feed](const std::stop_token& stop) { Follow(feed, stop); });
  }
}

// Otherwise each thread would be told only when the one before has ended.
Mirror::~Mirror() {
  for (std::jthread& thread : threads_) thread.request_stop();
}

void Mirror::Follow(const Feed& feed, const std::stop_token& stop) {
  pthread_setname_np(pthread_self(), "sync-watch");
  const std::string name = NameOf(feed.kind, feed.space);
  Backoff backoff;
  int forbidden_node_lists = 0;
  while (!stop.stop_requested()) {
    const uint64_t refreshes = refreshes_;
    const Wanted wanted = [&] { return !stop.stop_requested() && refreshes == refreshes_; };
    absl::StatusOr<std::string> version = List(feed, wanted);
    absl::Status status = version.status();
    while (status.ok() && wanted()) {
      const absl::Duration start = SinceBoot();
      status = Watch(feed, wanted, *version);
      if (!status.ok()) break;
      if (SinceBoot() - start < absl::Seconds(1)) backoff.Wait(stop);
      const MutexLock lock(mutex_);
      ++totals_.resumed_watches;
    }
    // After any failure it lists again: the server may have been restored from a backup.
    {
      const MutexLock lock(mutex_);
      if (!wanted()) continue;
      SetStatus(feed, status);
    }
    const bool lacks_nodes = feed.kind == Kind::kNode && absl::IsPermissionDenied(status);
    forbidden_node_lists = lacks_nodes ? forbidden_node_lists + 1 : 0;
    if (absl::IsOutOfRange(status)) {
      PHAROS_LOG(kInfo, "sync", "Listing %s again: reason=%s", name, status.message());
    } else if (!lacks_nodes) {
      backoff.Log("Reading " + name, status);
    } else if (forbidden_node_lists == 1) {
      PHAROS_LOG(kInfo, "sync", "Not allowed to list nodes, so NodePort Services are not synced");
    } else if (forbidden_node_lists > kForbiddenNodeListsMax) {
      Pause(stop, kForbiddenNodesPause);
    }
    backoff.Wait(stop);
  }
}

absl::StatusOr<std::string> Mirror::List(const Feed& feed, const Wanted& wanted) {
  const Kind kind = feed.kind;
  ASSIGN_OR_RETURN(net::HttpRequest request,
                   RequestFor(PathOf(kind, feed.space), kubeconfig_, wanted));
  const std::string first = absl::StrCat(request.url, "?limit=", kObjectsPerPage);
  request.url = first;
  std::vector<Object> objects;
  size_t bytes = 0;
  for (int pages = 0; pages < kListPagesMax; ++pages) {
    ASSIGN_OR_RETURN(const std::string body, BodyOf(net::SendWithRetries(request, wanted)));
    ASSIGN_OR_RETURN(ListPage page, ParseListPage(kind, body));
    for (Object& object : page.objects) {
      bytes += object.bytes;
      objects.push_back(std::move(object));
    }
    RETURN_IF_ERROR(CheckStoreBytes(bytes));
    if (!page.next.empty()) {
      request.url = absl::StrCat(first, "&continue=", EncodePathPart(page.next));
      continue;
    }
    const MutexLock lock(mutex_);
    if (!wanted()) return absl::CancelledError("canceled");
    PHAROS_LOG(kDebug, "sync", "Listed %s: count=%d", NameOf(kind, feed.space), objects.size());
    RETURN_IF_ERROR(store_.Replace(kind, std::move(objects), feed.space));
    ++totals_.lists;
    SetStatus(feed, absl::OkStatus());
    NoteChange();
    return std::move(page.version);
  }
  return absl::ResourceExhaustedError(absl::StrFormat("more than %d pages", kListPagesMax));
}

absl::Status Mirror::Watch(const Feed& feed, const Wanted& wanted, std::string& version) {
  const Kind kind = feed.kind;
  ASSIGN_OR_RETURN(net::HttpRequest request,
                   RequestFor(PathOf(kind, feed.space), kubeconfig_, wanted));
  net::HttpRequest probe = request;
  absl::StrAppendFormat(&request.url,
                        "?watch=1&resourceVersion=%s&allowWatchBookmarks=true&timeoutSeconds=%d",
                        EncodePathPart(version), absl::ToInt64Seconds(kWatchDuration));
  request.timeout = kWatchDuration + kWatchGrace;
  WatchParser parser(kind);
  absl::Status status;
  bool is_silent = true;
  request.on_body = [&](std::string_view bytes) {
    status = parser.Feed(bytes, [&](WatchEvent event) {
      is_silent = false;
      version = event.version;
      return Apply(std::move(event));
    });
    return status.ok();
  };
  const absl::Duration start = SinceBoot();
  const absl::Status sent = BodyOf(net::SendWithRetries(request, wanted)).status();
  RETURN_IF_ERROR(status);
  RETURN_IF_ERROR(sent);
  if (!is_silent || SinceBoot() - start < kWatchDuration - kWatchGrace) return absl::OkStatus();
  return CheckNotRestored(kind, std::move(probe), version, wanted);
}

absl::Status Mirror::Apply(WatchEvent event) {
  if (event.type == WatchEvent::Type::kBookmark) return absl::OkStatus();
  const MutexLock lock(mutex_);
  ++totals_.events;
  if (event.type == WatchEvent::Type::kDelete) {
    store_.Erase(event.object.kind(), event.object.key);
  } else {
    RETURN_IF_ERROR(store_.Put(std::move(event.object)));
  }
  NoteChange();
  return absl::OkStatus();
}

void Mirror::NoteChange() {
  if (!tracks_changes_) store_.TakeChanged();
  changed_.notify_all();
}

void Mirror::SetStatus(const Feed& feed, const absl::Status& status) {
  if (status.ok()) {
    faults_.erase(feed);
  } else {
    Fault& fault = faults_.try_emplace(feed, Fault{status, SinceBoot()}).first->second;
    fault.status = status;
    fault.is_pending = false;
  }
  if (absl::IsPermissionDenied(status)) store_.Invalidate(feed.kind, feed.space);
  changed_.notify_all();
}

void Mirror::Refresh() {
  const MutexLock lock(mutex_);
  ++refreshes_;
  store_.Invalidate();
  for (const Feed& feed : feeds_) {
    // What is forbidden holds nothing up.
    if (faults_.contains(feed) && absl::IsPermissionDenied(faults_[feed].status)) continue;
    SetStatus(feed, absl::UnavailableError("not listed yet"));
    faults_[feed].is_pending = true;
  }
}

Mirror::State Mirror::CurrentState() const {
  State state = totals_;
  state.bytes = store_.bytes();
  const auto is_forbidden = [](const Feed& feed, const Fault& fault) {
    return feed.kind != Kind::kNode && absl::IsPermissionDenied(fault.status);
  };
  for (const auto& [feed, fault] : faults_) {
    if (is_forbidden(feed, fault)) state.forbidden.emplace(feed.space, fault.status.message());
  }
  for (const auto& [feed, fault] : faults_) {
    // Without the nodes, only NodePort Services fail.
    if (feed.kind == Kind::kNode && !fault.is_pending && !store_.is_listed(feed.kind)) continue;
    if (is_forbidden(feed, fault) && state.forbidden.size() < space_count_) continue;
    state.status.Update(absl::UnavailableError(
        absl::StrCat("Kubernetes ", NameOf(feed.kind, feed.space), ": ", fault.status.message())));
    state.stale_for = std::max(state.stale_for, SinceBoot() - fault.since);
  }
  return state;
}

Mirror::State Mirror::state() const {
  const MutexLock lock(mutex_);
  return CurrentState();
}

bool Mirror::AwaitCurrent(const std::stop_token& stop, absl::Duration timeout) {
  const MutexLock lock(mutex_);
  return changed_.wait_for(
      mutex_, stop, absl::ToChronoNanoseconds(timeout),
      [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return CurrentState().status.ok(); });
}

std::set<std::string> Mirror::AwaitChanges(const std::stop_token& stop, absl::Duration timeout) {
  const MutexLock lock(mutex_);
  changed_.wait_for(mutex_, stop, absl::ToChronoNanoseconds(timeout),
                    [this]()
                        ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return store_.has_changed(); });
  return store_.TakeChanged();
}

std::set<std::string> Mirror::TrackChanges() {
  const MutexLock lock(mutex_);
  tracks_changes_ = true;
  store_.TakeChanged();
  return store_.ServiceKeys();
}

void Mirror::IgnoreChanges() {
  const MutexLock lock(mutex_);
  tracks_changes_ = false;
}

absl::StatusOr<Registration> Mirror::Map(const std::string& key) const {
  const MutexLock lock(mutex_);
  if (key.empty() && !CurrentState().forbidden.empty()) {
    return absl::UnavailableError("instances of consul-k8s may be in a forbidden namespace");
  }
  return MapService(store_, key, options_);
}

}  // namespace pharos::agent::k8s
