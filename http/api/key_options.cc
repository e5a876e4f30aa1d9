#include "http/api/key_options.h"

#include <algorithm>

#include "absl/strings/str_format.h"

namespace pharos::http {

bool IsKeyPath(std::string_view path) {
  return path.starts_with("/v1/kv/") || path.starts_with("/v1/session/") || path == "/v1/txn";
}

std::optional<Response> RefuseLargeBody(std::string_view path, size_t body_bytes,
                                        const KeyOptions& options) {
  const bool is_value = path.starts_with("/v1/kv/");
  const size_t bytes_max = is_value
                               ? options.value_bytes_max
                               : std::max(options.value_bytes_max, options.transaction_bytes_max);
  if (body_bytes <= bytes_max) return std::nullopt;
  return TextResponse(413, absl::StrFormat("Request body(%d bytes) too large, max size: %d bytes. "
                                           "The limit is set by limits.%s.",
                                           body_bytes, bytes_max,
                                           is_value ? "kv_max_value_size" : "txn_max_req_len"));
}

}  // namespace pharos::http
