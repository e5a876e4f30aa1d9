// DNS over HTTP/1.1.

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "dns/wire/types.h"
#include "http/doh/doh_framing.h"
#include "http/doh/doh_message.h"
#include "http/server/request_parser.h"
#include "http/server/response_writer.h"

namespace pharos::http {
namespace {

class DohHttp1Framing : public dns::Framing {
 public:
  DohHttp1Framing(const dns::HttpsPeer& peer, const Clock& clock) : peer_(peer), clock_(clock) {}

  std::optional<dns::FramedQuery> Next(std::string_view& input, std::string& output) override {
    while (!awaits_response_ && !ended_ && !input.empty()) {
      const size_t fed = parser_.Feed(input);
      input.remove_prefix(fed);
      fed_bytes_ += fed;
      if (parser_.state() == RequestParser::State::kRefused) {
        RefuseConnection(output);
      } else if (parser_.state() == RequestParser::State::kComplete) {
        const DohQuery query = TakeQuery();
        if (!query.error) {
          awaits_response_ = true;
          return dns::FramedQuery{.message = query.message, .client = query.client};
        }
        Reject(*query.error, output);
        break;  // So that the caller sees how much output there is.
      } else if (parser_.state() == RequestParser::State::kBody && parser_.expects_continue() &&
                 !std::exchange(has_sent_continue_, true)) {
        output += "HTTP/1.1 100 Continue\r\n\r\n";
      }
    }
    return std::nullopt;
  }

  void Respond(uint32_t, Octets message, std::string& output) override {
    awaits_response_ = false;
    if (message.empty()) return Reject(kDohNotAQuery, output);
    Write({.status = 200,
           .content_type = std::string(kDnsMessageType),
           .headers = {{"Cache-Control", absl::StrCat("max-age=", DohMaxAgeSeconds(message))}},
           .body = std::make_shared<const Body>(std::string(AsText(message)))},
          output);
  }

  bool ended() const override { return ended_; }
  // The parser keeps both the text of a header and its fields, in buffers that grow by doubling.
  size_t held_bytes() const override {
    return 3 * (fed_bytes_ + largest_request_bytes_) + decoded_.capacity();
  }

 private:
  DohQuery TakeQuery() {
    delivery_ = {.http_1_0 = parser_.is_http_1_0(), .keep_alive = parser_.keeps_alive()};
    request_ = parser_.TakeRequest();
    largest_request_bytes_ = std::max(largest_request_bytes_, std::exchange(fed_bytes_, 0));
    delivery_.head_only = request_.method == Method::kHead;
    has_sent_continue_ = false;
    std::string forwarded_for;
    for (const auto& [name, value] : request_.headers) {
      if (name != "x-forwarded-for") continue;
      absl::StrAppend(&forwarded_for, forwarded_for.empty() ? "" : ",", value);
    }
    return DecodeDohRequest({.method = request_.method,
                             .path = request_.path,
                             .dns_parameter = request_.Parameter("dns").value_or(""),
                             .content_type = request_.Header("content-type").value_or(""),
                             .forwarded_for = forwarded_for,
                             .body = request_.body},
                            peer_.address, peer_.trusted_proxies, decoded_);
  }

  void RefuseConnection(std::string& output) {
    delivery_ = {.keep_alive = false};
    const Response& refusal = parser_.refusal();
    // The parser's own text for it names a setting of the HTTP API.
    if (refusal.status == kDohTooLarge.status) return Reject(kDohTooLarge, output);
    Reject({refusal.status, refusal.body->plain()}, output);
  }

  void Reject(const DohError& error, std::string& output) {
    peer_.rejected.Add();
    Response response = TextResponse(error.status, std::string(error.text));
    if (error.status == 405) response.headers.emplace_back("Allow", kDohMethods);
    Write(response, output);
  }

  void Write(const Response& response, std::string& output) {
    const Encoded encoded = EncodeResponse(response, delivery_, FormatDate(clock_.Now()), {});
    output.append(encoded.head).append(encoded.body);
    ended_ = !delivery_.keep_alive;
  }

  const dns::HttpsPeer peer_;
  const Clock& clock_;
  RequestParser parser_{
      {.head_octets_max = kDohHeadBytesMax, .body_octets_max = dns::kMessageOctetsMax}};
  size_t fed_bytes_ = 0;  // Of the request that is being received.
  size_t largest_request_bytes_ = 0;
  // Of the last request.
  Request request_;
  std::string decoded_;
  Delivery delivery_;
  bool has_sent_continue_ = false;
  bool awaits_response_ = false;
  bool ended_ = false;
};

}  // namespace

std::unique_ptr<dns::Framing> MakeDohHttp1Framing(const dns::HttpsPeer& peer, const Clock& clock) {
  return std::make_unique<DohHttp1Framing>(peer, clock);
}

}  // namespace pharos::http
