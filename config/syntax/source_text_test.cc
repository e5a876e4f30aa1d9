#include "config/syntax/source_text.h"

#include <gtest/gtest.h>

namespace pharos::agent {
namespace {

TEST(EndLinesInLf, ReplacesOnlyALoneCr) {
  std::string text = "a\r\nb\rc\n\r\n\r";
  EndLinesInLf(text);
  EXPECT_EQ(text, "a\r\nb\nc\n\r\n\n");
}

}  // namespace
}  // namespace pharos::agent
