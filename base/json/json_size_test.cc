#include "base/json/json_size.h"

#include <gtest/gtest.h>

namespace pharos {
namespace {

TEST(MeasureJson, FindsTheDepthOutsideOfStrings) {
  EXPECT_EQ(MeasureJson("1").depth, 0);
  EXPECT_EQ(MeasureJson(R"({"a":[[]],"b":[]})").depth, 3);
  EXPECT_EQ(MeasureJson(R"(["[[\"[["])").depth, 1);
  EXPECT_EQ(MeasureJson(R"(["\\",[]])").depth, 2);
}

TEST(MeasureJson, ChargesForEachValue) {
  EXPECT_EQ(MeasureJson(R"("a,b:c")").parsed_bytes, 7);
  EXPECT_EQ(MeasureJson("[1,2,3]").parsed_bytes, 7 + 3 * 64);
}

}  // namespace
}  // namespace pharos
