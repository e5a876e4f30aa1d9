#include "config/syntax/json_reader.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "config/syntax/hcl.h"
#include "config/syntax/json_tidy.h"
#include "config/syntax/template_hint.h"

namespace pharos::agent {
namespace {

// How much of what was given a message shows.
constexpr size_t kShownOctetsMax = 24;

bool IsJsonWordOctet(char c) {
  return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '_' || c == '-';
}

// Follows the parser through the text token by token, as its events do not say where they stand.
// The text up to each token was found well-formed, so a token's end can be seen from its start.
class TokenCursor {
 public:
  TokenCursor(std::string_view text, uint32_t source) : text_(text), position_{source, 1, 1} {}

  // The position of the next token, which is passed.
  Position Next() {
    while (offset_ < text_.size() && IsBetweenTokens(text_[offset_])) Advance();
    const Position start = position_;
    if (offset_ >= text_.size()) return start;
    const char first = text_[offset_];
    Advance();
    if (first == '"') {
      while (offset_ < text_.size() && text_[offset_] != '"') {
        if (text_[offset_] == '\\') Advance();
        Advance();
      }
      Advance();
    } else if (first != '{' && first != '}' && first != '[' && first != ']') {
      while (offset_ < text_.size() && !EndsWord(text_[offset_])) Advance();
    }
    return start;
  }
  // The position of the octet at `offset`, or of the end; not to be followed by Next.
  Position PassTo(size_t offset) {
    while (offset_ < offset && offset_ < text_.size()) Advance();
    return position_;
  }
  // The same for the token that `offset` is in, which is the next one or a misplaced `,` or `:`.
  Position PassToTokenOf(size_t offset) {
    while (offset_ < offset && offset_ < text_.size() && IsBetweenTokens(text_[offset_])) Advance();
    return position_;
  }
  size_t offset() const { return offset_; }

 private:
  static bool IsBetweenTokens(char c) {
    return c == ' ' || c == '\t' || c == '\r' || c == '\n' || c == ',' || c == ':';
  }
  static bool EndsWord(char c) { return IsBetweenTokens(c) || c == '}' || c == ']'; }
  void Advance() {
    if (offset_ >= text_.size()) return;
    if (text_[offset_++] == '\n') {
      ++position_.line;
      position_.column = 1;
    } else {
      ++position_.column;
    }
  }

  std::string_view text_;
  size_t offset_ = 0;
  Position position_;
};

// What nlohmann's parser calls; each call returns whether to go on.
class TreeMaker : public nlohmann::json_sax<nlohmann::json> {
 public:
  TreeMaker(std::string_view text, std::string_view source_name, uint32_t source)
      : text_(text), source_name_(source_name), cursor_(text, source) {}

  bool null() override { return Put(Value::Null(cursor_.Next())); }
  bool boolean(bool value) override { return Put(Value::Bool(cursor_.Next(), value)); }
  bool number_integer(number_integer_t value) override {
    return Put(Value::Int(cursor_.Next(), value));
  }
  bool number_unsigned(number_unsigned_t value) override {
    const Position at = cursor_.Next();
    const bool fits = value <= static_cast<number_unsigned_t>(INT64_MAX);
    return Put(fits ? Value::Int(at, static_cast<int64_t>(value))
                    : Value::Float(at, static_cast<double>(value)));
  }
  bool number_float(number_float_t value, const string_t& /*spelling*/) override {
    return Put(Value::Float(cursor_.Next(), value));
  }
  bool string(string_t& value) override {
    return Put(Value::Text(cursor_.Next(), std::move(value)));
  }
  bool binary(binary_t& /*value*/) override { return false; }  // JSON text has none.

  bool key(string_t& key) override {
    open_.back().key_at = cursor_.Next();
    open_.back().key = std::move(key);
    return true;
  }
  bool start_object(size_t /*elements*/) override { return Open(true); }
  bool start_array(size_t /*elements*/) override { return Open(false); }
  bool end_object() override { return Close(); }
  bool end_array() override { return Close(); }

  bool parse_error(size_t position, const std::string& /*last_token*/,
                   const nlohmann::json::exception& error) override {
    const size_t offset = position > 0 ? position - 1 : 0;
    const std::string_view what = error.what();
    // What is wrong within a text is shown at its very place.
    const bool in_text = what.find("invalid string") != std::string_view::npos;
    const Position at = in_text ? cursor_.PassTo(offset) : cursor_.PassToTokenOf(offset);
    Fail(at, Explain(cursor_.offset(), what));
    return false;
  }

  absl::StatusOr<Value> Result() && {
    if (!status_.ok()) return status_;
    if (!root_.is(Value::Kind::kMap)) {
      return absl::InvalidArgumentError(AtPosition(
          source_name_, root_.at,
          absl::StrFormat("the file contains a %s; expected an object", root_.TypeWord())));
    }
    return std::move(root_);
  }

 private:
  // An object or a list whose end was not seen yet.
  struct Container {
    Value value;
    std::string key;
    Position key_at;
  };

  bool IsInObject() const { return open_.back().value.is(Value::Kind::kMap); }
  bool Open(bool is_object) {
    const Position at = cursor_.Next();
    if (open_.size() >= static_cast<size_t>(kConfigDepthMax)) {
      Fail(at, absl::StrFormat("objects and lists are nested more than %d levels deep",
                               kConfigDepthMax));
      return false;
    }
    open_.push_back(Container{is_object ? Value::Map(at) : Value::List(at), {}, {}});
    return true;
  }
  bool Close() {
    cursor_.Next();
    Value closed = std::move(open_.back().value);
    open_.pop_back();
    return Put(std::move(closed));
  }
  bool Put(Value value) {
    if (open_.empty()) {
      root_ = std::move(value);
    } else if (IsInObject()) {
      Container& object = open_.back();
      object.value.map.push_back({std::move(object.key), object.key_at, std::move(value)});
    } else {
      open_.back().value.list.push_back(std::move(value));
    }
    return true;
  }
  void Fail(const Position& at, std::string_view message) {
    status_ = absl::InvalidArgumentError(AtPosition(source_name_, at, message));
  }
  // Why the token at `offset` is refused, in the words of whoever wrote the file; `what` is what
  // the parser says of it.
  std::string Explain(size_t offset, std::string_view what) const {
    const auto says = [what](std::string_view words) {
      return what.find(words) != std::string_view::npos;
    };
    const std::string_view rest = text_.substr(std::min(offset, text_.size()));
    if (const std::string_view placeholder = PlaceholderAt(offset); !placeholder.empty()) {
      return PlaceholderMessage(placeholder);
    }
    if (rest.starts_with("/*")) return "unterminated comment; expected */";
    if (says("invalid string")) return ExplainText(says);
    if (rest.empty()) return ExplainEnd();
    for (const std::string_view quote : {"'", "\u2018", "\u2019", "\u201c", "\u201d"}) {
      if (!rest.starts_with(quote)) continue;
      return absl::StrFormat("%s is not a valid JSON quote; expected \"", quote);
    }
    if (IsJsonWordOctet(rest[0]) && offset > 0 && text_[offset - 1] == '"') {
      const size_t line_start = text_.rfind('\n', offset) + 1;
      const std::string_view line = text_.substr(line_start);
      std::string message = QuoteInTemplateMessage(line.substr(0, offset - 1 - line_start),
                                                   line.substr(0, line.find('\n')));
      if (!message.empty()) return message;
    }
    const std::string token = ShowToken(rest);
    if (open_.empty() && says("expected end of input")) {
      return absl::StrFormat("%s found after the end of the object; expected one object", token);
    }
    if (open_.empty()) {
      return absl::StrFormat("%s found; expected { (HCL files must have the .hcl extension)",
                             token);
    }
    if (says("parsing object key")) {
      if (!IsJsonWordOctet(rest[0])) return absl::StrFormat("%s found; expected a key", token);
      return absl::StrFormat("the key %s is not quoted; expected double quotes", token);
    }
    if (says("parsing object separator")) {
      return absl::StrFormat("%s found; expected : after the key", token);
    }
    if (says("parsing object") || says("parsing array")) {
      return absl::StrFormat("%s found; expected a comma before it, or %c", token,
                             IsInObject() ? '}' : ']');
    }
    return absl::StrFormat(
        "%s is not a value; expected true, false, null, a number, a list, an object, or a "
        "double-quoted string",
        token);
  }
  template <typename Says>
  static std::string ExplainText(const Says& says) {
    if (says("backslash")) {
      return "unknown escape sequence; expected \\\\ for a backslash, or \\\" \\/ \\b \\f \\n \\r "
             "\\t \\uNNNN";
    }
    if (says("control character") && !says("U+000A") && !says("U+000D")) {
      return "unescaped control character; expected an escape sequence such as \\t";
    }
    if (!says("control character") && (says("\\u") || says("surrogate"))) {
      return "escape sequence is not a valid character; expected \\u and four hexadecimal digits";
    }
    return "unterminated string; expected a closing \" on the same line";
  }
  std::string ExplainEnd() const {
    if (open_.empty()) return "end of file; expected an object";
    const bool is_object = IsInObject();
    return absl::StrFormat("end of file; expected %c for the %s that starts on line %d",
                           is_object ? '}' : ']', is_object ? "object" : "list",
                           open_.back().value.at.line);
  }
  // A placeholder that the token at `offset` is, or begins within: `{{ x }}` is an object up to its
  // second brace.
  std::string_view PlaceholderAt(size_t offset) const {
    for (const size_t start : {offset, offset > 0 ? offset - 1 : offset}) {
      const std::string_view rest = text_.substr(std::min(start, text_.size()));
      const std::string_view line = rest.substr(0, rest.find('\n'));
      const std::string_view placeholder = FindPlaceholder(line);
      if (!placeholder.empty() && placeholder.data() == line.data()) return placeholder;
    }
    return {};
  }
  static std::string ShowToken(std::string_view rest) {
    size_t length = 0;
    while (length < std::min(rest.size(), kShownOctetsMax) && IsJsonWordOctet(rest[length]))
      ++length;
    if (rest[0] == '"') {
      const size_t end = rest.find('"', 1);
      if (end < kShownOctetsMax) return std::string(rest.substr(0, end + 1));
    }
    return absl::Utf8SafeCHexEscape(std::string(rest.substr(0, std::max<size_t>(length, 1))));
  }

  std::string_view text_;
  std::string_view source_name_;
  TokenCursor cursor_;
  std::vector<Container> open_;
  Value root_;
  absl::Status status_;
};

}  // namespace

absl::StatusOr<Value> ReadJson(std::string_view text, std::string_view source_name,
                               uint32_t source) {
  const Position start{source, 1, 1};
  if (text.size() > kConfigOctetsMax) {
    return absl::InvalidArgumentError(AtPosition(
        source_name, start,
        absl::StrFormat("%d bytes; expected at most %d", text.size(), kConfigOctetsMax)));
  }
  if (text.find_first_not_of(" \t\r\n") == std::string_view::npos) return Value::Map(start);
  const std::string tidy = BlankExtras(text);
  TreeMaker maker(tidy, source_name, source);
  nlohmann::json::sax_parse(tidy.begin(), tidy.end(), &maker);
  return std::move(maker).Result();
}

}  // namespace pharos::agent
