#include "agent/checks/http2_session.h"

#include <algorithm>

#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/octets.h"
#include "base/random.h"

namespace pharos::agent {

Http2Session::Http2Session() {
  nghttp2_session_callbacks* callbacks = nullptr;
  CHECK(nghttp2_session_callbacks_new(&callbacks) == 0);
  nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, OnFrame);
  nghttp2_session_callbacks_set_on_header_callback(callbacks, OnHeader);
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, OnData);
  nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, OnClose);
  nghttp2_option* options = nullptr;
  CHECK(nghttp2_option_new(&options) == 0);
  // gRPC's clients accept headers that HTTP forbids, such as a value that ends with a space.
  nghttp2_option_set_no_http_messaging(options, 1);
  nghttp2_session* session = nullptr;
  CHECK(nghttp2_session_client_new2(&session, callbacks, this, options) == 0);
  session_.reset(session);
  nghttp2_option_del(options);
  nghttp2_session_callbacks_del(callbacks);
  const nghttp2_settings_entry no_push{.settings_id = NGHTTP2_SETTINGS_ENABLE_PUSH, .value = 0};
  CHECK(nghttp2_submit_settings(session, NGHTTP2_FLAG_NONE, &no_push, 1) == 0);
}

void Http2Session::Ping() {
  SecureRandom(ping_);
  CHECK(nghttp2_submit_ping(session_.get(), NGHTTP2_FLAG_NONE, ping_.data()) == 0);
}

void Http2Session::Request(const Headers& headers, std::string body) {
  unsent_body_ = std::move(body);
  // nghttp2 copies them.
  const auto bytes = [](const std::string& text) {
    return const_cast<uint8_t*>(AsOctets(text).data());
  };
  std::vector<nghttp2_nv> fields;
  fields.reserve(headers.size());
  for (const auto& [name, value] : headers) {
    fields.push_back({bytes(name), bytes(value), name.size(), value.size(), NGHTTP2_NV_FLAG_NONE});
  }
  const nghttp2_data_provider provider{.source = {}, .read_callback = ReadBody};
  CHECK(nghttp2_submit_request(session_.get(), nullptr, fields.data(), fields.size(), &provider,
                               nullptr) > 0);
}

std::string Http2Session::TakeOutput() {
  std::string output;
  const uint8_t* bytes = nullptr;
  while (true) {
    const ssize_t count = nghttp2_session_mem_send(session_.get(), &bytes);
    if (count <= 0) return output;
    output.append(AsText({bytes, static_cast<size_t>(count)}));
  }
}

absl::Status Http2Session::Receive(std::string_view bytes) {
  const ssize_t taken =
      nghttp2_session_mem_recv(session_.get(), AsOctets(bytes).data(), bytes.size());
  if (taken < 0) error_.Update(absl::UnavailableError(nghttp2_strerror(static_cast<int>(taken))));
  return is_answered_ ? absl::OkStatus() : error_;
}

int Http2Session::OnFrame(nghttp2_session*, const nghttp2_frame* frame, void* self) {
  auto& session = *static_cast<Http2Session*>(self);
  const nghttp2_frame_hd& header = frame->hd;
  if (header.type == NGHTTP2_PING) {
    session.is_answered_ |= (header.flags & NGHTTP2_FLAG_ACK) != 0 &&
                            std::ranges::equal(frame->ping.opaque_data, session.ping_);
  } else if (header.type == NGHTTP2_HEADERS || header.type == NGHTTP2_DATA) {
    session.is_answered_ |= (header.flags & NGHTTP2_FLAG_END_STREAM) != 0;
  }
  return 0;
}

int Http2Session::OnHeader(nghttp2_session*, const nghttp2_frame*, const uint8_t* name,
                           size_t name_bytes, const uint8_t* value, size_t value_bytes, uint8_t,
                           void* self) {
  constexpr size_t kOverheadBytes = 32;  // RFC 9113 section 6.5.2.
  auto& session = *static_cast<Http2Session*>(self);
  session.response_.headers[std::string(AsText({name, name_bytes}))] = AsText({value, value_bytes});
  return session.Count(name_bytes + value_bytes + kOverheadBytes);
}

int Http2Session::OnData(nghttp2_session*, uint8_t, int32_t, const uint8_t* data, size_t bytes,
                         void* self) {
  auto& session = *static_cast<Http2Session*>(self);
  session.response_.body += AsText({data, bytes});
  return session.Count(bytes);
}

int Http2Session::OnClose(nghttp2_session*, int32_t, uint32_t code, void* self) {
  static_cast<Http2Session*>(self)->error_.Update(absl::UnavailableError(
      absl::StrFormat("the stream was reset: %s", nghttp2_http2_strerror(code))));
  return 0;
}

ssize_t Http2Session::ReadBody(nghttp2_session*, int32_t, uint8_t* buffer, size_t bytes_max,
                               uint32_t* flags, nghttp2_data_source*, void* self) {
  std::string& body = static_cast<Http2Session*>(self)->unsent_body_;
  const size_t count = body.copy(reinterpret_cast<char*>(buffer), bytes_max);
  body.erase(0, count);
  if (body.empty()) *flags |= NGHTTP2_DATA_FLAG_EOF;
  return static_cast<ssize_t>(count);
}

int Http2Session::Count(size_t bytes) {
  response_bytes_ += bytes;
  if (response_bytes_ <= kResponseBytesMax) return 0;
  error_.Update(
      absl::UnavailableError(absl::StrFormat("the response exceeds %d bytes", kResponseBytesMax)));
  return NGHTTP2_ERR_CALLBACK_FAILURE;
}

}  // namespace pharos::agent
