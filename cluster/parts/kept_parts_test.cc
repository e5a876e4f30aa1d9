#include "cluster/parts/kept_parts.h"

#include <gtest/gtest.h>

#include <memory>

#include "registry/catalog.h"

namespace pharos::cluster {
namespace {

std::unique_ptr<const registry::Snapshot> SnapshotWithWeb() {
  registry::Catalog catalog("dc1");
  catalog::v1::Command command;
  command.mutable_register_()->mutable_node()->set_name("a");
  command.mutable_register_()->mutable_node()->set_address("10.0.0.1");
  command.mutable_register_()->add_services()->set_name("web");
  EXPECT_TRUE(catalog.Apply(1, command).ok());
  return catalog.MakeSnapshot();
}

TEST(KeptParts, AreReadAsTheyWereWritten) {
  const auto snapshot = SnapshotWithWeb();
  const std::vector<ToldPart> parts = {{"dc1", "sweb", 1234, snapshot.get()},
                                       {"dc2", "Q", 5678, snapshot.get()}};
  const auto read = DecodeKeptParts(AsOctets(EncodeKeptParts(parts)));
  ASSERT_TRUE(read.ok()) << read.status();
  ASSERT_EQ(read->size(), 2u);
  EXPECT_EQ((*read)[0].datacenter(), "dc1");
  EXPECT_EQ((*read)[0].topic(), "sweb");
  EXPECT_EQ((*read)[0].fresh_unix_ms(), 1234);
  const catalog::v1::ImageChunk web = UpdateOf((*read)[0]).value().records();
  ASSERT_EQ(web.records_size(), 1);
  EXPECT_EQ(web.records(0).node().services(0).service().name(), "web");
  EXPECT_EQ((*read)[1].topic(), "Q");
}

TEST(KeptParts, NotesThatAnOctetWasChanged) {
  const auto snapshot = SnapshotWithWeb();
  std::string file = EncodeKeptParts({{"dc1", "sweb", 1, snapshot.get()}});
  const std::string part = DecodeKeptParts(AsOctets(file))->at(0).SerializeAsString();
  for (size_t at = 0; at < file.size(); ++at) {
    file[at] = static_cast<char>(file[at] ^ 1);
    const auto read = DecodeKeptParts(AsOctets(file));
    // Padding means nothing; everything else is noticed.
    if (read.ok()) {
      EXPECT_EQ(read->at(0).SerializeAsString(), part);
    }
    file[at] = static_cast<char>(file[at] ^ 1);
  }
  EXPECT_FALSE(DecodeKeptParts(AsOctets(file.substr(0, file.size() - 8))).ok());
}

}  // namespace
}  // namespace pharos::cluster
