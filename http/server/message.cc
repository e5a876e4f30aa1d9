#include "http/server/message.h"

#include <algorithm>
#include <array>

#include "base/check.h"
#include "base/gzip.h"
#include "base/text.h"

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

const std::string& Body::gzipped() const {
  if (is_gzipped_) return gzipped_;
  is_claimed_ = true;
  const MutexLock lock(compressing_);
  if (is_gzipped_) return gzipped_;
  const ByteSink append = [this](std::string_view piece) {
    gzipped_ += piece;
    return absl::OkStatus();
  };
  CHECK(Gzip(SourceOf(plain_), append).ok());
  is_gzipped_ = true;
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
