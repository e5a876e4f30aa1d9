#include "base/fault.h"

#include <gtest/gtest.h>

namespace pharos {
namespace {

TEST(Fault, EveryKindIsRecognizedByItsTitle) {
  ASSERT_EQ(FaultTypes().size(), static_cast<size_t>(FaultKind::kUnknown) + 1);
  for (const FaultType& type : FaultTypes()) {
    const bool has_subject = type.title.find("%s") != std::string_view::npos;
    const Fault fault(type.kind, has_subject ? "100%s" : "");
    EXPECT_EQ(&fault.type(), &type) << type.title;
    EXPECT_TRUE(Fault::FromTitle(fault.title()) == fault) << type.title;
  }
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
