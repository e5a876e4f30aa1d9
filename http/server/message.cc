#include "http/server/message.h"

#include <algorithm>
#include <array>

#include "base/check.h"
#include "base/storage/gzip.h"
#include "base/text/text.h"

namespace pharos::http {
namespace {

constexpr std::array<std::string_view, 7> kMethodNames = {"GET",  "PUT",     "POST", "DELETE",
                                                          "HEAD", "OPTIONS", ""};

std::optional<std::string_view> FirstValue(const TextPairs& pairs, std::string_view name) {
  const auto found = std::find_if(pairs.begin(), pairs.end(),
                                  [name](const auto& pair) { return pair.first == name; });
  if (found == pairs.end()) return std::nullopt;
  return found->second;
}

}  // namespace

std::string_view MethodName(Method method) { return kMethodNames[static_cast<size_t>(method)]; }

std::optional<std::string_view> Request::Header(std::string_view name) const {
  return FirstValue(headers, name);
}

std::optional<std::string_view> Request::Parameter(std::string_view name) const {
  return FirstValue(query, name);
}

Body::Body(std::string plain, const std::shared_ptr<MemoryShare>& share)
    : plain_(std::move(plain)), share_(share) {
  if (share != nullptr) share->ForceResize(is_small() ? 0 : memory_bytes());
}

size_t Body::memory_bytes() const {
  return std::max(plain_.size() + (is_gzipped_ ? gzipped_.size() : 0), kSmallShareBytes + 1);
}

std::shared_ptr<MemoryShare> Body::Hold(const std::string& client, bool forced) const {
  if (is_small()) return nullptr;
  const MutexLock lock(holding_);
  std::shared_ptr<MemoryShare> share = share_.lock();
  if (share != nullptr) return share;
  share = std::make_shared<MemoryShare>(client);
  if (forced) share->ForceResize(memory_bytes());
  if (!share->TryResize(memory_bytes())) return nullptr;
  share_ = share;
  return share;
}

const std::string& Body::gzipped() const {
  if (is_gzipped_) return gzipped_;
  const MutexLock lock(compressing_);
  if (is_gzipped_) return gzipped_;
  const ByteSink append = [this](std::string_view piece) {
    gzipped_ += piece;
    return absl::OkStatus();
  };
  CHECK(Gzip(SourceOf(plain_), append).ok());
  const MutexLock holding(holding_);
  is_gzipped_ = true;
  if (const auto share = share_.lock(); share != nullptr && !is_small())
    share->ForceResize(memory_bytes());
  return gzipped_;
}

Response EmptyResponse(int status) {
  return {.status = status, .content_type = {}, .headers = {}, .body = nullptr};
}

Response TextResponse(int status, std::string text) {
  return {.status = status,
          .content_type = "text/plain; charset=utf-8",
          .headers = {},
          .body = std::make_shared<const Body>(std::move(text))};
}

Response JsonResponse(std::string json) {
  return {.status = 200,
          .content_type = "application/json",
          .headers = {},
          .body = std::make_shared<const Body>(std::move(json))};
}

Response JsonResponse(JsonWriter& json) {
  if (json.needed_bytes() > 0) return NoRoomResponse(json.needed_bytes(), json.share()->budget());
  return {.status = 200,
          .content_type = "application/json",
          .headers = {},
          .body = std::make_shared<const Body>(json.Take(), json.share())};
}

Response NoRoomResponse(size_t needed_bytes, MemoryBudget& budget) {
  Response response =
      TextResponse(429, std::string(budget.DescribeRefusal(needed_bytes).message()));
  response.needed_bytes = needed_bytes;
  return response;
}

std::optional<std::string> PercentDecode(std::string_view text, bool plus_is_blank) {
  std::string decoded;
  decoded.reserve(text.size());
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '+' && plus_is_blank) {
      decoded += ' ';
    } else if (text[i] != '%') {
      decoded += text[i];
    } else {
      if (i + 2 >= text.size()) return std::nullopt;
      const std::optional<int> high = HexDigit(text[i + 1]), low = HexDigit(text[i + 2]);
      if (!high || !low) return std::nullopt;
      decoded += static_cast<char>(*high * 16 + *low);
      i += 2;
    }
  }
  return decoded;
}

}  // namespace pharos::http
