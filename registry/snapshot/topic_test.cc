#include "registry/snapshot/topic.h"

#include <gtest/gtest.h>

namespace pharos::registry {
namespace {

TEST(Topic, HasTheTextThatOtherVersionsSendAndKeep) {
  const struct {
    Topic topic;
    std::string text, name;
  } kRows[] = {{Topic::Service("web"), "sweb", "web"},
               {Topic::Connect("web"), "mweb", "web"},
               {Topic::Node("a"), "na", "a"},
               {Topic::WholeNode("a"), "wa", "a"},
               {Topic::Queries(), "Q", ""},
               {Topic::Entries(), "I", ""},
               {Topic(), "", ""}};
  for (const auto& row : kRows) {
    EXPECT_EQ(row.topic.text(), row.text);
    EXPECT_EQ(Topic(row.text).name(), row.name) << row.text;
  }
}

}  // namespace
}  // namespace pharos::registry
