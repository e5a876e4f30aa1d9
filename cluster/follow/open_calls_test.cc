#include "cluster/follow/open_calls.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace pharos::cluster {
namespace {

TEST(OpenCalls, RequestsAreServedUntilTheAgentsHaveBeenSentAway) {
  using Kind = OpenCalls::Kind;
  OpenCalls calls;
  std::vector<std::string> events;
  const auto note = [&](const std::string& name) {
    return [&, name] {
      events.push_back(name + (calls.Add(Kind::kRequest, nullptr) ? ", serving" : ", refusing"));
    };
  };
  const auto request = calls.Add(Kind::kRequest, note("request"));
  const auto watch = calls.Add(Kind::kWatch, note("watch"));
  const auto stream = calls.Add(Kind::kCatalogStream, note("stream"));
  calls.Add(Kind::kWatch, note("ended watch")).reset();
  calls.Drain(MonotonicTime::Now());
  EXPECT_EQ(events, (std::vector<std::string>{"stream, serving", "watch, refusing"}));
  EXPECT_FALSE(calls.Add(Kind::kCatalogStream, nullptr));
  EXPECT_FALSE(calls.Add(Kind::kWatch, nullptr));
}

TEST(OpenCalls, ARequestInFlightGetsAllTheTime) {
  OpenCalls calls;
  const auto request = calls.Add(OpenCalls::Kind::kRequest, nullptr);
  const MonotonicTime deadline = MonotonicTime::Now() + absl::Milliseconds(300);
  calls.Drain(deadline);
  EXPECT_TRUE(MonotonicTime::Now() >= deadline);
}

}  // namespace
}  // namespace pharos::cluster
