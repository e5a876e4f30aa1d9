// The last hour of the few series that people look at first, so that a page has them when it opens.
#pragma once

#include <array>
#include <cstddef>
#include <deque>
#include <optional>

#include "agent/metrics/families.h"
#include "base/json/json_writer.h"

namespace pharos::agent {

class MetricsHistory {
 public:
  static constexpr size_t kIntervalsMax = 360;  // An hour of Metrics::kInterval.

  // What happened between two readings that are `seconds` apart.
  void Add(const Families& before, const Families& now, double seconds);
  // The member `Series`: each an array with the newest value last, null where nothing was measured.
  void Write(JsonWriter& json) const;

 private:
  static constexpr size_t kSeries = 14;
  using Point = std::array<std::optional<double>, kSeries>;

  std::deque<Point> points_;
};

}  // namespace pharos::agent
