#include "cluster/follow/older_follower.h"

#include <gtest/gtest.h>

#include <utility>

#include "cluster/raft/image_file.h"
#include "cluster/raft/state_machine.h"
#include "proto/image.pb.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {
namespace {

log::v1::Entry Mixed() {
  log::v1::Entry entry;
  entry.add_commands()->mutable_acl()->mutable_delete_token()->set_id("a");
  entry.add_commands()->mutable_register_()->mutable_node()->set_name("alpha");
  return entry;
}

// A stream whose catalog has one node and a policy.
class OlderFollowerTest : public testing::Test {
 protected:
  OlderFollowerTest()
      : stream_("dc1", [this](CatalogStream::ImageDone done) { image_wanted_ = std::move(done); }) {
    stream_.SetClusterId("cluster");
    stream_.OnRestored(5);
  }

  void MakeImage() {
    catalog::v1::ImageChunk chunk;
    chunk.add_records()->mutable_node()->mutable_node()->set_name("alpha");
    std::vector<std::string> blocks;
    blocks.push_back(log::v1::ImageInfo().SerializeAsString());
    blocks.push_back(chunk.SerializeAsString());
    chunk.add_records()->mutable_acl();
    blocks.push_back(chunk.SerializeAsString());
    const auto image = std::make_shared<Blob>(MakeImageFile(blocks));
    image_wanted_(CatalogStream::Image{.index = 5, .bytes = image});
  }
  // Everything that there is.
  static peer::v1::FollowResponse ReadAll(OlderFollower& follower) {
    std::string octets;
    while (true) {
      const std::vector<SharedOctets> next = follower.Next();
      if (next.empty()) break;
      for (const SharedOctets& each : next) octets += *each;
    }
    peer::v1::FollowResponse response;
    EXPECT_TRUE(response.ParseFromString(octets));
    return response;
  }

  CatalogStream::ImageDone image_wanted_;
  CatalogStream stream_;
};

TEST_F(OlderFollowerTest, HearsNothingOfAccessControl) {
  peer::v1::FollowRequest request;
  request.set_datacenter("dc1");
  auto followed = stream_.Follow(request, [] {});
  ASSERT_TRUE(followed.ok());
  OlderFollower follower(*std::move(followed), 1);
  EXPECT_TRUE(follower.Next().empty());
  ASSERT_TRUE(image_wanted_);
  MakeImage();
  const peer::v1::FollowResponse whole = ReadAll(follower);
  std::string file;
  for (const peer::v1::ImagePart& part : whole.image()) file += part.data();
  ASSERT_GE(whole.image_size(), 1);
  EXPECT_TRUE(whole.image(0).first());
  EXPECT_TRUE(whole.image(whole.image_size() - 1).last());
  int records = 0;
  bool is_first = true;
  const absl::Status read = ReadImageFile(AsOctets(file), [&](std::string_view block) {
    if (std::exchange(is_first, false)) return absl::OkStatus();
    catalog::v1::ImageChunk chunk;
    EXPECT_TRUE(chunk.ParseFromArray(block.data(), static_cast<int>(block.size())));
    for (const auto& record : chunk.records()) EXPECT_TRUE(record.has_node());
    records += chunk.records_size();
    return absl::OkStatus();
  });
  EXPECT_TRUE(read.ok()) << read;
  EXPECT_EQ(records, 2);

  const std::string mixed = EncodeEntry(Mixed());
  stream_.OnApplied(6, AsOctets(mixed));
  const peer::v1::FollowResponse change = ReadAll(follower);
  ASSERT_EQ(change.changes_size(), 1);
  EXPECT_EQ(change.changes(0).index(), 6U);
  const auto entry = DecodeEntry(AsOctets(change.changes(0).entry()));
  ASSERT_TRUE(entry.ok());
  ASSERT_EQ(entry->commands_size(), 1);
  EXPECT_TRUE(entry->commands(0).has_register_());
}

}  // namespace
}  // namespace pharos::cluster
