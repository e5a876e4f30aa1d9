// DNS over HTTP/2 (RFC 9113), by nghttp2.

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <deque>
#include <initializer_list>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/owned.h"
#include "dns/wire/types.h"
#include "http/doh/doh_framing.h"
#include "http/doh/doh_message.h"
#include "http/server/request_parser.h"
#include "http/server/response_writer.h"

namespace pharos::http {
namespace {

// A stream's buffers are used again for later streams, unless they have grown beyond this.
constexpr size_t kReusedBufferBytesMax = 512;
// Estimates of nghttp2's memory, and of a stream's reused buffers.
constexpr size_t kHttp2SessionBytes = size_t{24} * 1024;
constexpr size_t kHttp2StreamBytes = 1024;
constexpr std::string_view kDohGetPrefix = "/dns-query?dns=";

// The name must be static.
nghttp2_nv Http2Header(std::string_view name, std::string_view value) {
  return {const_cast<uint8_t*>(AsOctets(name).data()), const_cast<uint8_t*>(AsOctets(value).data()),
          name.size(), value.size(), NGHTTP2_NV_FLAG_NO_COPY_NAME};
}

// A header value that ends in a number, without an allocation.
class NumberedValue {
 public:
  NumberedValue(std::string_view prefix, uint64_t number) {
    char* const digits = std::ranges::copy(prefix, text_.data()).out;
    size_ = static_cast<size_t>(std::to_chars(digits, text_.end(), number).ptr - text_.data());
  }
  std::string_view text() const { return {text_.data(), size_}; }

 private:
  std::array<char, 32> text_{};
  size_t size_ = 0;
};

struct DohStream {
  enum class State : uint8_t { kReceiving, kRefused, kQueued, kHandled, kResponding, kResponded };

  void Clear() {
    for (std::string* buffer : {&target, &content_type, &forwarded_for, &body}) {
      buffer->clear();
      if (buffer->capacity() > kReusedBufferBytesMax) buffer->shrink_to_fit();
    }
  }

  int32_t id = 0;
  State state = State::kReceiving;
  Method method = Method::kOther;
  bool is_too_large = false;
  std::string target, content_type, forwarded_for;
  std::string body;  // Of the request, and then of the response.
  size_t request_bytes = 0;
  size_t response_bytes = 0;
  size_t unsent_bytes = 0;  // The end of the response's body.
};

class DohHttp2Framing : public dns::Framing {
 public:
  DohHttp2Framing(const dns::HttpsPeer& peer, const Clock& clock);

  std::optional<dns::FramedQuery> Next(std::string_view& input, std::string& output) override;
  void Respond(uint32_t request_id, Octets message, std::string& output) override;
  void Flush(std::string& output) override;
  void SayGoodbye(std::string& output) override;
  bool ended() const override {
    return failed_ || (nghttp2_session_want_read(session_.get()) == 0 &&
                       nghttp2_session_want_write(session_.get()) == 0);
  }
  size_t held_bytes() const override {
    return kHttp2SessionBytes + streams_.size() * kHttp2StreamBytes + decoded_.capacity() +
           request_bytes_ + response_bytes_;
  }

 private:
  using State = DohStream::State;

  static DohHttp2Framing& Of(void* self) { return *static_cast<DohHttp2Framing*>(self); }
  static const nghttp2_session_callbacks* Callbacks();
  DohStream* Find(int32_t id) const {
    return static_cast<DohStream*>(nghttp2_session_get_stream_user_data(session_.get(), id));
  }

  void OnBeginRequest(int32_t id);
  void OnHeader(int32_t id, std::string_view name, std::string_view value);
  void OnData(int32_t id, std::string_view data);
  void OnEndRequest(int32_t id);
  void OnStreamClosed(int32_t id);
  // Appends to a buffer of the request, or refuses the stream if the connection holds too much.
  void Store(DohStream& stream, std::string& buffer, std::string_view text);
  void ReleaseRequest(DohStream& stream);
  DohQuery Decode(const DohStream& stream);
  void Reject(DohStream& stream, const DohError& error);
  void Submit(DohStream& stream, int status, std::string_view type, std::string_view body,
              std::optional<nghttp2_nv> extra_header);
  size_t ReadResponse(DohStream& stream, MutableOctets buffer, uint32_t& flags);

  const dns::HttpsPeer peer_;
  const Clock& clock_;
  std::vector<std::unique_ptr<DohStream>> streams_;  // Open or unused.
  std::vector<DohStream*> unused_;
  std::deque<DohStream*> queued_;  // Their requests are complete.
  std::string decoded_;
  size_t request_bytes_ = 0, response_bytes_ = 0;
  uint64_t responded_ = 0, resets_ = 0;
  int64_t date_s_ = -1;
  std::string date_;
  bool failed_ = false;  // nghttp2 allows no further call.
  OwnedPtr<nghttp2_session, nghttp2_session_del> session_;
};

const nghttp2_session_callbacks* DohHttp2Framing::Callbacks() {
  static const nghttp2_session_callbacks* const kCallbacks = [] {
    nghttp2_session_callbacks* all = nullptr;
    CHECK(nghttp2_session_callbacks_new(&all) == 0);
    nghttp2_session_callbacks_set_on_begin_headers_callback(
        all, [](nghttp2_session*, const nghttp2_frame* frame, void* self) {
          if (frame->headers.cat == NGHTTP2_HCAT_REQUEST)
            Of(self).OnBeginRequest(frame->hd.stream_id);
          return 0;
        });
    nghttp2_session_callbacks_set_on_header_callback(
        all, [](nghttp2_session*, const nghttp2_frame* frame, const uint8_t* name,
                size_t name_bytes, const uint8_t* value, size_t value_bytes, uint8_t, void* self) {
          // Not trailers, which a proxy may pass on unchecked.
          if (frame->headers.cat != NGHTTP2_HCAT_REQUEST) return 0;
          Of(self).OnHeader(frame->hd.stream_id, AsText({name, name_bytes}),
                            AsText({value, value_bytes}));
          return 0;
        });
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(
        all,
        [](nghttp2_session*, uint8_t, int32_t id, const uint8_t* data, size_t bytes, void* self) {
          Of(self).OnData(id, AsText({data, bytes}));
          return 0;
        });
    nghttp2_session_callbacks_set_on_frame_recv_callback(
        all, [](nghttp2_session*, const nghttp2_frame* frame, void* self) {
          const nghttp2_frame_hd& head = frame->hd;
          if ((head.type == NGHTTP2_HEADERS || head.type == NGHTTP2_DATA) &&
              (head.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
            Of(self).OnEndRequest(head.stream_id);
          }
          return 0;
        });
    nghttp2_session_callbacks_set_on_stream_close_callback(
        all, [](nghttp2_session*, int32_t id, uint32_t, void* self) {
          Of(self).OnStreamClosed(id);
          return 0;
        });
    return all;
  }();
  return kCallbacks;
}

DohHttp2Framing::DohHttp2Framing(const dns::HttpsPeer& peer, const Clock& clock)
    : peer_(peer), clock_(clock) {
  nghttp2_option* option = nullptr;
  CHECK(nghttp2_option_new(&option) == 0);
  const OwnedPtr<nghttp2_option, nghttp2_option_del> owned_option(option);
  nghttp2_option_set_no_closed_streams(option, 1);
  nghttp2_session* session = nullptr;
  CHECK(nghttp2_session_server_new2(&session, Callbacks(), this, option) == 0);
  session_.reset(session);
  const std::array<nghttp2_settings_entry, 2> settings = {
      {{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, kDohStreamsMax},
       {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1}}};
  CHECK(nghttp2_submit_settings(session, NGHTTP2_FLAG_NONE, settings.data(), settings.size()) == 0);
}

std::optional<dns::FramedQuery> DohHttp2Framing::Next(std::string_view& input, std::string&) {
  const Octets received = AsOctets(std::exchange(input, {}));
  if (!failed_ && !received.empty()) {
    failed_ = nghttp2_session_mem_recv(session_.get(), received.data(), received.size()) < 0;
  }
  while (!failed_ && !queued_.empty() && response_bytes_ < kDohBufferedBytesMax) {
    DohStream& stream = *queued_.front();
    queued_.pop_front();
    stream.state = State::kHandled;
    const DohQuery query = Decode(stream);
    if (!query.error)
      return dns::FramedQuery{query.message, static_cast<uint32_t>(stream.id), query.client};
    Reject(stream, *query.error);
  }
  return std::nullopt;
}

void DohHttp2Framing::OnBeginRequest(int32_t id) {
  if (unused_.empty())
    unused_.push_back(streams_.emplace_back(std::make_unique<DohStream>()).get());
  DohStream& stream = *unused_.back();
  unused_.pop_back();
  stream.id = id;
  stream.state = State::kReceiving;
  stream.method = Method::kOther;
  stream.is_too_large = false;
  nghttp2_session_set_stream_user_data(session_.get(), id, &stream);
}

void DohHttp2Framing::OnHeader(int32_t id, std::string_view name, std::string_view value) {
  DohStream* const stream = Find(id);
  if (stream == nullptr) return;
  if (name == ":method") {
    for (const Method method : {Method::kGet, Method::kPost, Method::kHead}) {
      if (value == MethodName(method)) stream->method = method;
    }
  } else if (name == ":path") {
    Store(*stream, stream->target, value);
  } else if (name == "content-type") {
    if (stream->content_type.empty()) Store(*stream, stream->content_type, value);
  } else if (name == "x-forwarded-for") {
    if (!stream->forwarded_for.empty()) Store(*stream, stream->forwarded_for, ",");
    Store(*stream, stream->forwarded_for, value);
  }
}

void DohHttp2Framing::OnData(int32_t id, std::string_view data) {
  DohStream* const stream = Find(id);
  if (stream == nullptr) return;
  if (stream->body.size() + data.size() > dns::kMessageOctetsMax) stream->is_too_large = true;
  if (!stream->is_too_large) Store(*stream, stream->body, data);
}

void DohHttp2Framing::Store(DohStream& stream, std::string& buffer, std::string_view text) {
  if (stream.state != State::kReceiving) return;
  if (request_bytes_ + text.size() > kDohBufferedBytesMax) {
    stream.state = State::kRefused;
    ReleaseRequest(stream);
    nghttp2_submit_rst_stream(session_.get(), NGHTTP2_FLAG_NONE, stream.id, NGHTTP2_REFUSED_STREAM);
    return;
  }
  buffer.append(text);
  stream.request_bytes += text.size();
  request_bytes_ += text.size();
}

void DohHttp2Framing::ReleaseRequest(DohStream& stream) {
  request_bytes_ -= std::exchange(stream.request_bytes, 0);
  stream.Clear();
}

void DohHttp2Framing::OnEndRequest(int32_t id) {
  DohStream* const stream = Find(id);
  if (stream == nullptr || stream->state != State::kReceiving) return;
  stream->state = State::kQueued;
  queued_.push_back(stream);
}

void DohHttp2Framing::OnStreamClosed(int32_t id) {
  DohStream* const stream = Find(id);
  if (stream == nullptr) return;
  nghttp2_session_set_stream_user_data(session_.get(), id, nullptr);
  if (stream->state == State::kQueued) std::erase(queued_, stream);
  ReleaseRequest(*stream);
  response_bytes_ -= std::exchange(stream->response_bytes, 0);
  unused_.push_back(stream);
  ++(stream->state == State::kResponded ? responded_ : resets_);
  if (resets_ > kDohResetsMax + responded_) {
    nghttp2_session_terminate_session(session_.get(), NGHTTP2_ENHANCE_YOUR_CALM);
  }
}

DohQuery DohHttp2Framing::Decode(const DohStream& stream) {
  if (stream.is_too_large) return {.error = kDohTooLarge};
  const std::string_view target = stream.target;
  DohRequest request{.method = stream.method,
                     .path = kDohPath,
                     .content_type = stream.content_type,
                     .forwarded_for = stream.forwarded_for,
                     .body = stream.body};
  // The two usual targets need no parser and no copy.
  Request parsed;
  if (target.starts_with(kDohGetPrefix) && target.find_first_of("&%#") == std::string_view::npos) {
    request.dns_parameter = target.substr(kDohGetPrefix.size());
  } else if (target != kDohPath) {
    if (!ReadTarget(target, parsed)) return {.error = kDohNotAQuery};
    request.path = parsed.path;
    request.dns_parameter = parsed.Parameter("dns").value_or("");
  }
  return DecodeDohRequest(request, peer_.address, peer_.trusted_proxies, decoded_);
}

void DohHttp2Framing::Respond(uint32_t request_id, Octets message, std::string&) {
  DohStream* const stream = failed_ ? nullptr : Find(static_cast<int32_t>(request_id));
  if (stream == nullptr) return;  // The client has reset it.
  if (message.empty()) return Reject(*stream, kDohNotAQuery);
  const NumberedValue max_age("max-age=", DohMaxAgeSeconds(message));
  Submit(*stream, 200, kDnsMessageType, AsText(message),
         Http2Header("cache-control", max_age.text()));
}

void DohHttp2Framing::Reject(DohStream& stream, const DohError& error) {
  peer_.rejected.Add();
  Submit(stream, error.status, "text/plain; charset=utf-8",
         stream.method == Method::kHead ? "" : error.text,
         error.status == 405 ? std::optional(Http2Header("allow", kDohMethods)) : std::nullopt);
}

void DohHttp2Framing::Submit(DohStream& stream, int status, std::string_view type,
                             std::string_view body, std::optional<nghttp2_nv> extra_header) {
  ReleaseRequest(stream);
  stream.state = State::kResponding;
  stream.body = body;
  stream.response_bytes = stream.unsent_bytes = body.size();
  response_bytes_ += body.size();
  const WallTime now = clock_.Now();
  const int64_t now_s = absl::ToUnixSeconds(now);
  if (std::exchange(date_s_, now_s) != now_s) date_ = FormatDate(now);
  const NumberedValue code("", static_cast<uint64_t>(status)), length("", body.size());
  const std::array headers = {Http2Header(":status", code.text()),
                              Http2Header("content-type", type),
                              Http2Header("content-length", length.text()),
                              Http2Header("date", date_), extra_header.value_or(nghttp2_nv{})};
  nghttp2_data_provider provider{};
  provider.source.ptr = &stream;
  provider.read_callback = [](nghttp2_session*, int32_t, uint8_t* buffer, size_t bytes,
                              uint32_t* flags, nghttp2_data_source* source, void* self) {
    return static_cast<ssize_t>(
        Of(self).ReadResponse(*static_cast<DohStream*>(source->ptr), {buffer, bytes}, *flags));
  };
  failed_ = nghttp2_submit_response(session_.get(), stream.id, headers.data(),
                                    headers.size() - (extra_header ? 0 : 1), &provider) != 0;
}

size_t DohHttp2Framing::ReadResponse(DohStream& stream, MutableOctets buffer, uint32_t& flags) {
  const size_t bytes = std::min(buffer.size(), stream.unsent_bytes);
  std::copy_n(AsOctets(stream.body).last(stream.unsent_bytes).data(), bytes, buffer.data());
  stream.unsent_bytes -= bytes;
  if (stream.unsent_bytes == 0) {
    response_bytes_ -= std::exchange(stream.response_bytes, 0);
    flags |= NGHTTP2_DATA_FLAG_EOF;
    stream.state = State::kResponded;
  }
  return bytes;
}

void DohHttp2Framing::Flush(std::string& output) {
  while (!failed_) {
    const uint8_t* frame = nullptr;
    const ssize_t bytes = nghttp2_session_mem_send(session_.get(), &frame);
    failed_ = bytes < 0;
    if (bytes <= 0) return;
    output.append(AsText({frame, static_cast<size_t>(bytes)}));
  }
}

void DohHttp2Framing::SayGoodbye(std::string& output) {
  Flush(output);
  if (!ended()) nghttp2_session_terminate_session(session_.get(), NGHTTP2_NO_ERROR);
  Flush(output);
}

}  // namespace

std::unique_ptr<dns::Framing> MakeDohHttp2Framing(const dns::HttpsPeer& peer, const Clock& clock) {
  return std::make_unique<DohHttp2Framing>(peer, clock);
}

}  // namespace pharos::http
