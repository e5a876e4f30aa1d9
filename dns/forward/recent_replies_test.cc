#include "dns/forward/recent_replies.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "dns/testing/judge.h"

namespace pharos::dns {
namespace {

// A reply that repeats the question and says something.
std::vector<uint8_t> MakeReply(const std::vector<uint8_t>& request, size_t extra_octets) {
  std::vector<uint8_t> reply = request;
  reply[2] |= 0x80;
  reply.resize(reply.size() + extra_octets, 0xab);
  return reply;
}

size_t QuestionOctets(const std::vector<uint8_t>& request) {
  return request.size() - kHeaderOctets;
}

class RecentRepliesTest : public testing::Test {
 protected:
  size_t Find(const std::vector<uint8_t>& request, int64_t second) {
    return recent_.Find(request, second, 0, found_).octets;
  }

  RecentReplies recent_;
  std::vector<uint8_t> found_ = std::vector<uint8_t>(RecentReplies::kReplyOctetsMax);
};

TEST_F(RecentRepliesTest, GivesAReplyAgainToTheVerySameQuestionWithinItsSecond) {
  std::vector<uint8_t> request = MakeQuery("www.example.", RrType::kA);
  const std::vector<uint8_t> reply = MakeReply(request, 20);
  EXPECT_EQ(Find(request, 7), 0u);
  recent_.Add(request, QuestionOctets(request), reply, 7);
  ASSERT_EQ(Find(request, 7), reply.size());
  EXPECT_EQ(
      std::vector<uint8_t>(found_.begin(), found_.begin() + static_cast<ptrdiff_t>(reply.size())),
      reply);
  EXPECT_EQ(recent_.Find(request, 7, 0, found_).qtype, RrType::kA);

  const std::vector<uint8_t> upper = MakeQuery("WWW.example.", RrType::kA);
  request = upper;
  request[0] = 0x77;
  ASSERT_EQ(Find(request, 7), reply.size());
  EXPECT_EQ(found_[0], 0x77) << "the id of this request";
  EXPECT_EQ(found_[13], 'W') << "the spelling of this request";

  EXPECT_EQ(Find(upper, 8), 0u) << "a second later";
  EXPECT_EQ(Find(MakeQuery("www.example.", RrType::kAaaa), 7), 0u) << "another type";
  EXPECT_EQ(Find(MakeQuery("www.example.", RrType::kA, 1232), 7), 0u) << "with EDNS";
  std::vector<uint8_t> not_recursive = upper;
  not_recursive[2] = 0;
  EXPECT_EQ(Find(not_recursive, 7), 0u) << "other flags";
  recent_.Clear();
  EXPECT_EQ(Find(upper, 7), 0u);
}

TEST_F(RecentRepliesTest, GivesEachOfSeveralAddressesItsTurnToBeFirst) {
  const std::vector<uint8_t> request = MakeQuery("www.example.", RrType::kA);
  std::vector<uint8_t> reply = MakeReply(request, 0);
  reply[7] = 4;  // A CNAME, then three addresses.
  reply.insert(reply.end(), {0xc0, 12, 0, 5, 0, 1, 0, 0, 0, 60, 0, 4, 1, 'a', 0xc0, 16});
  for (const uint8_t last : {1, 2, 3}) {
    reply.insert(reply.end(), {0xc0, 41, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 192, 0, 2, last});
  }
  recent_.Add(request, QuestionOctets(request), reply, 7);
  std::string firsts;
  for (uint32_t turn = 0; turn < 4; ++turn) {
    ASSERT_EQ(recent_.Find(request, 7, turn, found_).octets, reply.size());
    const auto judged = Judge(Octets(found_).first(reply.size()));
    ASSERT_TRUE(judged.has_value());
    EXPECT_EQ(judged->answer.size(), 4u);
    EXPECT_EQ(found_[reply.size() - 49], 16) << "the CNAME stays where it is";
    firsts += std::to_string(found_[reply.size() - 33]);
  }
  EXPECT_EQ(firsts, "1231");
}

TEST_F(RecentRepliesTest, TakesNeitherLargeRepliesNorOddRequests) {
  const std::vector<uint8_t> request = MakeQuery("www.example.", RrType::kA);
  recent_.Add(request, QuestionOctets(request), MakeReply(request, RecentReplies::kReplyOctetsMax),
              7);
  EXPECT_EQ(Find(request, 7), 0u) << "a large reply";

  const std::vector<uint8_t> reply = MakeReply(request, 20);
  std::vector<uint8_t> pointer = request;
  pointer[12] = 0xc0;
  recent_.Add(pointer, QuestionOctets(request), reply, 7);
  EXPECT_EQ(Find(pointer, 7), 0u) << "a name that is not plain";
  const std::vector<uint8_t> cut(request.begin(), request.end() - 3);
  recent_.Add(cut, QuestionOctets(cut), reply, 7);
  EXPECT_EQ(Find(cut, 7), 0u) << "a question cut short";
  const std::vector<uint8_t> large(RecentReplies::kRequestOctetsMax + 1, 0);
  recent_.Add(large, QuestionOctets(large), reply, 7);
  EXPECT_EQ(Find(large, 7), 0u) << "a large request";
}

}  // namespace
}  // namespace pharos::dns
