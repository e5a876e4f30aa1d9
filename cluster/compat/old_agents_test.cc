#include "cluster/compat/old_agents.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "base/log/fault.h"
#include "base/version.h"

namespace pharos::cluster {
namespace {

// Also ends those faults.
std::vector<std::string> TakeOldAgents() {
  std::vector<std::string> names;
  for (const auto& [fault, cause] : CurrentFaults()) {
    if (fault.kind != FaultKind::kAgentTooOld) continue;
    names.push_back(fault.subject);
    ForgetFault(fault);
  }
  return names;
}

TEST(OldAgents, ReleasesAreComparedByNumber) {
  for (const char* old : {"0.1.0", "0.6.0", "0.6.12", "1.8.7+pharos.0.6.0"})
    EXPECT_TRUE(IsBeforeOldestRelease(old)) << old;
  for (const char* served : {"", "0.7.0", "0.7.1", "0.10.0", "1.0.0", "1.8.7+pharos.0.7.0"})
    EXPECT_FALSE(IsBeforeOldestRelease(served)) << served;
  EXPECT_FALSE(IsBeforeOldestRelease(kApiVersion));
}

TEST(OldAgents, ARefusalNamesBothVersionsAndTheFaultNamesTheAgent) {
  EXPECT_TRUE(AdmitReader("current", kOldestReaderLogVersion).ok());
  const absl::Status refusal = AdmitReader("old\x1b[2J", kOldestReaderLogVersion - 1);
  EXPECT_TRUE(absl::IsFailedPrecondition(refusal));
  EXPECT_THAT(std::string(refusal.message()),
              testing::AllOf(testing::HasSubstr("0.6.0 or earlier"),
                             testing::HasSubstr(std::string(kVersion))));
  EXPECT_THAT(std::string(AdmitReader("other", 1, "0.0.9").message()), testing::HasSubstr("0.0.9"));
  EXPECT_THAT(TakeOldAgents(), testing::ElementsAre("old\\x1b[2J", "other"));
}

TEST(OldAgents, AllAreRefusedButOnlySomeAreNamed) {
  for (int i = 0; i < 100; ++i) EXPECT_FALSE(AdmitReader(absl::StrCat("node-", i), 1).ok());
  EXPECT_THAT(TakeOldAgents(), testing::SizeIs(16));
}

}  // namespace
}  // namespace pharos::cluster
