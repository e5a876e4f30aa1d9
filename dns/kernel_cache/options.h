// The settings of the kernel cache.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace pharos::dns {

struct KernelCacheOptions {
  static constexpr uint32_t kBytesMin = 1 << 20, kBytesMax = 1 << 30;

  // Whether `name` is, or matches, this element of `interfaces`.
  static bool Matches(std::string_view element, std::string_view name) {
    return element.ends_with('*') ? name.starts_with(element.substr(0, element.size() - 1))
                                  : name == element;
  }
  bool Includes(std::string_view name) const {
    return std::ranges::any_of(interfaces,
                               [name](const auto& each) { return Matches(each, name); });
  }

  // Empty: off. A name that ends in `*` stands for all that begin with the rest of it.
  std::vector<std::string> interfaces;
  uint32_t bytes = 16 << 20;  // Of the entries and their index.

  friend bool operator==(const KernelCacheOptions&, const KernelCacheOptions&) = default;
};

}  // namespace pharos::dns
