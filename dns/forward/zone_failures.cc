#include "dns/forward/zone_failures.h"

#include <algorithm>

#include "absl/strings/str_format.h"

namespace pharos::dns {

void ZoneFailures::NoteFailure(const UpstreamQuestion& question, const UpstreamList& upstreams,
                               MonotonicTime now) {
  if (!upstreams.HasZone(question.qname) || upstreams.ServersOf(question.qname).empty()) return;
  Failures& failures = by_zone_[upstreams.ZoneOf(question.qname, question.qtype)];
  if (failures.count++ == 0) failures.first = question.qname;
  if (question.qname != failures.first) failures.has_other_name = true;
  failures.last = now;
}

void ZoneFailures::NoteRecovery(const UpstreamHandle& upstream, const UpstreamList& upstreams) {
  absl::erase_if(by_zone_, [&](const auto& each) {
    return std::ranges::count(upstreams.ServersOf(each.first), upstream) > 0;
  });
}

std::string ZoneFailures::ProblemOf(const ForwardZone& zone, const UpstreamList& upstreams,
                                    MonotonicTime now) const {
  const std::span<const UpstreamHandle> servers = upstreams.ServersOf(zone.domain);
  if (servers.empty()) return zone.awaits_file ? "none of its servers is available" : "";
  if (std::ranges::all_of(servers, &UpstreamHealth::down))
    return "none of its servers is responding";
  const auto found = by_zone_.find(zone.domain);
  if (found == by_zone_.end()) return "";
  const Failures& failures = found->second;
  if (!failures.has_other_name || now >= failures.last + kReportFor) return "";
  const bool loops = std::ranges::all_of(servers, [&](const UpstreamHandle& each) {
    return each->LoopsFor(zone.domain, zone.domain, now);
  });
  return absl::StrFormat("its last %d queries have failed%s", failures.count,
                         loops ? ", because its servers forward them back to this agent" : "");
}

std::vector<ZoneStatus> ZoneFailures::Describe(std::span<const ForwardZone> zones,
                                               const UpstreamList& upstreams,
                                               MonotonicTime now) const {
  std::vector<ZoneStatus> all;
  for (const ForwardZone& zone : zones) {
    ZoneStatus& status = all.emplace_back();
    status.domain = zone.domain.ToText();
    if (!zone.domain.is_root()) status.domain.pop_back();
    for (const Upstream& server : zone.upstreams) status.servers.push_back(server.ToString());
    status.problem = ProblemOf(zone, upstreams, now);
  }
  return all;
}

}  // namespace pharos::dns
