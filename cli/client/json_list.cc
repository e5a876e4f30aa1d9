#include "cli/client/json_list.h"

#include <nlohmann/json.hpp>

namespace pharos::agent {
namespace {

constexpr std::string_view kJsonBlanks = " \t\r\n";

}  // namespace

// The JSON library can only pull its input, and libcurl pushes it. So this finds where the elements
// end, and the library parses each.
bool JsonListReader::Feed(std::string_view piece) {
  while (state_ != State::kFailed && !piece.empty()) {
    const bool is_inside = state_ == State::kInside;
    const size_t at = is_inside ? FindEnd(piece) : piece.find_first_not_of(kJsonBlanks);
    if (is_inside) element_ += piece.substr(0, at);
    if (at == std::string_view::npos) break;
    if (is_inside) {
      EndElement(piece[at] == ']');
    } else {
      state_ = state_ == State::kBefore && piece[at] == '[' ? State::kInside : State::kFailed;
    }
    piece.remove_prefix(at + 1);
  }
  return state_ != State::kFailed;
}

size_t JsonListReader::FindEnd(std::string_view piece) {
  size_t at = 0;
  for (const char c : piece) {
    if (is_in_string_) {
      is_in_string_ = is_escaped_ || c != '"';
      is_escaped_ = !is_escaped_ && c == '\\';
    } else if (depth_ == 0 && (c == ',' || c == ']')) {
      return at;
    } else {
      is_in_string_ = c == '"';
      depth_ += (c == '[' || c == '{' ? 1 : 0) - (c == ']' || c == '}' ? 1 : 0);
    }
    ++at;
  }
  return std::string_view::npos;
}

void JsonListReader::EndElement(bool is_last) {
  if (is_last) state_ = State::kAfter;
  if (is_last && !has_elements_ && element_.find_first_not_of(kJsonBlanks) == std::string::npos)
    return;
  has_elements_ = true;
  const nlohmann::json value = nlohmann::json::parse(element_, nullptr, false);
  element_.clear();
  if (value.is_discarded() || !take_(value)) state_ = State::kFailed;
}

}  // namespace pharos::agent
