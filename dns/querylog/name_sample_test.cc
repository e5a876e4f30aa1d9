#include "dns/querylog/name_sample.h"

#include <gtest/gtest.h>

#include <map>
#include <string>

namespace pharos::dns {
namespace {

void Respond(NameSample& sample, const char* name, int times, Rcode rcode = Rcode::kNoError) {
  const Name qname = *Name::FromText(name);
  const auto index = static_cast<size_t>(rcode);
  for (int i = 0; i < times; ++i) {
    if (sample.Wants(index)) sample.Add(index, &qname, RrType::kA);
  }
}

std::map<std::string, double> TakeCounts(NameSample& sample) {
  std::map<std::string, double> counts;
  for (const SampledName& name : sample.Take()) counts[name.qname.ToText()] += name.weight;
  return counts;
}

TEST(NameSample, WeighsEarlyAndLateResponsesAlike) {
  NameSample sample(1);
  sample.SetEnabled(true);
  Respond(sample, "early.", 250'000);
  Respond(sample, "rare.", 3, Rcode::kNxDomain);
  Respond(sample, "late.", 750'000);
  auto counts = TakeCounts(sample);
  EXPECT_NEAR(counts["early."], 250'000, 40'000);
  EXPECT_NEAR(counts["early."] + counts["late."], 1'000'000, 1);
  EXPECT_EQ(counts["rare."], 3);

  Respond(sample, "quiet.", 7);
  EXPECT_EQ(TakeCounts(sample), (std::map<std::string, double>{{"quiet.", 7}}));
}

TEST(NameSample, SkipsMessagesWithoutAQuestion) {
  NameSample sample(1);
  sample.SetEnabled(true);
  ASSERT_TRUE(sample.Wants(0));
  sample.Add(0, nullptr, RrType::kA);
  Respond(sample, "web.", 2);
  EXPECT_EQ(TakeCounts(sample), (std::map<std::string, double>{{"web.", 2}}));
}

TEST(NameSample, HasNoNamesWhileDisabled) {
  NameSample sample(1);
  Respond(sample, "web.", 10);
  EXPECT_TRUE(sample.Take().empty());
}

}  // namespace
}  // namespace pharos::dns
