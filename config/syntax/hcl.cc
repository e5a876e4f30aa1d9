#include "config/syntax/hcl.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "config/syntax/hcl_scanner.h"
#include "config/syntax/template_hint.h"

namespace pharos::agent {
namespace {

class HclReader {
 public:
  HclReader(std::string_view text, std::string_view source_name, uint32_t source, Dialect dialect)
      : scanner_(text, source_name, source), dialect_(dialect) {}

  absl::StatusOr<Value> ReadFile() {
    Value map = Value::Map(scanner_.position());
    while (true) {
      RETURN_IF_ERROR(scanner_.SkipBlanks());
      if (scanner_.AtEnd()) return map;
      RETURN_IF_ERROR(ReadEntry(map, 1));
    }
  }

 private:
  struct Key {
    std::string text;
    Position at;
  };

  // `key = value`, `key { ... }` or `key "label" { ... }`, and a comma after it if there is one.
  absl::Status ReadEntry(Value& map, int depth) {
    std::vector<Key> keys;
    RETURN_IF_ERROR(ReadKeys(keys));
    Value value;
    if (scanner_.Peek() == '=') {
      if (keys.size() > 1) {
        return Unexpected(absl::StrFormat("{ after the label of block %s", keys[0].text));
      }
      scanner_.Advance();
      RETURN_IF_ERROR(ReadValue(value, depth));
    } else if (scanner_.Peek() == '{') {
      // Each label is an object around the block.
      RETURN_IF_ERROR(ReadObject(value, depth + static_cast<int>(keys.size()) - 1));
    } else {
      return Unexpected(absl::StrFormat("= or { after the key %s", keys[0].text));
    }
    for (size_t i = keys.size() - 1; i > 0; --i) {
      Value outer = Value::Map(value.at);
      outer.map.push_back({std::move(keys[i].text), keys[i].at, std::move(value)});
      value = std::move(outer);
    }
    map.map.push_back({std::move(keys[0].text), keys[0].at, std::move(value)});
    RETURN_IF_ERROR(scanner_.SkipBlanks());
    if (scanner_.Peek() == ',') scanner_.Advance();
    return absl::OkStatus();
  }

  // The key and the labels after it, and the blanks behind them.
  absl::Status ReadKeys(std::vector<Key>& keys) {
    RETURN_IF_ERROR(RefusePlaceholder());
    while (true) {
      const Position at = scanner_.position();
      if (scanner_.Peek() == '"') {
        absl::StatusOr<std::string> text = scanner_.TakeQuoted();
        if (!text.ok()) return text.status();
        keys.push_back({*std::move(text), at});
      } else if (scanner_.AtWord()) {
        keys.push_back({std::string(scanner_.TakeWord()), at});
      } else if (keys.empty()) {
        return Unexpected("a key");
      } else {
        return absl::OkStatus();
      }
      if (keys.size() > kConfigDepthMax) return TooDeep();
      if (dialect_ == Dialect::kPolicy && (keys.size() > 2 || at.line != keys[0].at.line)) {
        return scanner_.Error(
            keys[0].at,
            absl::StrFormat("unfinished rule; expected = or { after %s, or one name and {",
                            keys[0].text));
      }
      RETURN_IF_ERROR(scanner_.SkipBlanks());
    }
  }

  absl::Status ReadValue(Value& value, int depth) {
    RETURN_IF_ERROR(scanner_.SkipBlanks());
    const Position at = scanner_.position();
    const char first = scanner_.Peek();
    RETURN_IF_ERROR(RefusePlaceholder());
    if (first == '{') return ReadObject(value, depth);
    if (first == '[') return ReadList(value, depth);
    if (first == '"' || (first == '<' && scanner_.Peek(1) == '<')) {
      absl::StatusOr<std::string> text =
          first == '"' ? scanner_.TakeQuoted() : scanner_.TakeHeredoc();
      if (!text.ok()) return text.status();
      if (scanner_.AtWord()) {
        const std::string_view rest = scanner_.rest().substr(0, scanner_.rest().find('\n'));
        const std::string message =
            QuoteInTemplateMessage(*text, absl::StrFormat("%s\"%s", *text, rest));
        if (!message.empty()) return scanner_.Error(scanner_.position(), message);
      }
      value = Value::Text(at, *std::move(text));
      return absl::OkStatus();
    }
    if ((first >= '0' && first <= '9') || first == '-' || first == '.') {
      ASSIGN_OR_RETURN(value, scanner_.TakeNumber());
      return absl::OkStatus();
    }
    if (scanner_.rest().empty() || !scanner_.AtWord()) return Unexpected("a value");
    return ReadBool(value);
  }

  absl::Status ReadBool(Value& value) {
    const Position at = scanner_.position();
    const std::string given = scanner_.DescribeNext();
    const std::string_view word = scanner_.TakeWord();
    if (word != "true" && word != "false") {
      return scanner_.Error(at,
                            absl::StrFormat("%s is not a value; expected true, false, a number, a "
                                            "list, an object, or a double-quoted string",
                                            given));
    }
    value = Value::Bool(at, word == "true");
    return absl::OkStatus();
  }

  // An unquoted `${NAME}`, `{{ name }}` or `{% if x %}` where a key or a value should be.
  absl::Status RefusePlaceholder() {
    const char first = scanner_.Peek();
    if (first != '$' && first != '{' && first != '<' && first != '%') return absl::OkStatus();
    const std::string_view line = scanner_.rest().substr(0, scanner_.rest().find('\n'));
    const std::string_view placeholder = FindPlaceholder(line);
    if (placeholder.empty() || placeholder.data() != line.data()) return absl::OkStatus();
    return scanner_.Error(scanner_.position(), PlaceholderMessage(placeholder));
  }

  absl::Status ReadObject(Value& value, int depth) {
    if (depth >= kConfigDepthMax) return TooDeep();
    const Position start = scanner_.position();
    value = Value::Map(start);
    scanner_.Advance();
    while (true) {
      RETURN_IF_ERROR(scanner_.SkipBlanks());
      if (scanner_.AtEnd()) return scanner_.Error(start, "unterminated object; expected }");
      if (scanner_.Peek() == '}') break;
      RETURN_IF_ERROR(ReadEntry(value, depth + 1));
    }
    scanner_.Advance();
    return absl::OkStatus();
  }

  absl::Status ReadList(Value& value, int depth) {
    if (depth >= kConfigDepthMax) return TooDeep();
    const Position start = scanner_.position();
    value = Value::List(start);
    scanner_.Advance();
    while (true) {
      RETURN_IF_ERROR(scanner_.SkipBlanks());
      if (scanner_.AtEnd()) return scanner_.Error(start, "unterminated list; expected ]");
      if (scanner_.Peek() == ']') break;
      RETURN_IF_ERROR(ReadValue(value.list.emplace_back(), depth + 1));
      RETURN_IF_ERROR(scanner_.SkipBlanks());
      if (scanner_.Peek() == ',') {
        scanner_.Advance();
      } else if (scanner_.Peek() != ']' && !scanner_.AtEnd()) {
        return Unexpected("a comma or ] after a list element");
      }
    }
    scanner_.Advance();
    return absl::OkStatus();
  }

  absl::Status Unexpected(std::string_view expected) const {
    return scanner_.Error(scanner_.position(), absl::StrFormat("%s found; expected %s",
                                                               scanner_.DescribeNext(), expected));
  }
  absl::Status TooDeep() const {
    return scanner_.Error(
        scanner_.position(),
        absl::StrFormat("objects and lists are nested more than %d levels deep", kConfigDepthMax));
  }

  HclScanner scanner_;
  const Dialect dialect_;
};

}  // namespace

absl::StatusOr<Value> ReadHcl(std::string_view text, std::string_view source_name, uint32_t source,
                              Dialect dialect) {
  if (text.size() > kConfigOctetsMax) {
    return absl::InvalidArgumentError(AtPosition(
        source_name, {source, 1, 1},
        absl::StrFormat("%d bytes; expected at most %d", text.size(), kConfigOctetsMax)));
  }
  HclReader reader(text, source_name, source, dialect);
  return reader.ReadFile();
}

}  // namespace pharos::agent
