// A set of borrowed texts that is filled first and then read once, such as the tags of a service.
#pragma once

#include <algorithm>
#include <cstddef>
#include <string_view>
#include <vector>

namespace pharos::http {

class TextSet {
 public:
  void Add(std::string_view text) {
    // Most sets have few texts, each added many times.
    constexpr size_t kComparedMax = 8;
    const auto compared =
        texts_.begin() + static_cast<ptrdiff_t>(std::min(texts_.size(), kComparedMax));
    if (std::find(texts_.begin(), compared, text) == compared) texts_.push_back(text);
  }
  void AddAll(const auto& texts) {
    for (const auto& text : texts) Add(text);
  }

  const std::vector<std::string_view>& Sorted() {
    std::ranges::sort(texts_);
    texts_.erase(std::unique(texts_.begin(), texts_.end()), texts_.end());
    return texts_;
  }

 private:
  std::vector<std::string_view> texts_;
};

}  // namespace pharos::http
