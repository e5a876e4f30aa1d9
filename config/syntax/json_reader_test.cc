#include "config/syntax/json_reader.h"

#include <gtest/gtest.h>

#include <string>

namespace pharos::agent {
namespace {

TEST(ReadJson, TakesAnEmptyFileAsAnEmptyConfiguration) {
  for (const std::string_view text : {"", " \n\t", "{}"}) {
    const auto got = ReadJson(text, "f.json", 0);
    ASSERT_TRUE(got.ok()) << got.status();
    EXPECT_TRUE(got->is(Value::Kind::kMap) && got->map.empty());
  }
}

TEST(ReadJson, RemembersWhereKeysAndValuesStand) {
  const auto got =
      ReadJson("{\"a\" : [1, -2.5e3,\"x\\\"]\",\n true, null],\n  \"b\": {\"c\":{} , \"d\":  7}}",
               "f.json", 0);
  ASSERT_TRUE(got.ok()) << got.status();
  const struct {
    const Value* value;
    std::string_view want;
  } kRows[] = {
      {&*got, "f:1:1: "},
      {got->Find("a"), "f:1:8: "},
      {&got->Find("a")->list[0], "f:1:9: "},
      {&got->Find("a")->list[1], "f:1:12: "},
      {&got->Find("a")->list[2], "f:1:19: "},
      {&got->Find("a")->list[3], "f:2:2: "},
      {&got->Find("a")->list[4], "f:2:8: "},
      {got->FindPath("b"), "f:3:8: "},
      {got->FindPath("b.c"), "f:3:13: "},
      {got->FindPath("b.d"), "f:3:24: "},
  };
  for (const auto& row : kRows) EXPECT_EQ(AtPosition("f", row.value->at, ""), row.want);
  EXPECT_EQ(AtPosition("f", got->Find("b")->map[1].at, ""), "f:3:18: ");
}

TEST(ReadJson, KeepsEachOfTwoEqualKeys) {
  const auto got = ReadJson(R"({"a":1,"b":2,"a":3})", "f.json", 0);
  ASSERT_TRUE(got.ok()) << got.status();
  ASSERT_EQ(got->map.size(), 3U);
  EXPECT_EQ(got->map[0].value.integer, 1);
  EXPECT_EQ(got->map[2].value.integer, 3);
}

TEST(ReadJson, PassesOverCommentsAndLastCommas) {
  const auto got = ReadJson(
      "// servers\n{\n \"a\": [\"http://x/#y\", 2, ], # two\n"
      " /* not \"b\": 1,\n */ \"c\": {\"d\": 3,},\n}\n# end",
      "f.json", 0);
  ASSERT_TRUE(got.ok()) << got.status();
  EXPECT_EQ(got->map.size(), 2U);
  EXPECT_EQ(got->Find("a")->list.at(0).text, "http://x/#y");
  EXPECT_EQ(got->Find("a")->list.size(), 2U);
  EXPECT_EQ(AtPosition("f", got->FindPath("c.d")->at, ""), "f:5:16: ");
}

TEST(ReadJson, SaysWhereAndWhatIsWrong) {
  std::string deep;
  for (int i = 0; i < 33; ++i) deep += "{\"a\":";
  const struct {
    std::string_view shows, json, want;  // want: how the message begins
  } kRows[] = {
      {"a bare word", "{\n  \"server\": yes}",
       "f.json:2:13: yes is not a value; expected true, false, null, a number,"},
      {"the end is missing", "\n{\"a\":1",
       "f.json:2:7: end of file; expected } for the object that starts on line 2"},
      {"text after the end", "{}\n{}", "f.json:2:1: { found after the end of the object"},
      {"not an object", "[1]", "f.json:1:1: the file contains a slice; expected an object"},
      {"HCL in a file for JSON", "server = true",
       "f.json:1:1: server found; expected { (HCL files must have the .hcl extension)"},
      {"a comma too few", "{\"a\": 1\n \"b\": 2}",
       "f.json:2:2: \"b\" found; expected a comma before it, or }"},
      {"the same in a list", "{\"a\": [1 2]}",
       "f.json:1:10: 2 found; expected a comma before it, or ]"},
      {"a comma too many", "{\"a\": 1,, \"b\": 2}", "f.json:1:9: , found; expected a key"},
      {"a key without quotes", "{server: true}",
       "f.json:1:2: the key server is not quoted; expected double quotes"},
      {"single quotes", "{'server': true}", "f.json:1:2: ' is not a valid JSON quote; expected \""},
      {"quotes of a word processor", "{\u201cserver\u201d: true}",
       "f.json:1:2: \u201c is not a valid JSON quote; expected \""},
      {"an equals sign", "{\"server\" = true}", "f.json:1:11: = found; expected : after the key"},
      {"a path of Windows", "{\"data_dir\": \"C:\\consul\"}",
       "f.json:1:18: unknown escape sequence"},
      {"a text that does not end", "{\"a\": \"b\n}", "f.json:1:9: unterminated string"},
      {"a comment that does not end", "{ /* \"a\": 1 }", "f.json:1:3: unterminated comment"},
      {"a quote in a template", "{\"bind_addr\": \"{{ GetInterfaceIP \"eth0\" }}\"}",
       "f.json:1:35: a quote inside {{ }} ends the string; escape it as \\\""},
      {"a number beyond any float", "{\"a\":1e999}", "f.json:1:"},
      {"too deep", deep, "f.json:1:161: objects and lists are nested more than 32 levels deep"},
      {"an unexpanded template", "{\"ports\": {\"https\": ${HTTPS_PORT}}}",
       "f.json:1:21: ${HTTPS_PORT} looks like a template placeholder that was not filled in"},
      {"one in braces", "{\"ports\": {\"dns\": {{ dns_port }}}}",
       "f.json:1:20: {{ dns_port }} looks like a template placeholder"},
      {"a directive", "{\n{% if tls %}\n\"a\": 1\n{% endif %}\n}",
       "f.json:2:1: {% if tls %} looks like a template placeholder"},
  };
  for (const auto& row : kRows) {
    const auto got = ReadJson(row.json, "f.json", 0);
    ASSERT_FALSE(got.ok()) << row.shows;
    EXPECT_TRUE(std::string(got.status().message()).starts_with(row.want))
        << row.shows << ": " << got.status();
  }
}

}  // namespace
}  // namespace pharos::agent
