#include "http/ui/words.h"

#include <gtest/gtest.h>

#include "http/testing/test_catalog.h"

namespace pharos::http {
namespace {

constexpr char kWeb[] = R"(register {
  node { name: "app-11" address: "10.0.1.11" meta { key: "zone" value: "b" } }
  services { id: "web-1" name: "web" port: 8080 tags: "v2" tags: "http"
             meta { key: "version" value: "3" } }
  checks { id: "alive" service_id: "web-1" status: HEALTH_STATUS_CRITICAL output: "Connection timeout" } })";

TEST(Words, NarrowInstancesAndServicesAndNodes) {
  TestCatalog catalog;
  const registry::Snapshot& snapshot = catalog.Apply(kWeb);
  const registry::ServiceEntry& web = *snapshot.FindService("web");
  const struct {
    std::string_view shows, words;
    bool instance, service, node;
  } kRows[] = {
      {"nothing narrows nothing", "", true, true, true},
      {"a name, whatever its case", "WEB", true, true, false},
      {"part of an address with its port", "1.11:80", true, false, false},
      {"a tag as a whole", "tag:v2", true, true, true},
      {"not a part of a tag", "tag:v", false, false, false},
      {"a tag that begins so", "tag:v*", true, true, true},
      {"a tag that is not to be there", "-tag:v2", false, false, false},
      {"nor this one", "-tag:canary", true, true, true},
      {"a node", "node:app-11", true, true, true},
      {"metadata of the instance", "meta.version:3", true, true, false},
      {"metadata of its node", "meta.zone:b", true, true, true},
      {"a key of metadata, whatever its case", "meta.Zone:b", true, true, true},
      {"the output of a failing check", "output:TIMEOUT", true, true, true},
      {"blanks in quotes", "output:\"connection timeout\"", true, true, true},
      {"all words have to fit", "tag:v2 node:app-12", false, false, false},
      {"what has no key is a name", "10.0.1.11:8080", true, false, false},
  };
  for (const auto& row : kRows) {
    const std::vector<Word> words = ParseWords(row.words);
    EXPECT_EQ(Fits(words, snapshot, *web.instances[0]), row.instance) << row.shows;
    EXPECT_EQ(Fits(words, snapshot, SeenService(web)), row.service) << row.shows;
    EXPECT_EQ(Fits(words, SeenNode(*snapshot.FindNode("app-11"))), row.node) << row.shows;
  }
}

TEST(Words, QuotesCanHoldQuotesAndBackslashes) {
  const std::vector<Word> words = ParseWords(R"(tag:"a \"b\" c\\" "d:\e")");
  ASSERT_EQ(words.size(), 2);
  EXPECT_EQ(words[0].value, R"(a "b" c\)");
  EXPECT_EQ(words[1].value, R"(d:\e)");
}

}  // namespace
}  // namespace pharos::http
