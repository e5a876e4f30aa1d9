// Reads a JSON list that arrives in pieces, and holds only one element at a time.
#pragma once

#include <cstddef>
#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>
#include <utility>

namespace pharos::agent {

class JsonListReader {
 public:
  // `take` gets each element, and returns false to end the reading.
  explicit JsonListReader(std::function<bool(const nlohmann::json&)> take)
      : take_(std::move(take)) {}

  // False once the text is invalid or `take` has returned false.
  bool Feed(std::string_view piece);
  // Whether the list has been closed, and all of it was taken.
  bool is_complete() const { return state_ == State::kAfter; }

 private:
  enum class State { kBefore, kInside, kAfter, kFailed };

  // Returns the position of the comma or bracket that ends the element, or npos.
  size_t FindEnd(std::string_view piece);
  void EndElement(bool is_last);

  const std::function<bool(const nlohmann::json&)> take_;
  State state_ = State::kBefore;
  std::string element_;
  int depth_ = 0;
  bool is_in_string_ = false, is_escaped_ = false, has_elements_ = false;
};

}  // namespace pharos::agent
