#include "cluster/raft/state/state_machine.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace pharos::cluster {
namespace {

log::v1::Entry RegisterService(const std::string& name) {
  log::v1::Entry entry;
  catalog::v1::Register& change = *entry.add_commands()->mutable_register_();
  change.mutable_node()->set_name("alpha");
  change.mutable_node()->set_address("10.0.0.1");
  change.add_services()->set_name(name);
  return entry;
}

TEST(Entry, ComesBackAndHasALengthThatLibraftTakes) {
  for (int i = 0; i < 20; ++i) {
    log::v1::Entry entry = RegisterService(std::string(static_cast<size_t>(i), 'x'));
    const std::string octets = EncodeEntry(entry);
    EXPECT_EQ(octets.size() % 8, 0u);
    const auto decoded = DecodeEntry(AsOctets(octets));
    ASSERT_TRUE(decoded.ok());
    EXPECT_EQ(decoded->SerializeAsString(), entry.SerializeAsString());
  }
}

TEST(Entry, OfANewerFormAsksForAnUpgrade) {
  std::string octets = EncodeEntry(RegisterService("web"));
  octets[3] = 9;
  const absl::Status newer = DecodeEntry(AsOctets(octets)).status();
  EXPECT_TRUE(absl::IsFailedPrecondition(newer));
  EXPECT_NE(newer.message().find("Upgrade this server"), absl::string_view::npos);
  octets[0] = 'X';
  EXPECT_TRUE(absl::IsDataLoss(DecodeEntry(AsOctets(octets)).status()));
  EXPECT_TRUE(absl::IsDataLoss(DecodeEntry(AsOctets("short")).status()));
}

TEST(StateMachine, RefusesACommandItDoesNotKnowAndAppliesNothingOfItsEntry) {
  StateMachine machine("dc1");
  log::v1::Entry entry = RegisterService("web");
  entry.add_commands()->set_time_unix_ms(1);  // Of a kind that a newer version has added.
  const auto applied = machine.Apply(2, entry);
  EXPECT_TRUE(absl::IsFailedPrecondition(applied.status()));
  EXPECT_NE(applied.status().message().find("Upgrade this server"), absl::string_view::npos);
  machine.Publish();
  const Published<registry::Snapshot>::ReadGuard snapshot(machine.published());
  EXPECT_EQ(snapshot->FindService("web"), nullptr);
}

TEST(Entry, WithInvalidStringsIsAppliedExceptForCommandsWithInvalidIdentifiers) {
  log::v1::Entry entry = RegisterService("f\xFCr");
  entry.mutable_commands(0)->set_time_unix_ms(77);
  entry.MergeFrom(RegisterService("web"));
  catalog::v1::HealthCheck& check = *entry.mutable_commands(1)->mutable_register_()->add_checks();
  check.set_id("maintenance");
  check.set_notes("f\xFCr");
  const auto decoded = DecodeEntry(AsOctets(EncodeEntry(entry)));
  ASSERT_TRUE(decoded.ok()) << decoded.status();
  EXPECT_EQ(decoded->commands(0).time_unix_ms(), 77);
  EXPECT_EQ(decoded->commands(1).register_().checks(0).notes(), "f\uFFFDr");

  // A client agent gets the same bytes, and repairs them itself.
  const auto passed_on = DecodeEntry(AsOctets(EncodeEntry(entry)));
  StateMachine server("dc1"), client("dc1");
  ASSERT_TRUE(server.Apply(2, *decoded).ok());
  ASSERT_TRUE(client.Apply(2, *passed_on).ok());
  EXPECT_EQ(server.fingerprint(), client.fingerprint());
  for (StateMachine* each : {&server, &client}) {
    each->Publish();
    const Published<registry::Snapshot>::ReadGuard snapshot(each->published());
    ASSERT_NE(snapshot->FindService("web"), nullptr);
    EXPECT_EQ(snapshot->FindNode("alpha")->services.size(), 1u);
  }
}

TEST(Entry, WithInvalidStringsStillStopsAServerThatDoesNotKnowACommand) {
  log::v1::Entry beside = RegisterService("f\xFCr"), in_one_batch;
  beside.add_commands()->set_time_unix_ms(1);  // Of a kind that a newer version has added.
  *in_one_batch.add_commands()->mutable_batch()->mutable_commands() = beside.commands();
  for (const log::v1::Entry& entry : {beside, in_one_batch}) {
    const auto decoded = DecodeEntry(AsOctets(EncodeEntry(entry)));
    ASSERT_TRUE(decoded.ok()) << decoded.status();
    EXPECT_TRUE(absl::IsFailedPrecondition(StateMachine("dc1").Apply(2, *decoded).status()));
  }
}

TEST(StateMachine, AnImageTakesAllOfItToAnother) {
  StateMachine machine("dc1");
  log::v1::Entry first;
  first.set_cluster_id("c-1");
  first.mutable_set_autopilot()->mutable_autopilot()->set_max_trailing_logs(77);
  ASSERT_TRUE(machine.Apply(2, first).ok());
  ASSERT_TRUE(machine.Apply(3, RegisterService("web")).ok());
  machine.Publish();
  const std::string image = ReadAll(machine.TakeImage(5, 0)).value();
  StateMachine other("dc1");
  ASSERT_TRUE(other.Restore(AsOctets(image)).ok());
  other.Publish();
  EXPECT_EQ(other.cluster_id(), "c-1");
  EXPECT_EQ(other.last_index(), 3u);
  EXPECT_EQ(other.autopilot().max_trailing_logs(), 77u);
  const Published<registry::Snapshot>::ReadGuard snapshot(other.published());
  EXPECT_NE(snapshot->FindService("web"), nullptr);
}

TEST(StateMachine, LocalChangesArePublishedButLeaveNoTrace) {
  StateMachine machine("dc1"), other("dc1");
  for (StateMachine* each : {&machine, &other}) {
    ASSERT_TRUE(each->Apply(2, RegisterService("web")).ok());
    each->Publish();
  }
  const auto has = [&machine](const std::string& service) {
    const Published<registry::Snapshot>::ReadGuard snapshot(machine.published());
    return snapshot->FindService(service) != nullptr;
  };
  ASSERT_TRUE(machine.ApplyLocally(RegisterService("own").commands(0)).ok());
  EXPECT_THAT(machine.Publish().service_names, testing::ElementsAre("own"));
  EXPECT_TRUE(has("own"));
  EXPECT_EQ(ReadAll(machine.TakeImage(1, 0)).value(), ReadAll(other.TakeImage(1, 0)).value());

  ASSERT_TRUE(machine.Apply(3, RegisterService("db")).ok());
  EXPECT_THAT(machine.Publish().service_names, testing::ElementsAre("db", "own"));
  EXPECT_FALSE(has("own"));
  ASSERT_TRUE(other.Apply(3, RegisterService("db")).ok());
  other.Publish();
  EXPECT_EQ(ReadAll(machine.TakeImage(1, 0)).value(), ReadAll(other.TakeImage(1, 0)).value());
}

TEST(StateMachine, OtherAgentsKnowATokenByItsDigestAlone) {
  log::v1::Entry entry;
  acl::v1::SetToken& change = *entry.add_commands()->mutable_acl()->mutable_set_token();
  change.set_create(true);
  change.mutable_token()->set_accessor_id("a");
  change.mutable_token()->set_secret("5ecret");
  StateMachine server("dc1"), follower("dc1"), image("dc1");
  ASSERT_TRUE(server.Apply(2, entry).ok());
  server.Publish();
  const std::optional<std::string> told = WithoutSecrets(entry);
  ASSERT_TRUE(told.has_value());
  const std::string taken = ReadAll(server.TakeImage(1, 0, registry::Secrets::kDigests)).value();
  for (const std::string& octets : {*told, taken}) {
    EXPECT_EQ(octets.find("5ecret"), std::string::npos);
  }
  ASSERT_TRUE(follower.Apply(2, *DecodeEntry(AsOctets(*told))).ok());
  ASSERT_TRUE(image.Restore(AsOctets(taken)).ok());
  for (StateMachine* each : {&server, &follower, &image}) {
    each->Publish();
    const Published<registry::Snapshot>::ReadGuard snapshot(each->published());
    EXPECT_NE(snapshot->acl().FindTokenByDigest(acl::DigestOf("5ecret")), nullptr);
  }
  EXPECT_FALSE(WithoutSecrets(RegisterService("web")).has_value());
}

TEST(StateMachine, ARestorationTakesEffectWithItsLastPart) {
  StateMachine from("dc1");
  ASSERT_TRUE(from.Apply(900, RegisterService("old")).ok());
  from.Publish();
  const std::string image = ReadAll(from.TakeImage(1, 0)).value();
  StateMachine machine("dc1");
  ASSERT_TRUE(machine.Apply(2, RegisterService("new")).ok());
  machine.Publish();
  const size_t half = image.size() / 2;
  const auto part = [&](uint32_t number, const std::string& data, bool last) {
    log::v1::Entry entry;
    entry.mutable_restore()->set_id("r");
    entry.mutable_restore()->set_number(number);
    entry.mutable_restore()->set_data(data);
    entry.mutable_restore()->set_last(last);
    return entry;
  };
  ASSERT_TRUE(machine.Apply(3, part(0, image.substr(0, half), false)).ok());
  // What is under way is part of an image, too.
  machine.Publish();
  StateMachine later("dc1");
  ASSERT_TRUE(later.Restore(AsOctets(ReadAll(machine.TakeImage(1, 0)).value())).ok());
  for (StateMachine* each : {&machine, &later}) {
    const auto outcome = each->Apply(4, part(1, image.substr(half), true));
    ASSERT_TRUE(outcome.ok());
    EXPECT_TRUE((*outcome)[0].ok()) << (*outcome)[0];
    const registry::Changes& changes = each->Publish();
    EXPECT_TRUE(changes.services);
    const Published<registry::Snapshot>::ReadGuard snapshot(each->published());
    EXPECT_NE(snapshot->FindService("old"), nullptr);
    EXPECT_EQ(snapshot->FindService("new"), nullptr);
    // Indexes follow the log, not the backup, which may be of another cluster.
    EXPECT_EQ(snapshot->index(), 4u);
    EXPECT_EQ(snapshot->ServiceIndex("old"), 4u);
    EXPECT_EQ(snapshot->FindNode("alpha")->node->modify_index, 4u);
  }
  const auto stray = machine.Apply(5, part(7, "x", true));
  ASSERT_TRUE(stray.ok());
  EXPECT_TRUE(absl::IsAborted((*stray)[0]));
}

// Writes 8 MB of keys, and returns the image.
std::string FillWithKeys(StateMachine& machine, const std::string& prefix) {
  log::v1::Entry entry;
  for (int i = 0; i < 16; ++i) {
    kv::v1::Operation& set = *entry.add_requests()->mutable_transaction()->add_operations();
    set.set_verb(kv::v1::Operation::VERB_SET);
    set.set_key(prefix + std::to_string(i));
    set.set_value(std::string(500'000, 'v'));
  }
  EXPECT_TRUE(machine.Apply(2, entry).ok());
  machine.PublishKeys();
  return ReadAll(machine.TakeImage(1, 0)).value();
}

TEST(StateMachine, ALargeStoreIsMarkedAsLoadingWhileItIsReplaced) {
  StateMachine from("dc1"), machine("dc1");
  const Blob image(FillWithKeys(from, "new/"));
  FillWithKeys(machine, "old/");
  machine.Checksum();
  ASSERT_TRUE(machine.Restore(image).ok());
  EXPECT_TRUE(Published<kv::Store>::ReadGuard(machine.published_keys())->is_loading);
  EXPECT_TRUE(machine.PublishKeys().many);
  const Published<kv::Store>::ReadGuard store(machine.published_keys());
  EXPECT_FALSE(store->is_loading);
  EXPECT_EQ(store->keys.size(), 16U);
  EXPECT_NE(store->keys.Find("new/15"), nullptr);
  EXPECT_EQ(machine.Checksum(), from.Checksum());
}

TEST(StateMachine, AnImageThatLacksKeysLeavesALargeStoreAsItWas) {
  StateMachine from("dc1"), machine("dc1");
  std::vector<std::string> incomplete;
  int blocks = 0;
  const auto copy = [&](std::string_view block) {
    if (++blocks != 5) incomplete.emplace_back(block);
    return absl::OkStatus();
  };
  ASSERT_TRUE(ReadImageFile(AsOctets(FillWithKeys(from, "new/")), copy).ok());
  FillWithKeys(machine, "old/");
  EXPECT_THAT(
      std::string(machine.Restore(Blob(MakeImageFile(incomplete, kImageVersion))).message()),
      testing::HasSubstr("some are missing"));
  EXPECT_NE(Published<kv::Store>::ReadGuard(machine.published_keys())->keys.Find("old/0"), nullptr);
  EXPECT_EQ(machine.keys().keys.size(), 16U);
}

TEST(StateMachine, AnUnfinishedRestoreIsLeftOutOfBackupsAndCanBeCancelled) {
  StateMachine machine("dc1");
  log::v1::Entry part, cancel;
  part.mutable_restore()->set_data(std::string(100'000, 'x'));
  cancel.mutable_restore()->set_id("another");
  ASSERT_TRUE(machine.Apply(2, part).ok());
  EXPECT_TRUE(machine.is_restoring());
  machine.Publish();
  EXPECT_GT(ReadAll(machine.TakeImage(1, 0)).value().size(), 100'000U);
  EXPECT_LT(ReadAll(machine.TakeImage(1, 1'700'000'000'000)).value().size(), 1'000U);
  ASSERT_TRUE(machine.Apply(3, cancel).ok());
  EXPECT_FALSE(machine.is_restoring());
  ASSERT_TRUE(machine.Apply(4, part).ok());
  machine.SetClusterId("recovered");
  EXPECT_FALSE(machine.is_restoring());
}

}  // namespace
}  // namespace pharos::cluster
