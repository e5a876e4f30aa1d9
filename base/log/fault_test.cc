#include "base/log/fault.h"

#include <gtest/gtest.h>

#include "base/log/cause_code.h"

namespace pharos {
namespace {

TEST(Fault, EveryKindHasItsOwnRowAndCode) {
  ASSERT_EQ(FaultTypes().size(), static_cast<size_t>(FaultKind::kUnknown) + 1);
  std::set<std::string_view> codes;
  for (const FaultType& type : FaultTypes()) {
    EXPECT_EQ(&Fault(type.kind).type(), &type) << type.title;
    EXPECT_TRUE(codes.insert(type.code).second) << type.code;
  }
}

TEST(Fault, ListsTheCodeOfItsLatestCause) {
  const Fault fault(FaultKind::kStateNearlyFull);
  ReportFault(fault, WithCauseCode(absl::UnavailableError("full"), cause_code::kStateFull));
  EXPECT_TRUE(CurrentCauseCodes().contains("state-full"));
  ReportFault(fault, absl::UnavailableError("nearly full"));
  EXPECT_FALSE(CurrentCauseCodes().contains("state-full"));
  ForgetFault(fault);
}

TEST(Fault, EndsWithItsCauseOrItsTime) {
  const Fault fault(FaultKind::kNotSaved, "this test");
  ReportFault(fault, absl::UnavailableError("first"));
  ReportFault(fault, absl::UnavailableError("second"));
  EXPECT_EQ(CurrentFaults()[fault], "second");
  ReportFault(fault, absl::OkStatus());
  EXPECT_FALSE(CurrentFaults().contains(fault));
  ReportFault(fault, absl::UnavailableError("an event"), absl::ZeroDuration());
  EXPECT_FALSE(CurrentFaults().contains(fault));
}

}  // namespace
}  // namespace pharos
