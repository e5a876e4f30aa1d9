#include "base/text/text.h"

#include <gtest/gtest.h>

namespace pharos {
namespace {

TEST(Text, AllowsOnlyTheNamedPunctuation) {
  EXPECT_TRUE(IsAlphanumericOr("-_", "Web-1_a"));
  EXPECT_TRUE(IsAlphanumericOr("-_", ""));
  EXPECT_FALSE(IsAlphanumericOr("-_", "web.a"));
  EXPECT_FALSE(IsAlphanumericOr("-_", "w\xc3\xa9"));
  EXPECT_FALSE(IsAlphanumericOr("-_", std::string_view("a\0", 2)));
}

TEST(Text, FindsControlCharacters) {
  EXPECT_TRUE(HasControls("a\n"));
  EXPECT_TRUE(HasControls("\x7f"));
  EXPECT_FALSE(HasControls("a \xc3\xa9"));
}

TEST(Text, RecognizesUuids) {
  EXPECT_TRUE(IsUuid("0123abcd-ABCD-0000-ffff-0123456789ab"));
  EXPECT_FALSE(IsUuid("0123abcd-ABCD-0000-ffff-0123456789a"));
  EXPECT_FALSE(IsUuid("0123abcd-ABCD-0000-ffff-0123456789abc"));
  EXPECT_FALSE(IsUuid("0123abcd0ABCD-0000-ffff-0123456789ab"));
  EXPECT_FALSE(IsUuid("xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"));
}

TEST(Text, ReadsDigitsAndBooleans) {
  EXPECT_EQ(HexDigit('7'), 7);
  EXPECT_EQ(HexDigit('F'), 15);
  EXPECT_EQ(HexDigit('g'), std::nullopt);
  EXPECT_EQ(ParseBool("T"), true);
  EXPECT_EQ(ParseBool("False"), false);
  EXPECT_EQ(ParseBool("yes"), std::nullopt);
  EXPECT_EQ(TrimSpace(" \ta b\n"), "a b");
}

TEST(Text, ReadsOnlyWholeIntegersThatFit) {
  uint8_t value = 0;
  EXPECT_TRUE(ParseInteger("fF", value, 16));
  EXPECT_EQ(value, 255);
  for (const char* text : {"", "256", "-1", "+1", " 1", "1x"}) {
    EXPECT_FALSE(ParseInteger(text, value)) << text;
  }
}

TEST(Text, HashMatchesThePublishedVectors) {
  EXPECT_EQ(StableHash(""), 0xcbf29ce484222325);
  EXPECT_EQ(StableHash("foobar"), 0x85944171f73967e8);
}

}  // namespace
}  // namespace pharos
