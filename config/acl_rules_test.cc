#include "config/acl_rules.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"

namespace pharos::agent {
namespace {

// `service web read, key_prefix app/ write`, or the error.
std::string ReadRules(std::string_view text) {
  const auto rules = ParseAclRules(text);
  if (!rules.ok()) return std::string(rules.status().message());
  std::string read;
  for (const acl::v1::Rule& rule : *rules) {
    absl::StrAppend(&read, read.empty() ? "" : ", ", rule.resource(),
                    rule.prefix() ? "_prefix" : "", " ", rule.name(),
                    rule.name().empty() ? "" : " ", rule.level());
  }
  return read;
}

TEST(AclRules, AreReadInEveryFormThatPeopleWrite) {
  const struct {
    std::string_view text, want;
  } kRows[] = {
      {"", ""},
      {R"(service "web" { policy = "read" })", "service web read"},
      {R"(service "web" { policy = "read" } service "db" { policy = "deny" })",
       "service web read, service db deny"},
      {"# a\n// b\n/* c */ operator = \"read\"", "operator read"},
      {R"(Service "Web" { Policy = "READ" })", "service Web read"},
      {R"(service = { "web" = { policy = "read" } })", "service web read"},
      {R"(key_prefix "app/" { policy = "list" })", "key_prefix app/ list"},
      {R"(key "a" { policy = "read" } key "a" { policy = "write" })", "key a read, key a write"},
      {R"(bogus "x" { policy = "read" } mesh = "read" acl = "write")", "acl write"},
      {R"(service_prefix "" { policy = "read" intentions = "write" })", "service_prefix read"},
      {R"({"service": {"web": {"policy": "read"}}})", "service web read"},
      {R"({"key": {"a": {"policy": "deny"}}, "key": {"b": {"policy": "read"}}})",
       "key a deny, key b read"},
      {R"(key "a" { policy = "deny" } key = [{ b = { policy = "read" } }])",
       "key a deny, key b read"},
      {R"(key { a { policy = "deny" } a = [{ policy = "read" }] })", "key a deny, key a read"},
      {R"(acl = "read" ACL = "read")", "acl read, acl read"},
      {"key \"a\"\n{\npolicy =\n\"read\"\n}", "key a read"},
      {R"({"service": [{"web": {"policy": "read"}}, {"db": {"policy": "write"}}]})",
       "service web read, service db write"},
      {R"({"node_prefix": {"": [{"policy": "read"}]}, "operator": "read"})",
       "node_prefix read, operator read"},
  };
  for (const auto& row : kRows) EXPECT_EQ(ReadRules(row.text), row.want) << row.text;
}

// `'` stands for a double quote, and `~` for `character`.
std::string ReadWith(const char* text, const char* character = "") {
  return ReadRules(absl::StrReplaceAll(text, {{"~", character}, {"'", "\""}}));
}

testing::Matcher<std::string> IsRefusedAt(const std::string& position_and_cause) {
  return testing::StartsWith("Failed to parse ACL rules: rules:" + position_and_cause);
}

TEST(AclRules, AreReadHoweverAnEditorSavesThem) {
  const struct {
    const char *shows, *text, *want;
  } kRows[] = {
      {"CRLF and tabs", "# a\r\nkey\t'a' {\r\n\tpolicy = 'deny' // b\r\n}\r\n", "key a deny"},
      {"CRLF through $(cat FILE)", "key 'a' {\r\n  policy = 'write'\r\n}\r", "key a write"},
      {"the same with a comment", "acl = 'read'\r\n# a\r", "acl read"},
      {"the same in JSON", "{\r\n'acl': 'read'\r\n}\r", "acl read"},
      {"converted to CRLF twice", "# a\r\r\nacl = 'deny'\r\r\n", "acl deny"},
      {"keys as comments", "{'//': 'a', 'acl': 'read', '//': 'b'}", "acl read"},
      {"a byte order mark", "\ufeffacl = 'read'", "acl read"},
      {"JSON with a mark and a comment", "\ufeff{ // a\r\n'acl': 'read'}", "acl read"},
      {"concatenated files",
       "\ufeffacl = 'read'\n\ufeffkey 'a' {policy = 'deny'}\ufeffoperator = 'deny'",
       "acl read, key a deny, operator deny"},
      {"spaces of a web page", "\u00a0key\u2003'a'\u3000{\u202fpolicy = 'deny' }", "key a deny"},
      {"the same in JSON", "{\u00a0'acl':\u00a0'deny'}", "acl deny"},
      {"comments in any language",
       "# Acc\u00e8s\u00a0: \u26a0\ufe0f\n/* \u0645\u06cc\u200c\u0634\u0648\u062f\u200f */ acl = "
       "'read'",
       "acl read"},
      {"syntax in a comment", "# <<E '${\n// it's\n/* <<E\n' */ acl = 'read'", "acl read"},
      {"names in any language",
       "key '\u65e5\u672c/\u00fc b' {policy = 'read'} key caf\u00e9 {policy = 'deny'}",
       "key \u65e5\u672c/\u00fc b read, key caf\u00e9 deny"},
      {"syntax in a name", "key '#/*<<E\\'${a}' {policy = 'read'}", "key #/*<<E\"${a} read"},
      {"an escaped invisible character", "key 'a\\u200b\\r' {policy = 'read'}",
       "key a\u200b\r read"},
      {"an escaped dollar sign", "x = '\\x24{' acl = 'deny' y = '}'", "acl deny"},
  };
  for (const auto& row : kRows) EXPECT_EQ(ReadWith(row.text), row.want) << row.shows;
}

TEST(AclRules, AreRefusedWithACharacterThatChangesHowLinesAreShown) {
  // NOLINTBEGIN(misc-misleading-bidirectional): these characters are the subject.
  const std::pair<const char*, std::string> kCharacters[] = {
      {"\r", "U+000D"},     {"\v", "U+000B"},     {"\f", "U+000C"},     {"\b", "U+0008"},
      {"\x1b", "U+001B"},   {"\u0085", "U+0085"}, {"\u2028", "U+2028"}, {"\u2029", "U+2029"},
      {"\u202e", "U+202E"}, {"\u2067", "U+2067"}};
  // NOLINTEND(misc-misleading-bidirectional)
  for (const auto& [character, code] : kCharacters) {
    for (const char* text :
         {"\r\n# ab~acl = 'deny'", "\n/* a~ */", "\nkey ~'a' {policy = 'read'}", "\nx = ~1",
          "{\n// a~'acl': 'deny'\n}", "\n'key~' 'a' {policy = 'deny'}"}) {
      EXPECT_THAT(ReadWith(text, character), IsRefusedAt("2:5: " + code)) << text;
    }
  }
}

TEST(AclRules, AreRefusedWithAnInvisibleCharacterInAWordOrName) {
  const std::pair<const char*, std::string> kCharacters[] = {
      {"\u00ad", "U+00AD"}, {"\u200b", "U+200B"}, {"\u200e", "U+200E"},     {"\u3164", "U+3164"},
      {"\ufe0f", "U+FE0F"}, {"\ufeff", "U+FEFF"}, {"\U000e0041", "U+E0041"}};
  for (const auto& [character, code] : kCharacters) {
    for (const char* text :
         {"# a\n    ke~y 'a' {policy = 'deny'}", "\nkey '#~' {policy = 'deny'}",
          "/*\n*/  ke~y 'a' {policy = 'deny'} /**/", "{'key':\n{   'a~': {'policy': 'deny'}}}"}) {
      EXPECT_THAT(ReadWith(text, character), IsRefusedAt("2:7: " + code)) << text;
    }
  }
  EXPECT_THAT(ReadWith("key 'a\u00a0b' {policy = 'deny'}"), IsRefusedAt("1:7: U+00A0"));
}

TEST(AclRules, AreRefusedWhereSyntaxCouldHideADenial) {
  const std::pair<const char*, const char*> kRows[] = {
      {"x = <<-E\nE\nacl = 'read'\ny = <<-E\n E\n", "1:5: heredoc"},
      {"x=[<<E\nE\n]", "1:4: heredoc"},
      {"x = '${' acl = 'deny' y = '}'", "1:6: ${ is not closed"},
      {"x = '${a}${{}\nacl = 'deny' # }'", "1:10: ${ is not closed"},
      {"{'x': '${', 'acl': 'write', 'y': '}'}", "1:8: ${ is not closed"},
      {"# All keys\nexcept one\nkey 'a' {policy = 'deny'}", "2:1: unfinished rule"},
      {"1. key 'a' {policy = 'deny'}", "1:1: unfinished rule"},
      {"mesh\nkey { a {policy = 'deny'} }", "1:1: unfinished rule"},
      {"acl = 'WRITE'", "1:1: \"acl\" has a level with capitals"},
      {"key a {policy = 'WRITE'}\nkey a {policy = 'read'}", "2:17: this name has several levels"},
      {"key a {policy = 'read'}\nkey a {policy = 'WRITE'}", "2:17: this name has several levels"},
      {"# Keys\rkey 'a' {policy = 'read'}\r", "1:7: U+000D"},
      {"acl = # 'write'", "1:16: end of file"},
      {"key_prefix = 'deny'", "1:1: \"key_prefix\" has no name"},
      {"k\u0435y 'a' {policy = 'deny'}", R"(1:1: "k\xd0\xb5y" is not ASCII)"},
      {"{'\u212aey': {'a': {'policy': 'deny'}}}", R"(1:2: "\xe2\x84\xaa)"},
      {"key 'a' {policy = 'read' p\u043elicy = 'deny'}", R"(1:26: "p\xd0\xbelicy" is not ASCII)"},
      {"acl = 'deny'\nacl = 'write'", "2:1: \"acl\" already has another value"},
      {"acl = 'write'\nACL = ''", "2:1: \"ACL\" already has another value"},
      {"{'key': {'a': {'policy': 'deny',\n'policy': 'read'}}}", "2:1: \"policy\" already has"},
  };
  for (const auto& [text, error] : kRows) EXPECT_THAT(ReadWith(text), IsRefusedAt(error)) << text;
}

TEST(AclRules, AreRefusedWithADenialThatWouldBeIgnored) {
  const std::pair<const char*, const char*> kRows[] = {
      {"acl = 'read'\nkey_prefx 'a' {policy = 'deny'}",
       R"(2:25: the denial under "key_prefx" "a")"},
      {"operater = 'DENY'", R"(1:12: the denial under "operater")"},
      {"acl_prefix '' {policy = 'deny'}", R"(1:25: the denial under "acl_prefix")"},
      {"namespace 'a' {\nkey 'b' {policy = 'deny'} }", R"(2:19: the denial under "namespace")"},
      {"partition 'a' { namespace 'b' {\nacl = 'deny' } }", R"(2:7: the denial under "partition")"},
      {"key 'a' {policy = 'read'\nkey 'b' {policy = 'deny'} }", R"(2:19: the denial under "key")"},
      {"key 'a' {policy = 'read'\npolcy = 'deny'}", "2:9: the denial"},
      {"key 'a' {policy = ['deny'] policy = 'read'}", "1:20: the denial"},
      {"key 'a' {policy = 'read'\nintentions = 'deny'}", "2:14: the denial"},
      {"mesh { key 'a' {policy = 'deny'} }", "1:26: the denial"},
      {"{'keys': [{'a':\n[{'policy': 'deny'}]}]}", R"(2:13: the denial under "keys")"},
      {"key 'a' {policy = 'deny'}\nkey = []", R"(2:1: "key" is set to an empty list)"},
      {"{'key': {'a': {'policy': 'deny'}},\n'key': []}", R"(2:1: "key" is set to an empty list)"},
  };
  for (const auto& [text, error] : kRows) EXPECT_THAT(ReadWith(text), IsRefusedAt(error)) << text;
}

TEST(AclRules, MayHaveWhatProtectsNothingHere) {
  const std::pair<const char*, const char*> kRows[] = {
      {"mesh = 'deny' peering = 'deny' acl = 'read'", "acl read"},
      {"service 'a' {policy = 'write' intentions = 'deny'}", "service a write"},
      {"namespace 'a' { key 'b' {policy = 'write'} }", ""},
      {"key 'deny' {policy = 'read'} # policy = 'deny'", "key deny read"},
      {"key 'a' {policy = 'deny' policy = 'deny'}", "key a deny"},
      {"{'key_prefix': {'a': {'policy': 'deny'}}, 'key': []}", "key_prefix a deny"},
  };
  for (const auto& [text, want] : kRows) EXPECT_EQ(ReadWith(text), want) << text;
}

TEST(AclRules, AreRefusedWithTheRuleThatIsWrong) {
  EXPECT_EQ(
      ReadRules("service \"web\" {\n policy = \"rw\" }"),
      R"(Invalid service policy: "rw" for "web" on line 2; expected policy = "read", "write" or "deny")");
  EXPECT_TRUE(ReadRules(R"(service "web" { policy = "list" })")
                  .starts_with(R"(Invalid service policy: "list")"));
  EXPECT_EQ(
      ReadRules(R"(key_prefix "a" { })"),
      R"(Invalid key_prefix policy: "" for "a" on line 1; expected policy = "read", "write", "list" or "deny")");
  EXPECT_EQ(ReadRules(R"(operator = "admin")"), R"(Invalid operator policy: "admin")");
  EXPECT_TRUE(
      ReadRules(R"(service "web" { policy = "read")").starts_with("Failed to parse ACL rules: "));
}

}  // namespace
}  // namespace pharos::agent
