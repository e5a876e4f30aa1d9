#include "http/doh/doh_framing.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <nghttp2/nghttp2.h>

#include <array>
#include <string>
#include <vector>

namespace pharos::http {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::StartsWith;

std::string Http2Frame(uint8_t type, uint8_t flags, uint32_t stream, std::string_view payload) {
  std::array<uint8_t, 9> head{};
  StoreU32(head.data(), static_cast<uint32_t>(payload.size() << 8 | type));
  head[4] = flags;
  StoreU32(&head[5], stream);
  return std::string(AsText(head)).append(payload);
}

// In HPACK: the method, https, an authority and the path.
std::string Http2Get(uint32_t stream) {
  return Http2Frame(NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS | NGHTTP2_FLAG_END_STREAM, stream,
                    "\x82\x87\x01\x01x\x04\x1f/dns-query?dns=dHdlbHZlIGJ5dGVz");
}
std::string Http2PostHead(uint32_t stream) {
  return Http2Frame(NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS, stream,
                    "\x83\x87\x01\x01x\x04\x0a/dns-query");
}
std::string Http2Number(uint32_t number) {
  std::array<uint8_t, 4> bytes{};
  StoreU32(bytes.data(), number);
  return std::string(AsText(bytes));
}

class DohFramingTest : public ::testing::Test {
 protected:
  void Start(std::string_view protocol) {
    framing_ = MakeDohFraming(protocol, {IpAddress(), proxies_, rejected_}, clock_);
    if (protocol == "h2") Receive(NGHTTP2_CLIENT_MAGIC + Http2Frame(NGHTTP2_SETTINGS, 0, 0, ""));
  }

  // Returns the request IDs of the queries, and responds to them if there is a response.
  std::vector<uint32_t> Receive(std::string_view bytes, std::string_view response = "") {
    input_ += bytes;
    std::string_view rest = input_;
    std::vector<uint32_t> ids;
    while (const std::optional<dns::FramedQuery> query = framing_->Next(rest, output_)) {
      EXPECT_EQ(AsText(query->message), "twelve bytes");
      ids.push_back(query->request_id);
      if (!response.empty()) framing_->Respond(query->request_id, AsOctets(response), output_);
    }
    input_.erase(0, input_.size() - rest.size());
    framing_->Flush(output_);
    return ids;
  }

  // The payloads of the HTTP/2 frames of this type that were sent.
  std::vector<std::string> Sent(uint8_t type) const {
    std::vector<std::string> payloads;
    for (ByteReader reader(AsOctets(output_)); reader.remaining() > 0;) {
      const uint32_t length_and_type = reader.U32();
      reader.Take(5);
      const Octets payload = reader.Take(length_and_type >> 8);
      if ((length_and_type & 0xff) == type) payloads.emplace_back(AsText(payload));
    }
    return payloads;
  }

  RealClock clock_;
  std::vector<Cidr> proxies_;
  Counter rejected_;
  std::unique_ptr<dns::Framing> framing_;
  std::string input_, output_;
};

TEST_F(DohFramingTest, Http1HandlesTheNextRequestOnlyAfterTheResponse) {
  Start("");
  const std::string get = "GET /dns-query?dns=dHdlbHZlIGJ5dGVz HTTP/1.1\r\nHost: x\r\n";
  EXPECT_EQ(Receive(get + "\r\n" + get + "Connection: close\r\n\r\n").size(), 1U);
  EXPECT_THAT(Receive(""), IsEmpty());
  framing_->Respond(0, AsOctets("first"), output_);
  EXPECT_FALSE(framing_->ended());
  EXPECT_EQ(Receive("", "second").size(), 1U);
  EXPECT_THAT(output_, HasSubstr("\r\n\r\nfirstHTTP/1.1 200 OK\r\n"));
  EXPECT_TRUE(framing_->ended());
}

TEST_F(DohFramingTest, Http1AsksForTheBodyAndReadsChunks) {
  Start("http/1.1");
  Receive(
      "POST /dns-query HTTP/1.1\r\nHost: x\r\nContent-Type: application/dns-message\r\n"
      "Expect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n");
  EXPECT_THAT(output_, StartsWith("HTTP/1.1 100 Continue\r\n"));
  EXPECT_EQ(Receive("7\r\ntwelve \r\n5\r\nbytes\r\n0\r\n\r\n").size(), 1U);
}

TEST_F(DohFramingTest, Http2DropsTheResponseOfAStreamThatWasReset) {
  Start("h2");
  EXPECT_THAT(Receive(Http2Get(1)), ElementsAre(1));
  const std::string reset = Http2Frame(NGHTTP2_RST_STREAM, 0, 1, Http2Number(NGHTTP2_CANCEL));
  EXPECT_THAT(Receive(reset + Http2Get(3)), ElementsAre(3));
  framing_->Respond(1, AsOctets("first"), output_);
  framing_->Respond(3, AsOctets("second"), output_);
  framing_->Flush(output_);
  EXPECT_THAT(Sent(NGHTTP2_DATA), ElementsAre("second"));
}

TEST_F(DohFramingTest, Http2RefusesStreamsBeyondTheLimit) {
  Start("h2");
  std::string requests;
  for (uint32_t i = 0; i <= kDohStreamsMax; ++i) requests += Http2Get(2 * i + 1);
  EXPECT_EQ(Receive(requests).size(), kDohStreamsMax);
  EXPECT_THAT(Sent(NGHTTP2_RST_STREAM), ElementsAre(Http2Number(NGHTTP2_REFUSED_STREAM)));
}

TEST_F(DohFramingTest, Http2EndsAConnectionWithTooManyResets) {
  // A window that overflows makes the server reset the stream itself.
  for (const std::string& kind : {std::string("by the client"), std::string("provoked")}) {
    output_.clear();
    Start("h2");
    for (uint32_t i = 0; i <= kDohResetsMax; ++i) {
      ASSERT_FALSE(framing_->ended()) << kind;
      const uint32_t id = 2 * i + 1;
      Receive(Http2Get(id) +
              (kind == "provoked"
                   ? Http2Frame(NGHTTP2_WINDOW_UPDATE, 0, id, Http2Number(0x7fffffff))
                   : Http2Frame(NGHTTP2_RST_STREAM, 0, id, Http2Number(NGHTTP2_CANCEL))));
    }
    EXPECT_TRUE(framing_->ended()) << kind;
    EXPECT_THAT(Sent(NGHTTP2_GOAWAY),
                ElementsAre(::testing::EndsWith(Http2Number(NGHTTP2_ENHANCE_YOUR_CALM))))
        << kind;
  }
}

TEST_F(DohFramingTest, Http2RefusesAStreamWhenRequestsHoldTooManyBytes) {
  Start("h2");
  const std::string piece(15000, 'x');
  uint32_t stream = 1;
  for (size_t held = 0; held <= kDohBufferedBytesMax; held += piece.size(), stream += 2) {
    ASSERT_THAT(Sent(NGHTTP2_RST_STREAM), IsEmpty());
    Receive(Http2PostHead(stream) + Http2Frame(NGHTTP2_DATA, 0, stream, piece));
  }
  EXPECT_THAT(Sent(NGHTTP2_RST_STREAM), ElementsAre(Http2Number(NGHTTP2_REFUSED_STREAM)));
  EXPECT_THAT(Receive(Http2Get(stream)), ElementsAre(stream));
}

TEST_F(DohFramingTest, Http2HandlesNoQueryWhileTooManyResponsesWaitForTheWindow) {
  Start("h2");
  constexpr size_t kRequests = 20;
  const std::string response(60000, 'x');
  std::string requests;
  for (uint32_t i = 0; i < kRequests; ++i) requests += Http2Get(2 * i + 1);
  size_t handled = Receive(requests, response).size();
  EXPECT_EQ(handled, kDohBufferedBytesMax / response.size() + 1);
  for (size_t i = 0; i < kRequests; ++i) {
    handled +=
        Receive(Http2Frame(NGHTTP2_WINDOW_UPDATE, 0, 0, Http2Number(60000)), response).size();
  }
  EXPECT_EQ(handled, kRequests);
  size_t bytes = 0;
  for (const std::string& data : Sent(NGHTTP2_DATA)) bytes += data.size();
  EXPECT_EQ(bytes, kRequests * response.size());
}

}  // namespace
}  // namespace pharos::http
