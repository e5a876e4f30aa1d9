#include "agent/metrics/asked_names.h"

#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"

namespace pharos::agent {
namespace {

void AddSamples(std::vector<dns::SampledName>& sample, const std::string& name, size_t count,
                double weight = 1, dns::Rcode rcode = dns::Rcode::kNoError) {
  sample.insert(sample.end(), count, {*dns::Name::FromText(name), dns::RrType::kA, rcode, weight});
}

TEST(AskedNames, ShowsTheMostAskedAndThoseThatFail) {
  std::vector<dns::SampledName> sample;
  AddSamples(sample, "web.service.consul", 5);
  AddSamples(sample, "WEB.service.consul", 2);
  AddSamples(sample, "web.service.consul", 1, 1, dns::Rcode::kServFail);
  AddSamples(sample, "wbe.service.consul", 2, 1, dns::Rcode::kNxDomain);
  const auto most = FindMostAsked(sample, false);
  ASSERT_EQ(most.size(), 2);
  EXPECT_EQ(most[0].name, *dns::Name::FromText("web.service.consul"));
  EXPECT_EQ(most[0].rcode, dns::Rcode::kNoError);
  EXPECT_DOUBLE_EQ(most[0].responses, 8);
  EXPECT_DOUBLE_EQ(most[0].share, 0.8);
  const auto failing = FindMostAsked(sample, true);
  ASSERT_EQ(failing.size(), 2);
  EXPECT_EQ(failing[0].rcode, dns::Rcode::kNxDomain);
  EXPECT_EQ(failing[1].rcode, dns::Rcode::kServFail);
  EXPECT_DOUBLE_EQ(failing[1].responses, 1) << "the name's good answers are not failures";
}

TEST(AskedNames, WeighsBusyAndQuietThreads) {
  std::vector<dns::SampledName> sample;
  AddSamples(sample, "quiet.example", 1000);
  AddSamples(sample, "busy.example", 1000, 100);
  const auto most = FindMostAsked(sample, false);
  ASSERT_EQ(most.size(), 2);
  EXPECT_NEAR(most[0].responses, 100'000, 100);
  EXPECT_DOUBLE_EQ(most[1].responses, 1000);
}

TEST(AskedNames, AFloodOfDifferentNamesMakesNoneFrequent) {
  std::vector<dns::SampledName> sample;
  for (int i = 0; i < 1000; ++i) AddSamples(sample, absl::StrCat("n", i, ".example"), 1, 100);
  AddSamples(sample, "web.service.consul", 50);
  const auto most = FindMostAsked(sample, false);
  ASSERT_EQ(most.size(), kAskedNamesMax);
  EXPECT_EQ(most[0].name, *dns::Name::FromText("web.service.consul"));
  EXPECT_DOUBLE_EQ(most[1].responses, 1);
}

}  // namespace
}  // namespace pharos::agent
