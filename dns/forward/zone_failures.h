// Tells operators which forward zones fail. It has no effect on answers. One thread.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "dns/forward/upstreams/upstream_list.h"
#include "dns/forward/upstreams/zone_status.h"

namespace pharos::dns {

class ZoneFailures {
 public:
  // After its last failed query.
  static constexpr absl::Duration kReportFor = absl::Minutes(5);

  void NoteFailure(const UpstreamQuestion& question, const UpstreamList& upstreams,
                   MonotonicTime now);
  void NoteAnswer(const UpstreamQuestion& question, const UpstreamList& upstreams) {
    if (!by_zone_.empty()) by_zone_.erase(upstreams.ZoneOf(question.qname, question.qtype));
  }
  void NoteRecovery(const UpstreamHandle& upstream, const UpstreamList& upstreams);
  std::vector<ZoneStatus> Describe(std::span<const ForwardZone> zones,
                                   const UpstreamList& upstreams, MonotonicTime now) const;

 private:
  struct Failures {
    uint64_t count = 0;
    Name first;
    bool has_other_name = false;  // One name may fail in a working zone.
    MonotonicTime last;
  };

  std::string ProblemOf(const ForwardZone& zone, const UpstreamList& upstreams,
                        MonotonicTime now) const;

  absl::flat_hash_map<Name, Failures> by_zone_;
};

}  // namespace pharos::dns
