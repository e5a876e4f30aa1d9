#include "agent/metrics/statsd.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"

namespace pharos::agent {
namespace {

TEST(Statsd, SendsIncreasesAndKeepsLabelsWithinTheirField) {
  Families before, now;
  const Labels labels = {{"service", "a|b\nc:d"}};
  before.Counter("reads", "", 5, labels);
  before.Counter("idle", "", 1);
  now.Counter("reads", "", 8, labels);
  now.Counter("idle", "", 1);
  now.Gauge("bytes", "", 12345678901);
  Durations two;
  two.buckets[0] = 2;
  two.sum_s = 0.003;
  now.Summary("time", "", two, 4);
  EXPECT_THAT(StatsdDatagrams(before, now, {}),
              testing::ElementsAre("reads.a_b_c_d:3|c\nbytes:12345678901|g\n"
                                   "time:1.500000|ms|@0.2500000000\n"));
  EXPECT_THAT(StatsdDatagrams(before, now, {.has_tags = true, .tags = {"env:test"}}),
              testing::ElementsAre(testing::StartsWith("reads:3|c|#env:test,service:a_b_c:d\n")));
}

TEST(Statsd, SplitsBetweenLines) {
  Families now;
  for (int i = 0; i < 500; ++i) now.Gauge("gauge", "", i, {{"n", absl::StrCat(i)}});
  const std::vector<std::string> datagrams = StatsdDatagrams(Families(), now, {});
  EXPECT_GT(datagrams.size(), 1U);
  EXPECT_THAT(datagrams, testing::Each(testing::AllOf(testing::SizeIs(testing::Le(1400)),
                                                      testing::EndsWith("|g\n"))));
}

}  // namespace
}  // namespace pharos::agent
