#include "dns/kernel_cache/entry.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "dns/forward/cache/forwarded_reply.h"
#include "dns/testing/upstream_test_message.h"

namespace pharos::dns {
namespace {

// Of the reply to `www.example. A`, whose records begin at byte 29.
KernelEntry EntryWithRecords(const std::vector<std::string>& answers,
                             const std::vector<std::string>& additionals = {}) {
  const std::string question("\3www\7example\0\0\1\0\1", 17);
  Query query;
  query.qname = *Name::FromText("www.example.");
  query.question = AsOctets(question);
  UpstreamAnswer answer;
  answer.rcode = Rcode::kNoError;
  for (const std::string& text : answers) answer.answer.push_back(MakeRecord(text));
  for (const std::string& text : additionals) answer.additional.push_back(MakeRecord(text));
  std::vector<uint8_t> reply(kMessageOctetsMax);
  reply.resize(WriteForwardedReply(query, answer, reply.size(), reply));
  return MakeExternalEntry(RrType::kA, reply);
}

TEST(KernelEntryTest, FindsTheTtlsAndTheAddressesBehindAnAlias) {
  const KernelEntry entry =
      EntryWithRecords({"www.example. 60 IN CNAME a.example.", "a.example. 9 IN A 192.0.2.1",
                        "a.example. 9 IN A 192.0.2.2"},
                       {"ns1.example. 9 IN A 192.0.2.8", "ns2.example. 9 IN A 192.0.2.9"});
  ASSERT_EQ(entry.replies.size(), 1);
  EXPECT_THAT(std::vector(entry.head.ttl_at, entry.head.ttl_at + entry.head.ttl_count),
              testing::ElementsAre(35, 51, 67, 87, 107));
  EXPECT_EQ(entry.head.address_at, 57);
  EXPECT_EQ(entry.head.address_count, 2);
  EXPECT_THAT(entry.pool, testing::ElementsAre(192, 0, 2, 1, 192, 0, 2, 2));
  EXPECT_EQ(entry.head.serial_at, 0);
}

TEST(KernelEntryTest, RefusesAddressesThatTheProgramCannotReorder) {
  const std::string first = "www.example. 9 IN A 192.0.2.1";
  EXPECT_THAT(EntryWithRecords({first, "www.example. 8 IN A 192.0.2.2"}).replies,
              testing::IsEmpty());
  EXPECT_THAT(EntryWithRecords({first, "www.example. 9 IN A 192.0.2.2"},
                               {"www.example. 9 IN AAAA ::1", "www.example. 9 IN AAAA ::2"})
                  .replies,
              testing::IsEmpty());
}

TEST(KernelEntryTest, RefusesTooManyRecordsAndTooManyBytes) {
  std::vector<std::string> records;
  for (int i = 0; i <= kCacheTtlsMax; ++i) {
    if (i > 0) {
      EXPECT_EQ(EntryWithRecords(records).head.ttl_count, i);
    }
    records.push_back(absl::StrCat("www.example. 9 IN A 192.0.2.", i));
  }
  EXPECT_EQ(EntryWithRecords(records).why_not, "the response has more than 16 records");
  const std::string text = absl::StrCat("www.example. 9 IN TXT ", std::string(250, 'x'));
  EXPECT_EQ(EntryWithRecords({text, text}).why_not, "the response is longer than 512 bytes");
}

}  // namespace
}  // namespace pharos::dns
