// Tells operators which forward zones fail. It has no effect on answers. One thread.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "dns/forward/upstream_list.h"
#include "dns/forward/zone_status.h"

namespace pharos::dns {

class ZoneFailures {
 public:
  // Failed queries in a row before a zone is reported, and for how long after the last one.
  static constexpr uint64_t kFailuresToReport = 2;
  static constexpr absl::Duration kReportFor = absl::Minutes(5);

  void NoteFailure(const UpstreamQuestion& question, const UpstreamList& upstreams,
                   MonotonicTime now);
  void NoteAnswer(const UpstreamQuestion& question, const UpstreamList& upstreams) {
    if (!by_zone_.empty()) by_zone_.erase(upstreams.ZoneOf(question.qname, question.qtype));
  }
  std::vector<ZoneStatus> Describe(std::span<const ForwardZone> zones,
                                   const UpstreamList& upstreams, MonotonicTime now) const;

 private:
  struct Failures {
    uint64_t count = 0;
    MonotonicTime last;
  };

  std::string ProblemOf(const ForwardZone& zone, const UpstreamList& upstreams,
                        MonotonicTime now) const;

  absl::flat_hash_map<Name, Failures> by_zone_;
};

}  // namespace pharos::dns
