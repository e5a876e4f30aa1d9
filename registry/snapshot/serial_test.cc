#include "registry/snapshot/serial.h"

#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include "registry/catalog.h"

namespace pharos::registry {
namespace {

TEST(Serial, GrowsWithEveryChangeAndOnlyThen) {
  Catalog catalog("dc1");
  uint64_t index = 1;
  const auto apply = [&](const char* text) {
    catalog::v1::Command command;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &command));
    EXPECT_TRUE(catalog.Apply(++index, command).ok());
    return SerialOf(*catalog.MakeSnapshot());
  };
  const uint64_t first = apply(R"pb(time_unix_ms: 1700000000000
                                    register { node { name: "a" address: "10.0.0.1" } })pb");
  EXPECT_GE(first, 1'700'000'000U);
  const uint64_t again = apply(R"pb(time_unix_ms: 1700000005000
                                    register { node { name: "a" address: "10.0.0.1" } })pb");
  EXPECT_EQ(again, first) << "nothing changed";
  const uint64_t later = apply(R"pb(time_unix_ms: 1600000000000
                                    deregister { node: "a" })pb");
  EXPECT_GT(later, first) << "by the clock of another leader, that was long ago";
}

}  // namespace
}  // namespace pharos::registry
