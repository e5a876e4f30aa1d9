// An HTTP request that was read and a response to be written, as values (RFC 9110).
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "base/json/json_writer.h"
#include "base/memory/memory_budget.h"
#include "base/mutex.h"
#include "base/storage/blob.h"
#include "base/text/text_pairs.h"
#include "http/server/body_stream.h"

namespace pharos::http {

// A request or a response up to this size uses the reserve of the memory budget.
inline constexpr size_t kSmallMessageBytes = size_t{64} << 10;

enum class Method : uint8_t { kGet, kPut, kPost, kDelete, kHead, kOptions, kOther };

// The method's name as it stands in a request line; empty for kOther.
std::string_view MethodName(Method method);

// The address without its port.
inline std::string ClientOf(const std::string& peer) { return peer.substr(0, peer.rfind(':')); }

struct Request {
  Method method = Method::kGet;
  std::string_view method_name;  // As sent; for messages. Of static storage.
  std::string path;              // The target up to `?`, as sent: not percent-decoded.
  // What follows `?`, split at `&` and the first `=`, decoded once (`+` is a blank).
  TextPairs query;
  TextPairs headers;  // Names in lower case, values without blanks around them.
  std::string body;   // Decoded from chunks.
  // Instead of `body`, for a large one that goes to ServerOptions::large_path.
  std::shared_ptr<const Blob> file = nullptr;
  std::string peer;  // `IP:PORT` of the client; empty for one on a Unix socket.
  // For the request and the copies that its handler makes. Null for one of ordinary size.
  std::shared_ptr<MemoryShare> share = nullptr;
  std::string relayed_by = {};  // Instead of `peer`: the IP address of the agent that has sent it.

  // Whose share of the memory budget it uses.
  std::string client() const { return peer.empty() ? relayed_by : ClientOf(peer); }
  // The first value of a header (its name in lower case) or of a query parameter; nullopt: absent.
  std::optional<std::string_view> Header(std::string_view name) const;
  std::optional<std::string_view> Parameter(std::string_view name) const;
  bool HasParameter(std::string_view name) const { return Parameter(name).has_value(); }
};

// A body that any number of responses may share, so that what many clients wait for
// is encoded, and compressed, once.
class Body {
 public:
  // `share`, if any, is what the body was written under.
  explicit Body(std::string plain, const std::shared_ptr<MemoryShare>& share = nullptr);

  // A share of the memory budget for as long as the body is being sent. All who send it at the same
  // time get the same one. Null for a small body, and if there is no room and it is not `forced`.
  // Any thread.
  std::shared_ptr<MemoryShare> Hold(const std::string& client, bool forced = false) const;
  bool is_small() const { return plain_.size() <= kSmallMessageBytes; }
  size_t memory_bytes() const;

  const std::string& plain() const { return plain_; }
  // The same compressed (RFC 1952), made at the first call. Any thread.
  const std::string& gzipped() const;
  bool is_gzipped() const { return is_gzipped_; }

 private:
  std::string plain_;
  mutable Mutex compressing_;
  mutable std::atomic<bool> is_gzipped_ = false;
  mutable std::string gzipped_;
  mutable Mutex holding_;
  mutable std::weak_ptr<MemoryShare> share_ ABSL_GUARDED_BY(holding_);
};

struct Response {
  int status = 200;
  std::string content_type;          // Empty: no header, for a response without a body.
  TextPairs headers;                 // Besides those the server adds.
  std::shared_ptr<const Body> body;  // Shared: many responses may have one. Null: empty.
  // Instead of `body`: sent as it is, as fast as the client reads.
  std::shared_ptr<const Blob> file = nullptr;
  // Instead of both: its length is not known. It belongs to one response.
  std::shared_ptr<BodyStream> stream = nullptr;
  // Set in a refusal for lack of memory. With a share of this size, a second attempt can succeed.
  size_t needed_bytes = 0;
};

// A response without a body.
Response EmptyResponse(int status);
// A response of plain text, which errors are.
Response TextResponse(int status, std::string text);
Response JsonResponse(std::string json);
// Takes the text of a writer that may draw on the memory budget.
Response JsonResponse(JsonWriter& json);
// 429, with `needed_bytes`.
Response NoRoomResponse(size_t needed_bytes, MemoryBudget& budget = MemoryBudget::Shared());

// Percent-decodes once (RFC 3986 section 2.1); nullopt where `%` is not followed by two hex digits.
std::optional<std::string> PercentDecode(std::string_view text, bool plus_is_blank);

}  // namespace pharos::http
