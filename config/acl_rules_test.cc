#include "config/acl_rules.h"

#include <gtest/gtest.h>

#include <string>
#include <string_view>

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
      {R"(key "a" { policy = "write" Policy = "deny" })", "key a deny"},
      {R"({"service": [{"web": {"policy": "read"}}, {"db": {"policy": "write"}}]})",
       "service web read, service db write"},
      {R"({"node_prefix": {"": [{"policy": "read"}]}, "operator": "read"})",
       "node_prefix read, operator read"},
  };
  for (const auto& row : kRows) EXPECT_EQ(ReadRules(row.text), row.want) << row.text;
}

TEST(AclRules, NoLineEndingHidesOne) {
  for (const std::string end : {"\n", "\r\n", "\r", "\v", "\f", "\u0085", "\u2028", "\u2029"}) {
    EXPECT_EQ(ReadRules("# a" + end + R"(acl = "deny")"), "acl deny");
    EXPECT_EQ(ReadRules("{ // a" + end + "\"acl\": \"deny\"\n}"), "acl deny");
  }
}

// `~` stands for each character that an editor may show as a line break, but Consul does not.
void ExpectWithEachBreak(const char* text, const char* want) {
  for (const char* each : {"\r", "\v", "\f", "\u0085", "\u2028", "\u2029"}) {
    const std::string given = absl::StrReplaceAll(text, {{"~", each}, {"'", "\""}});
    EXPECT_EQ(ReadRules(given), absl::StrReplaceAll(want, {{"~", each}})) << given;
  }
}

TEST(AclRules, KeepTheDenialsOfBothReadingsOfAComment) {
  ExpectWithEachBreak("# All~but one\nkey 'a' { policy = 'deny' }", "key a deny");
  ExpectWithEachBreak("# All but one~key 'a' { policy = 'deny' }", "key a deny");
  ExpectWithEachBreak("# a~(b)\nacl = 'deny' // c~d!~operator = 'deny'", "acl deny, operator deny");
  ExpectWithEachBreak("# a~/*\nacl = 'deny' # */", "acl deny");
  ExpectWithEachBreak("acl = 'deny' # a~acl = 'write'", "acl deny");
  ExpectWithEachBreak("acl = 'write' # a~acl = 'deny'", "acl write, acl deny");
  ExpectWithEachBreak("acl = 'read'~# a~b\nkey 'a' { policy = 'deny' }", "acl read, key a deny");
}

TEST(AclRules, GrantWhatConsulGrants) {
  ExpectWithEachBreak("# a~b\nkey 'a' { policy = 'read' }", "key a read");
  ExpectWithEachBreak("# a b~key 'a' { policy = 'read' }", "");
  ExpectWithEachBreak("# a~b = c\nacl = 'read'", "acl read");
  ExpectWithEachBreak("/* a~acl = 'deny' */ acl = 'read'", "acl read");
  ExpectWithEachBreak("key '#a~b' { policy = 'read' }", "key #a~b read");
  ExpectWithEachBreak("acl = '' # a~acl = 'write'", "");
  EXPECT_EQ(ReadRules("\u212aeyring = \"write\" keyring = \"read\""), "keyring read");
  EXPECT_EQ(ReadRules("x = <<-E\nE\nacl = \"read\"\ny = <<-E\n E\n"), "");
  EXPECT_EQ(ReadRules("x = <<-E\nE\nacl = \"read\"\n"), "acl read");
  EXPECT_FALSE(ParseAclRules("acl = # a\r\"write\"").ok());
}

TEST(AclRules, AreReadAsShownIfConsulRefusesThem) {
  ExpectWithEachBreak("key 'a' {~# b~policy = 'read'~}", "key a read");
  ExpectWithEachBreak("\ufeff# a~acl = 'read'", "acl read");
  ExpectWithEachBreak("\ufeff# a~b = c\nacl = 'read'", "acl read");
  ExpectWithEachBreak("{ // a~'acl': 'read'\n}", "acl read");
  ExpectWithEachBreak("x = <<E~a~E~acl = 'read'", "acl read");
  EXPECT_EQ(ReadRules("\u2028# a\u2028acl = \"read\""), "acl read");
  EXPECT_FALSE(ParseAclRules("\u2028# a\u2028acl = deny").ok());
}

TEST(AclRules, NoStringOrHeredocHidesADenial) {
  EXPECT_EQ(ReadRules(R"(x = "\x24{" acl = "deny" y = "}")"), "acl deny");
  EXPECT_EQ(ReadRules("x = <<E\n\fE\nacl = \"read\"\ny = <<E\nE\n"), "acl read");
  ExpectWithEachBreak("x = <<E\na~E\ny = <<F\nE\nacl = 'deny'\nz = <<F\nF\n", "acl deny");
}

TEST(AclRules, NoCharacterDisguisesADeniedResource) {
  for (const char* word : {"\u212aey", "\u200ekey", "k\u00adey", "k\u200bey", "\u1680\nkey"}) {
    EXPECT_EQ(ReadRules(absl::StrCat(word, R"( "a" { policy = "deny" })")), "key a deny") << word;
  }
  EXPECT_EQ(ReadRules("\u017fervice \"a\" { policy = \"read\" }"), "service a read");
  EXPECT_EQ(ReadRules("key\u00e9 \"a\" { policy = \"read\" }"), "");
}

TEST(AclRules, NoInvisibleCharacterHidesOne) {
  for (const char* blank : {"\u00a0", "\u2003", "\u200b", "\u202f", "\u3000", "\ufeff"}) {
    EXPECT_EQ(ReadRules(absl::StrCat("{", blank, R"("acl": "deny"})")), "acl deny");
    EXPECT_EQ(ReadRules(absl::StrCat("\n", blank, "key", blank, "\"a", blank,
                                     R"(" { policy = "deny" })")),
              absl::StrCat("key a", blank, " deny"));
  }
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
