// The client's side of an HTTP/2 connection (RFC 9113) for one ping or one request. It has no
// socket: bytes go in and come out.
#pragma once

#include <nghttp2/nghttp2.h>

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "base/owned.h"

namespace pharos::agent {

class Http2Session {
 public:
  static constexpr size_t kResponseBytesMax = size_t{64} << 10;

  using Headers = std::vector<std::pair<std::string, std::string>>;
  struct Response {
    std::map<std::string, std::string> headers;  // With the trailers.
    std::string body;
  };

  Http2Session();
  Http2Session(const Http2Session&) = delete;
  Http2Session& operator=(const Http2Session&) = delete;

  // Call one of these, once.
  void Ping();
  void Request(const Headers& headers, std::string body);

  // What to send to the peer now.
  std::string TakeOutput();
  // Unavailable: the bytes are not HTTP/2, or the request was reset, or its response is too long.
  absl::Status Receive(std::string_view bytes);

  // Whether the ping is acknowledged, or the response is complete.
  bool is_answered() const { return is_answered_; }
  const Response& response() const { return response_; }

 private:
  static int OnFrame(nghttp2_session*, const nghttp2_frame* frame, void* self);
  static int OnHeader(nghttp2_session*, const nghttp2_frame*, const uint8_t* name,
                      size_t name_bytes, const uint8_t* value, size_t value_bytes, uint8_t,
                      void* self);
  static int OnData(nghttp2_session*, uint8_t, int32_t, const uint8_t* data, size_t bytes,
                    void* self);
  static int OnClose(nghttp2_session*, int32_t, uint32_t code, void* self);
  static ssize_t ReadBody(nghttp2_session*, int32_t, uint8_t* buffer, size_t bytes_max,
                          uint32_t* flags, nghttp2_data_source*, void* self);
  // Counts bytes of the response. Returns what a callback returns to nghttp2.
  int Count(size_t bytes);

  OwnedPtr<nghttp2_session, nghttp2_session_del> session_;
  std::array<uint8_t, 8> ping_{};
  std::string unsent_body_;
  Response response_;
  size_t response_bytes_ = 0;
  bool is_answered_ = false;
  absl::Status error_;
};

}  // namespace pharos::agent
