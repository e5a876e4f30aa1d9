#include "cluster/paths/wan_paths.h"

#include <algorithm>
#include <sstream>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "base/log/fault.h"
#include "base/storage/store_later.h"
#include "base/times.h"
#include "cluster/raft/servers/cluster_id.h"

namespace pharos::cluster {

WanPaths::WanPaths(std::string datacenter, std::string node, const std::string& data_dir,
                   bool is_restart_in_place)
    : datacenter_(std::move(datacenter)),
      node_(std::move(node)),
      is_restart_in_place_(is_restart_in_place),
      bystanders_file_(data_dir, "serf/ignored-clusters") {
  std::istringstream words(bystanders_file_.Read().value_or(""));
  std::string id;
  for (int64_t confirmed = 0; words >> id >> confirmed;) bystanders_[id] = confirmed;
  stored_bystanders_ = bystanders_;
}

void WanPaths::SetServer(const std::string& datacenter, const std::string& name,
                         const std::string& address, bool alive, const std::string& cluster_id,
                         int64_t confirmed) {
  if (datacenter == datacenter_) return;
  const MutexLock lock(mutex_);
  if (datacenters_.size() >= kDatacentersMax && !datacenters_.contains(datacenter)) return;
  left_.erase(datacenter);
  const auto [at, added] = datacenters_.try_emplace(
      datacenter, node_,
      RemoteCluster(named_, bystanders_, MonotonicTime::Now(), is_restart_in_place_));
  Datacenter& of = at->second;
  const uint64_t now = NowMs();
  if (added) {
    for (const std::string& neighbour : neighbours_) of.neighbours.SetAlive(neighbour, true, now);
    datacenters_changed_.Emit();
  }
  const absl::Duration age = absl::Milliseconds(absl::ToUnixMillis(WallTime::Now()) -
                                                std::max(confirmed, UnixMsOfId(cluster_id)));
  of.cluster.Set(
      name,
      RemoteCluster::Server{address, cluster_id, alive, confirmed, MonotonicTime::Now() - age},
      MonotonicTime::Now());
  Update(datacenter);
}

void WanPaths::OnJoin(JoinResult join) {
  const MutexLock lock(mutex_);
  named_.Add(std::move(join), MonotonicTime::Now());
  for (const auto& [name, of] : datacenters_) Update(name);
}

void WanPaths::SetMemberJoin(const std::string& name, const MemberJoin& join) {
  const MutexLock lock(mutex_);
  named_.SetMemberJoin(name, join, MonotonicTime::Now());
}

std::vector<Path> WanPaths::PathsToProbe() const {
  const MutexLock lock(mutex_);
  std::vector<Path> paths;
  for (const auto& [name, of] : datacenters_) {
    for (const std::string& address : of.cluster.ToProbe(MonotonicTime::Now()))
      paths.push_back({.address = address, .datacenter = name});
  }
  return paths;
}

void WanPaths::OnLeaderFound(const Path& path) {
  const MutexLock lock(mutex_);
  const auto found = datacenters_.find(path.datacenter);
  if (found == datacenters_.end()) return;
  found->second.cluster.OnLeaderFound(path.address, MonotonicTime::Now());
  Update(path.datacenter);
}

bool WanPaths::NeedsNames() const {
  const MutexLock lock(mutex_);
  return std::ranges::any_of(datacenters_, [](const auto& each) {
    const RemoteCluster& cluster = each.second.cluster;
    return cluster.IsDown(MonotonicTime::Now()) || cluster.former().MayReturn(MonotonicTime::Now());
  });
}

void WanPaths::Update(const std::string& datacenter) {
  Datacenter& of = datacenters_.at(datacenter);
  if (of.cluster.Choose(MonotonicTime::Now())) ++cluster_changes_;
  if (bystanders_ != stored_bystanders_) {
    stored_bystanders_ = bystanders_;
    StoreLater(bystanders_file_, absl::StrJoin(bystanders_, "\n", absl::PairFormatter(" ")) + "\n",
               {FaultKind::kNotSaved, "the list of ignored clusters"});
  }
  const std::map<std::string, bool> usable = of.cluster.Usable();
  for (const std::string& address : of.servers.Addresses()) {
    if (!usable.contains(address)) of.servers.Forget(address);
  }
  for (const auto& [address, is_alive] : usable) of.servers.SetAlive(address, is_alive, NowMs());
  const std::vector<std::string> ignored = of.cluster.Ignored();
  const char* const advice =
      of.cluster.IsIgnoredJoined()
          ? ". A `join -wan` has named it, so it is used once the present servers stop answering. "
            "To take that back, run `pharos reload -restart` on the server that ran the command"
          : ". To use it instead, stop the former servers, and run `pharos join -wan` with its IP "
            "address";
  ReportFault({FaultKind::kOtherWanCluster, datacenter},
              ignored.empty()
                  ? absl::OkStatus()
                  : absl::FailedPreconditionError(absl::StrJoin(ignored, ", ") + advice));
  const FormerCluster& former = of.cluster.former();
  ReportFault({FaultKind::kMovedToWanCluster, datacenter},
              former.MayReturn(MonotonicTime::Now()) && !of.cluster.empty()
                  ? absl::UnavailableError(
                        absl::StrCat("the servers of the former cluster, ", former.id,
                                     ", did not answer. It is used again if, within an hour, it "
                                     "has a leader and retry_join_wan leads there"))
                  : absl::OkStatus());
}

void WanPaths::RemoveServer(const std::string& datacenter, const std::string& name) {
  const MutexLock lock(mutex_);
  const auto found = datacenters_.find(datacenter);
  if (found == datacenters_.end()) return;
  found->second.cluster.Set(name, std::nullopt, MonotonicTime::Now());
  Update(datacenter);
  if (!found->second.cluster.empty()) return;
  datacenters_.erase(found);
  if (left_.size() < kDatacentersMax) left_.insert(datacenter);
}

void WanPaths::SetNeighbours(const std::vector<std::string>& addresses) {
  const MutexLock lock(mutex_);
  if (addresses == neighbours_) return;
  const uint64_t now = NowMs();
  for (auto& [name, of] : datacenters_) {
    for (const std::string& gone : neighbours_) {
      if (std::find(addresses.begin(), addresses.end(), gone) == addresses.end()) {
        of.neighbours.Forget(gone);
      }
    }
    for (const std::string& address : addresses) of.neighbours.SetAlive(address, true, now);
  }
  neighbours_ = addresses;
}

void WanPaths::SetDistance(const std::string& datacenter, absl::Duration round_trip) {
  const MutexLock lock(mutex_);
  const auto found = datacenters_.find(datacenter);
  if (found != datacenters_.end()) found->second.distance = round_trip;
}

std::vector<std::string> WanPaths::Datacenters() const {
  std::vector<std::pair<absl::Duration, std::string>> keyed = {{absl::ZeroDuration(), datacenter_}};
  {
    const MutexLock lock(mutex_);
    for (const auto& [name, of] : datacenters_) keyed.emplace_back(of.distance, name);
  }
  // Its own is the nearest, however near another seems to be.
  std::sort(keyed.begin() + 1, keyed.end());
  std::vector<std::string> names;
  names.reserve(keyed.size());
  for (auto& [distance, name] : keyed) names.push_back(std::move(name));
  return names;
}

bool WanPaths::HasLeft(const std::string& datacenter) const {
  const MutexLock lock(mutex_);
  return left_.contains(datacenter);
}

std::optional<Path> WanPaths::PathTo(const std::string& datacenter, const std::string& except) {
  const MutexLock lock(mutex_);
  const auto found = datacenters_.find(datacenter);
  if (found == datacenters_.end()) return std::nullopt;
  const uint64_t now = NowMs();
  if (const auto server = found->second.servers.Pick(now, except))
    return Path{*server, false, datacenter};
  if (const auto server = found->second.neighbours.Pick(now, except)) return Path{*server, true};
  return std::nullopt;
}

ServerChoice* WanPaths::ChoiceOf(const std::string& datacenter, const std::string& address) {
  const auto found = datacenters_.find(datacenter);
  if (found == datacenters_.end()) return nullptr;
  Datacenter& of = found->second;
  return of.cluster.Usable().contains(address) ? &of.servers : &of.neighbours;
}

void WanPaths::OnFailed(const std::string& datacenter, const std::string& address) {
  const MutexLock lock(mutex_);
  if (ServerChoice* const choice = ChoiceOf(datacenter, address))
    choice->OnFailed(address, NowMs());
  OnConnection(datacenter, address, false);
}

void WanPaths::OnGood(const std::string& datacenter, const std::string& address) {
  const MutexLock lock(mutex_);
  if (ServerChoice* const choice = ChoiceOf(datacenter, address)) choice->OnGood(address);
}

void WanPaths::OnConnected(const std::string& datacenter, const std::string& address) {
  const MutexLock lock(mutex_);
  OnConnection(datacenter, address, true);
}

void WanPaths::OnConnection(const std::string& datacenter, const std::string& address, bool works) {
  const auto found = datacenters_.find(datacenter);
  if (found == datacenters_.end()) return;
  found->second.cluster.OnConnection(address, works, MonotonicTime::Now());
  Update(datacenter);
}

}  // namespace pharos::cluster
