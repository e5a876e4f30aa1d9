#include "cluster/raft/state/restored_image.h"

#include <gtest/gtest.h>

#include "cluster/raft/state/state_machine.h"
#include "registry/snapshot/serial.h"

namespace pharos::cluster {
namespace {

constexpr int64_t kSavedAt = 1'700'000'000;

log::v1::Entry Register(const std::string& name, int64_t unix_s) {
  log::v1::Entry entry;
  catalog::v1::Command& command = *entry.add_commands();
  command.set_time_unix_ms(unix_s * 1000);
  command.mutable_register_()->mutable_node()->set_name("alpha");
  command.mutable_register_()->mutable_node()->set_address("10.0.0.1");
  command.mutable_register_()->add_services()->set_name(name);
  return entry;
}

std::string ImageOf(StateMachine& machine) {
  std::string image = ReadAll(machine.TakeImage(1, 0)).value();
  return image;
}

uint64_t Serial(const StateMachine& machine) {
  return registry::SerialOf(*Published<registry::Snapshot>::ReadGuard(machine.published()));
}

uint64_t Restore(StateMachine& machine, uint64_t index, const std::string& image, int64_t now) {
  Blob raised;
  const absl::Status status = AdaptImage(
      SourceOf(image), machine.datacenter(),
      *Published<registry::Snapshot>::ReadGuard(machine.published()), now, raised.sink());
  EXPECT_TRUE(status.ok()) << status;
  log::v1::Entry entry;
  entry.mutable_restore()->set_data(*raised.Read(0, raised.size()));
  entry.mutable_restore()->set_last(true);
  const auto outcome = machine.Apply(index, entry);
  EXPECT_TRUE(outcome.ok() && outcome->front().ok());
  machine.Publish();
  return Serial(machine);
}

TEST(AdaptImage, TheSerialNumberDoesNotGoBack) {
  StateMachine machine("dc1");
  ASSERT_TRUE(machine.Apply(500, Register("old", kSavedAt)).ok());
  machine.Publish();
  const std::string image = ImageOf(machine);
  ASSERT_TRUE(machine.Apply(600, Register("new", kSavedAt + 100)).ok());
  machine.Publish();
  const uint64_t before = Serial(machine);
  const uint64_t after = Restore(machine, 601, image, kSavedAt + 101);
  EXPECT_GT(after, before);
  // Nor in a cluster that was set up anew and has counted nothing yet.
  StateMachine fresh("dc1");
  ASSERT_TRUE(fresh.Apply(2, Register("first", kSavedAt + 110)).ok());
  fresh.Publish();
  EXPECT_GT(Restore(fresh, 3, image, kSavedAt + 110), before);
  // An image of what was restored is good for the next.
  EXPECT_GT(Restore(machine, 602, ImageOf(fresh), kSavedAt + 120), after);
}

TEST(AdaptImage, TheCatalogAndItsNodesTakeTheClustersDatacenter) {
  // The larger node is read in pieces.
  for (const int count : {1, 5000}) {
    StateMachine east("east"), west("west");
    for (int i = 0; i < count; ++i) {
      const std::string name = "a-service-with-a-long-name-" + std::to_string(i);
      ASSERT_TRUE(east.Apply(2 + static_cast<uint64_t>(i), Register(name, kSavedAt)).ok());
    }
    east.Publish();
    Restore(west, 10000, ImageOf(east), kSavedAt);
    const Published<registry::Snapshot>::ReadGuard restored(west.published());
    EXPECT_EQ(restored->datacenter(), "west");
    const registry::NodeEntry* const alpha = restored->FindNode("alpha");
    ASSERT_NE(alpha, nullptr);
    EXPECT_EQ(alpha->node->datacenter.str(), "west");
    EXPECT_EQ(alpha->node->address.str(), "10.0.0.1");
    EXPECT_EQ(alpha->services.size(), static_cast<size_t>(count));
  }
}

TEST(AdaptImage, WhatIsNoImageIsAnError) {
  const registry::Snapshot none;
  EXPECT_FALSE(AdaptImage(SourceOf("no image at all"), "dc1", none, kSavedAt, Blob().sink()).ok());
}

}  // namespace
}  // namespace pharos::cluster
