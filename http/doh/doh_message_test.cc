#include "http/doh/doh_message.h"

#include <gtest/gtest.h>

#include <vector>

#include "dns/wire/types.h"

namespace pharos::http {
namespace {

constexpr std::string_view kTwelveBytes = "twelve bytes";

TEST(DecodeDohRequest, FindsTheMessageOrTheStatus) {
  const std::string long_text(87384, 'A');
  const auto get = [](std::string_view dns) {
    return DohRequest{.path = kDohPath, .dns_parameter = dns};
  };
  const auto post = [](std::string_view type, std::string_view body) {
    return DohRequest{
        .method = Method::kPost, .path = kDohPath, .content_type = type, .body = body};
  };
  const struct {
    const char* shows;
    DohRequest request;
    int status;
    std::string_view message = {};
  } kRows[] = {
      {"whole groups", get("dHdlbHZlIGJ5dGVz"), 200, kTwelveBytes},
      {"one byte more, unpadded", get("dHdlbHZlIGJ5dGVzIQ"), 200, "twelve bytes!"},
      {"padded", get("dHdlbHZlIGJ5dGVzIQ=="), 200, "twelve bytes!"},
      {"the URL alphabet", get("dHdlbHZlIGJ5dGVz-_8"), 200, "twelve bytes\xfb\xff"},
      {"a plus sign became a blank", get("dHdlbHZlIGJ5dGVz IQ"), 400},
      {"no parameter", get(""), 400},
      {"shorter than a header", get("AAAA"), 400},
      {"too long", get(long_text), 413},
      {"a body", post(kDnsMessageType, kTwelveBytes), 200, kTwelveBytes},
      {"a type with parameters", post("Application/DNS-Message ; a=b", kTwelveBytes), 200,
       kTwelveBytes},
      {"a draft's type", post("application/dns-udpwireformat", kTwelveBytes), 415},
      {"no type", post("", kTwelveBytes), 415},
      {"no body", post(kDnsMessageType, ""), 400},
      {"another method", {.method = Method::kPut, .path = kDohPath}, 405},
      {"the HTTP API", {.path = "/v1/agent/self"}, 404},
  };
  for (const auto& row : kRows) {
    std::string decoded;
    const DohQuery query = DecodeDohRequest(row.request, {}, {}, decoded);
    EXPECT_EQ(query.error ? query.error->status : 200, row.status) << row.shows;
    EXPECT_EQ(AsText(query.message), row.message) << row.shows;
  }
}

TEST(DecodeDohRequest, BelievesOnlyTrustedProxies) {
  const std::vector<Cidr> proxies = {Cidr::Parse("10.0.0.0/24").value_or(Cidr())};
  const struct {
    const char* shows;
    uint8_t third_octet_of_peer;
    std::string_view forwarded_for, want;
  } kRows[] = {
      {"another peer", 1, "192.0.2.1", "the peer"},
      {"another peer's nonsense", 1, "unknown", "the peer"},
      {"no header", 0, "", "the peer"},
      {"one proxy", 0, "192.0.2.1", "192.0.2.1"},
      {"the client's own claim is skipped", 0, "127.0.0.1, 192.0.2.1", "192.0.2.1"},
      {"two proxies", 0, "nonsense,192.0.2.1, 10.0.0.2", "192.0.2.1"},
      {"only proxies", 0, "10.0.0.3, 10.0.0.2", "0.0.0.0"},
      {"with a port", 0, "[2001:db8::1]:4711", "2001:db8::1"},
      {"not an address", 0, "192.0.2.1, unknown", "an error"},
      {"an empty entry", 0, "192.0.2.1,", "an error"},
  };
  for (const auto& row : kRows) {
    std::string decoded;
    const DohQuery query = DecodeDohRequest(
        {.path = kDohPath, .dns_parameter = "dHdlbHZlIGJ5dGVz", .forwarded_for = row.forwarded_for},
        IpAddress::V4({10, 0, row.third_octet_of_peer, 1}), proxies, decoded);
    const std::string client = query.client ? query.client->ToString() : "the peer";
    EXPECT_EQ(query.error ? "an error" : client, row.want) << row.shows;
  }
}

TEST(DohMaxAgeSeconds, IsTheSmallestTtlOfTheAnswerOrTheNegativeTtl) {
  struct Record {
    size_t section;
    dns::RrType type;
    uint32_t ttl_s;
  };
  using enum dns::RrType;
  constexpr uint32_t kSoaMinimum = 30;
  const struct {
    const char* shows;
    std::vector<Record> records;
    uint32_t want;
  } kRows[] = {
      {"no records", {}, 0},
      {"the smallest", {{0, kCname, 60}, {0, kA, 20}, {0, kA, 40}}, 20},
      {"other sections do not count", {{0, kA, 60}, {1, kNs, 5}, {2, kOpt, 0}}, 60},
      {"the SOA's minimum", {{1, kSoa, 60}}, kSoaMinimum},
      {"the SOA's TTL", {{1, kSoa, 10}}, 10},
      {"an alias of a missing name", {{0, kCname, 600}, {1, kSoa, 60}}, kSoaMinimum},
  };
  for (const auto& row : kRows) {
    std::vector<uint8_t> buffer(512);
    ByteWriter writer(buffer);
    for (int i = 0; i < 3; ++i) writer.U32(0);
    for (const Record& record : row.records) {
      ++buffer[7 + 2 * record.section];
      for (const int word : {0xc00c, static_cast<int>(record.type), 1})
        writer.U16(static_cast<uint16_t>(word));
      writer.U32(record.ttl_s);
      writer.U16(4);
      writer.U32(kSoaMinimum);
    }
    EXPECT_EQ(DohMaxAgeSeconds(writer.written()), row.want) << row.shows;
  }
}

}  // namespace
}  // namespace pharos::http
