#include "agent/metrics/statsd.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <sys/un.h>
#include <unistd.h>

#include <array>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"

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
                                   "time.events:4|c\ntime:1.500000|ms|@0.25\n"));
  EXPECT_THAT(StatsdDatagrams(before, now, {.has_tags = true, .tags = {"env:test"}}),
              testing::ElementsAre(testing::StartsWith("reads:3|c|#env:test,service:a_b_c:d\n")));
}

TEST(Statsd, AddsUpLabelsThatItCannotTellApart) {
  Families now;
  now.Gauge("keys", "", 1, {{"prefix", "a b"}});
  now.Gauge("keys", "", 2, {{"prefix", "a_b"}});
  now.Gauge("keys", "", 4, {{"prefix", "ü"}});
  EXPECT_THAT(StatsdDatagrams(Families(), now, {}),
              testing::ElementsAre("keys.a_b:3|g\nkeys.ü:4|g\n"));
  EXPECT_THAT(StatsdDatagrams(Families(), now, {.has_tags = true}),
              testing::ElementsAre("keys:3|g|#prefix:a_b\nkeys:4|g|#prefix:ü\n"));
}

TEST(Statsd, SendsTheIncreaseOfASeriesWhoseLabelIsEncoded) {
  Families before, now;
  const Labels labels = {{"service", std::string(100000, '\xe9')}};
  before.Counter("reads", "", 5, labels);
  now.Counter("reads", "", 8, labels);
  EXPECT_THAT(StatsdDatagrams(before, now, {}),
              testing::ElementsAre(testing::AllOf(testing::StartsWith("reads.\uFFFD"),
                                                  testing::EndsWith(":3|c\n"),
                                                  testing::SizeIs(testing::Le(1400)))));
}

// Counts as Telegraf and statsd_exporter do.
TEST(Statsd, TimersCountExactlyUpToALimitAndTheirCounterBeyondIt) {
  Durations one;
  one.buckets[0] = 1;
  for (const int events : {1, 3, 6, 49, 93, 513, 9999, 10000, 10001, 50000000}) {
    Families now;
    now.Summary("time", "", one, events);
    const std::string text = absl::StrJoin(StatsdDatagrams(Families(), now, {}), "");
    int counted = 0;
    for (const std::string& line : std::vector<std::string>(absl::StrSplit(text, '\n'))) {
      if (!line.starts_with("time:")) continue;
      const double weight = 1 / std::stod(line.substr(line.find('@') + 1));
      EXPECT_EQ(weight, static_cast<int>(weight)) << line;
      counted += static_cast<int>(weight);
    }
    EXPECT_EQ(counted, std::min(events, 10000));
    EXPECT_THAT(text, testing::HasSubstr(absl::StrCat("time.events:", events, "|c\n")));
  }
}

TEST(Statsd, AvoidsWhatCollectorsMisread) {
  Families before, now;
  now.Gauge("offset", "", -5);
  before.Counter("cpu", "", 1.9);
  now.Counter("cpu", "", 2.1);
  now.Gauge("peer", "", 1, {{"address", "[::1]#2"}, {"zone", ""}});
  EXPECT_THAT(StatsdDatagrams(before, now, {}),
              testing::ElementsAre("offset:0|g\noffset:-5|g\ncpu:1|c\npeer.___1__2.:1|g\n"));
  EXPECT_THAT(StatsdDatagrams(before, now, {.has_tags = true}),
              testing::ElementsAre(testing::EndsWith("peer:1|g|#address:[::1]#2\n")));
}

TEST(StatsdSender, WaitsForAFullUnixSocketUntilTheNextInterval) {
  const std::string path = absl::StrCat(testing::TempDir(), "statsd-", getpid());
  uv_loop_t loop{};
  ASSERT_EQ(uv_loop_init(&loop), 0);
  Families now;
  for (int i = 0; i < 20000; ++i) now.Gauge("gauge", "", i, {{"n", absl::StrCat(i)}});
  {
    const StatsdTarget target{.unix_socket = path};
    StatsdSender sender(&loop, target);
    sender.Push(Families(), now);
    EXPECT_EQ(sender.failures(), 1U) << "there is no socket yet";
    const Socket collector(socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0));
    sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
    path.copy(address.sun_path, sizeof address.sun_path - 1);
    ASSERT_EQ(bind(collector.fd(), reinterpret_cast<const sockaddr*>(&address), sizeof address), 0);
    sender.Push(Families(), now);
    std::vector<std::string> received;
    for (bool is_sending = true; is_sending;) {
      is_sending = uv_run(&loop, UV_RUN_NOWAIT) != 0;
      std::array<char, 8192> buffer{};
      for (ssize_t size = 0; (size = recv(collector.fd(), buffer.data(), buffer.size(), 0)) > 0;) {
        received.emplace_back(buffer.data(), static_cast<size_t>(size));
      }
    }
    EXPECT_TRUE(received == StatsdDatagrams(Families(), now, target));
    sender.Push(Families(), now);
    EXPECT_EQ(sender.failures(), 1U);
    sender.Push(Families(), now);
    EXPECT_EQ(sender.failures(), 2U) << "the interval before was not read";
  }
  unlink(path.c_str());
  uv_run(&loop, UV_RUN_DEFAULT);
  EXPECT_EQ(uv_loop_close(&loop), 0);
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
