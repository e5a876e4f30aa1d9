#include "cli/sync/objects.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace pharos::agent::k8s {
namespace {

absl::Status FeedAll(WatchParser& parser, std::string_view bytes, std::vector<WatchEvent>& events) {
  return parser.Feed(bytes, [&events](WatchEvent event) {
    events.push_back(std::move(event));
    return absl::OkStatus();
  });
}

TEST(WatchParser, JoinsEventsThatArriveInPieces) {
  const std::string body =
      R"({"type":"ADDED","object":{"metadata":{"namespace":"n","name":"a","resourceVersion":"7"}}})"
      "\n"
      R"({"type":"BOOKMARK","object":{"metadata":{"resourceVersion":"opaque"}}})"
      "\n"
      R"({"type":"DELETED","object":{"metadata":{"namespace":"n","name":"a","resourceVersion":"9"}}})"
      "\n{\"type\":";
  for (const size_t size : {size_t{1}, size_t{50}, body.size()}) {
    WatchParser parser(Kind::kService);
    std::vector<WatchEvent> events;
    for (size_t at = 0; at < body.size(); at += size) {
      ASSERT_TRUE(FeedAll(parser, body.substr(at, size), events).ok());
    }
    ASSERT_EQ(events.size(), 3U);
    EXPECT_EQ(events[0].type, WatchEvent::Type::kPut);
    EXPECT_EQ(events[0].object.key, "n.a");
    EXPECT_EQ(events[1].type, WatchEvent::Type::kBookmark);
    EXPECT_EQ(events[1].version, "opaque");
    EXPECT_EQ(events[2].type, WatchEvent::Type::kDelete);
  }
}

TEST(WatchParser, StopsAtErrors) {
  using enum absl::StatusCode;
  const struct {
    std::string line;
    absl::StatusCode want;
  } kRows[] = {
      {R"({"type":"ERROR","object":{"code":410,"message":"too old"}})", kOutOfRange},
      {R"({"type":"ERROR","object":{"code":500}})", kUnavailable},
      {R"({"type":"ADDED","object":{"metadata":{"resourceVersion":"1"}}})", kDataLoss},
      {R"({"type":"OTHER","object":{"metadata":{"resourceVersion":"1"}}})", kDataLoss},
      {"<html>", kDataLoss},
      {std::string(1000, '['), kDataLoss},
      {std::string(WatchParser::kEventBytesMax + 1, ' '), kDataLoss},
  };
  for (const auto& row : kRows) {
    WatchParser parser(Kind::kSlice);
    std::vector<WatchEvent> events;
    EXPECT_EQ(FeedAll(parser, row.line + "\n", events).code(), row.want) << row.line.substr(0, 80);
    EXPECT_TRUE(events.empty());
  }
}

TEST(ParseListPage, ReadsItemsAndTheNextPage) {
  const absl::StatusOr<ListPage> page = ParseListPage(Kind::kNode, R"({
      "items": [{"metadata": {"name": "a"}}, {"metadata": {"name": "b"}}],
      "metadata": {"resourceVersion": "5", "continue": "more"}})");
  ASSERT_TRUE(page.ok()) << page.status();
  ASSERT_EQ(page->objects.size(), 2U);
  EXPECT_EQ(page->objects[1].key, "b");
  EXPECT_EQ(page->version, "5");
  EXPECT_EQ(page->next, "more");
}

TEST(ParseListPage, NeverTakesAMalformedListForAnEmptyOne) {
  for (const char* text : {"", "{}", "null", "[]", R"({"metadata":{"resourceVersion":"5"}})",
                           R"({"metadata":{"resourceVersion":"5"},"items":[1]})",
                           R"({"metadata":{"resourceVersion":"5"},"items":{}})",
                           R"({"metadata":{"resourceVersion":"5"},"items":[)",
                           R"({"metadata":{"resourceVersion":"5"},"items":[
                               {"metadata":{"namespace":"n","name":"a"},"endpoints":"x"}]})"}) {
    EXPECT_TRUE(absl::IsDataLoss(ParseListPage(Kind::kSlice, text).status())) << text;
  }
}

}  // namespace
}  // namespace pharos::agent::k8s
