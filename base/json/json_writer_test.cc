#include "base/json/json_writer.h"

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"

namespace pharos {
namespace {

std::string Quoted(std::string_view text) {
  JsonWriter writer;
  writer.String(text);
  return writer.Take();
}

TEST(JsonWriter, EscapesStringsAsGoDoes) {
  const struct {
    std::string_view shows, text, want;
  } kRows[] = {
      {"plain", "redis", R"("redis")"},
      {"quotes and backslashes", R"(a"b\c)", R"("a\"b\\c")"},
      {"short escapes", "\n\r\t", R"("\n\r\t")"},
      {"other control characters", std::string_view("\x01\0", 2), R"("\u0001\u0000")"},
      {"what HTML would take for markup", "<a&b>", R"("\u003ca\u0026b\u003e")"},
      {"UTF-8 stays", "h\xC3\xA9", "\"h\xC3\xA9\""},
      {"a separator and an invalid byte among other characters",
       "\u00e9\u2029\u20ac\xE2\x80\u00e9\x7F", "\"\u00e9\\u2029\u20ac\\ufffd\\ufffd\u00e9\x7F\""},
      {"what is no UTF-8, an octet at a time", "\xFF\xC3", R"("\ufffd\ufffd")"},
      {"an overlong form", "\xC0\xAF", R"("\ufffd\ufffd")"},
      {"line separators", "\xE2\x80\xA8\xE2\x80\xA9", R"("\u2028\u2029")"},
      {"DEL stays", "\x7F", "\"\x7F\""},
  };
  for (const auto& row : kRows) EXPECT_EQ(Quoted(row.text), row.want) << row.shows;
}

TEST(JsonWriter, EscapesEachByteAtEachPositionOfALongString) {
  for (int byte = 0; byte < 256; ++byte) {
    const std::string alone(1, static_cast<char>(byte));
    const std::string quoted = Quoted(alone), escaped = quoted.substr(1, quoted.size() - 2);
    for (size_t before = 0; before < 40; ++before) {
      const std::string head(before, 'a'), tail(40 - before, 'z');
      ASSERT_EQ(Quoted(absl::StrCat(head, alone, tail)),
                absl::StrCat("\"", head, escaped, tail, "\""))
          << byte << " at " << before;
    }
  }
}

void WriteSample(JsonWriter& writer) {
  writer.BeginObject();
  writer.Field("Name", "a");
  writer.Key("Empty");
  writer.BeginArray();
  writer.EndArray();
  writer.Key("None");
  writer.BeginObject();
  writer.EndObject();
  writer.Key("List");
  writer.BeginArray();
  writer.Int(-1);
  writer.Bool(true);
  writer.Null();
  writer.EndArray();
  writer.EndObject();
}

TEST(JsonWriter, WritesBytesOfAnyLengthInBase64) {
  for (const size_t size : {0U, 1U, 2U, 3U, 48U, 49U, 200'000U}) {
    std::string bytes;
    for (size_t i = 0; i < size; ++i) bytes += static_cast<char>(i * 251);
    JsonWriter writer;
    writer.BeginArray();
    writer.Base64(bytes);
    writer.Base64("a");
    writer.EndArray();
    EXPECT_EQ(writer.Take(), absl::StrCat("[\"", absl::Base64Escape(bytes), "\",\"YQ==\"]"));
  }
}

TEST(JsonWriter, WritesCompactText) {
  JsonWriter writer;
  WriteSample(writer);
  EXPECT_EQ(writer.Take(), R"({"Name":"a","Empty":[],"None":{},"List":[-1,true,null]})");
}

TEST(JsonWriter, WritesIndentedTextWithEmptyContainersOnOneLine) {
  JsonWriter writer(JsonWriter::Style::kIndented);
  WriteSample(writer);
  EXPECT_EQ(writer.Take(), R"({
    "Name": "a",
    "Empty": [],
    "None": {},
    "List": [
        -1,
        true,
        null
    ]
}
)");
}

TEST(JsonWriter, WritesNumbersInFull) {
  JsonWriter writer;
  writer.BeginArray();
  writer.Uint(18446744073709551615ULL);
  writer.Double(0.5);
  writer.Double(1e-05);
  writer.Double(0.0 / 0.0);
  writer.EndArray();
  EXPECT_EQ(writer.Take(), "[18446744073709551615,0.5,1e-05,null]");
}

}  // namespace
}  // namespace pharos
