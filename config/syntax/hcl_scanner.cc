#include "config/syntax/hcl_scanner.h"

#include <algorithm>
#include <charconv>
#include <optional>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "base/text/utf8.h"
#include "config/syntax/source_text.h"

namespace pharos::agent {
namespace {

bool IsBlank(char c) { return c == ' ' || c == '\t' || c == '\r' || c == '\n'; }

bool IsWordOctet(char c) {
  return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '_' || c == '-' || c == '.' ||
         static_cast<unsigned char>(c) >= 0x80;
}

// What the octet after a backslash stands for, where it stands for one octet.
std::optional<char> SimpleEscape(char c) {
  switch (c) {
    case 'a':
      return '\a';
    case 'b':
      return '\b';
    case 'f':
      return '\f';
    case 'n':
      return '\n';
    case 'r':
      return '\r';
    case 't':
      return '\t';
    case 'v':
      return '\v';
    case '\\':
    case '"':
      return c;
    default:
      return std::nullopt;
  }
}

size_t LeadingBlanks(std::string_view line) {
  size_t count = 0;
  while (count < line.size() && (line[count] == ' ' || line[count] == '\t')) ++count;
  return count;
}

// The text of a `<<-` heredoc: without the closing marker's indent when every line that is not
// empty has it, else as it was written.
std::string JoinUnindented(const std::vector<std::string_view>& lines, std::string_view indent) {
  bool all_indented = true;
  for (const std::string_view line : lines) {
    if (!line.starts_with(indent) && LeadingBlanks(line) < line.size()) all_indented = false;
  }
  std::string text;
  for (const std::string_view line : lines) {
    const size_t cut = all_indented ? std::min(indent.size(), LeadingBlanks(line)) : 0;
    text.append(line.substr(cut)).push_back('\n');
  }
  return text;
}

}  // namespace

void HclScanner::Advance(size_t octets) {
  for (; octets > 0 && !AtEnd(); --octets, ++offset_) {
    if (Peek() == '\n' || (Peek() == '\r' && Peek(1) != '\n')) {
      ++position_.line;
      position_.column = 1;
    } else {
      ++position_.column;
    }
  }
}

absl::Status HclScanner::Error(const Position& at, std::string_view message) const {
  return absl::InvalidArgumentError(AtPosition(source_name_, at, message));
}

std::string HclScanner::DescribeNext() const {
  if (AtEnd()) return "end of file";
  size_t length = 0;
  while (length < 24 && IsWordOctet(Peek(length))) ++length;
  const std::string_view shown = rest().substr(0, length == 0 ? 1 : length);
  return absl::StrCat("\"", absl::Utf8SafeCHexEscape(std::string(shown)), "\"");
}

absl::Status HclScanner::SkipBlanks() {
  while (!AtEnd()) {
    if (IsBlank(Peek())) {
      Advance();
    } else if (const size_t length = UnicodeBlankLength(rest()); length > 0) {
      Advance(length);
    } else if (Peek() == '#' || (Peek() == '/' && Peek(1) == '/')) {
      Advance(std::min(rest().find_first_of("\r\n"), rest().size()));
    } else if (Peek() == '/' && Peek(1) == '*') {
      const size_t end = rest().find("*/", 2);
      if (end == std::string_view::npos) {
        return Error(position_, "unterminated comment; expected */");
      }
      Advance(end + 2);
    } else {
      break;
    }
  }
  return absl::OkStatus();
}

bool HclScanner::AtWord() const {
  return IsWordOctet(Peek()) && !AtEnd() && UnicodeBlankLength(rest()) == 0;
}

std::string_view HclScanner::TakeWord() {
  size_t length = 0;
  while (IsWordOctet(Peek(length)) && length < rest().size() &&
         UnicodeBlankLength(rest().substr(length)) == 0)
    ++length;
  const std::string_view word = rest().substr(0, length);
  Advance(length);
  return word;
}

absl::StatusOr<std::string> HclScanner::TakeQuoted() {
  const Position start = position_;
  Advance();
  std::string text;
  int braces = 0;  // Inside ${...} a quote does not end the text, nor does a backslash escape.
  while (true) {
    const char c = Peek();
    if (AtEnd() || ((c == '\n' || c == '\r') && braces == 0)) {
      return Error(start, "unterminated string; expected a closing \" on the same line");
    }
    if (c == '\0') return Error(position_, "NUL byte in a string; expected text");
    if (c == '"' && braces == 0) break;
    if (c == '\\' && braces == 0) {
      RETURN_IF_ERROR(TakeEscape(text));
      continue;
    }
    if (c == '{' && (braces > 0 || text_[offset_ - 1] == '$')) ++braces;
    if (c == '}' && braces > 0) --braces;
    if (c != '\r' || Peek(1) != '\n') text.push_back(c);
    Advance();
  }
  Advance();
  return text;
}

absl::Status HclScanner::TakeEscape(std::string& text) {
  const Position start = position_;
  const char kind = Peek(1);
  if (const std::optional<char> octet = SimpleEscape(kind)) {
    text.push_back(*octet);
    Advance(2);
    return absl::OkStatus();
  }
  const bool octal = kind >= '0' && kind <= '7';
  if (!octal && kind != 'x' && kind != 'u' && kind != 'U') {
    return Error(start, "unknown escape sequence; expected \\\\ \\\" \\n \\t \\r \\xNN or \\uNNNN");
  }
  Advance(octal ? 1 : 2);
  absl::StatusOr<uint32_t> point = octal ? TakeCodePoint(8, 3)
                                         : TakeCodePoint(16, kind == 'x'   ? 2
                                                             : kind == 'u' ? 4
                                                                           : 8);
  if (!point.ok()) return point.status();
  // An octet beyond ASCII by its number would make text that is not UTF-8.
  if ((octal || kind == 'x') && *point >= 0x80) {
    return Error(start, "non-ASCII escape sequence; expected \\uNNNN for this character");
  }
  if (*point == 0 || !AppendUtf8(*point, text)) {
    return Error(start, "escape sequence is not a valid character");
  }
  return absl::OkStatus();
}

absl::StatusOr<uint32_t> HclScanner::TakeCodePoint(int base, int digits) {
  const std::string_view number = rest().substr(0, static_cast<size_t>(digits));
  uint32_t point = 0;
  const auto [end, error] =
      std::from_chars(number.data(), number.data() + number.size(), point, base);
  if (error != std::errc() || end != number.data() + digits) {
    return Error(position_, absl::StrFormat("expected %d digits of base %d in an escape sequence",
                                            digits, base));
  }
  Advance(static_cast<size_t>(digits));
  return point;
}

absl::StatusOr<std::string> HclScanner::TakeHeredoc() {
  const Position start = position_;
  Advance(2);
  const bool unindent = Peek() == '-';
  if (unindent) Advance();
  const std::string_view marker = TakeWord();
  Advance(LeadingBlanks(rest()));
  if (marker.empty() || (Peek() != '\r' && Peek() != '\n')) {
    return Error(start, "heredoc has no marker; expected <<MARKER followed by a newline");
  }
  // As in Consul, a CR without LF is part of the text, unless it is how this file ends its lines.
  const size_t padding = std::min(rest().find_first_not_of(" \t\r"), rest().size());
  const bool ends_in_lf = Peek(padding) == '\n';
  Advance(ends_in_lf ? padding + 1 : 1);
  std::vector<std::string_view> lines;
  while (!AtEnd()) {
    const std::string_view line =
        rest().substr(0, rest().find_first_of(ends_in_lf ? "\n" : "\r\n"));
    const size_t indent = std::min(line.find_first_not_of(" \t\r\v\f"), line.size());
    std::string_view word = line.substr(indent);
    while (word.ends_with('\r')) word.remove_suffix(1);
    if (word == marker) {
      Advance(line.size());  // Its line end is a blank like any other.
      return JoinUnindented(lines, unindent ? line.substr(0, indent) : std::string_view());
    }
    lines.push_back(line.substr(0, line.size() - (line.ends_with('\r') ? 1 : 0)));
    Advance(line.size() + 1);
  }
  return Error(start, absl::StrFormat("unterminated heredoc; expected a line with %s", marker));
}

absl::StatusOr<Value> HclScanner::TakeNumber() {
  const Position start = position_;
  size_t length = Peek() == '-' ? 1 : 0;
  while (IsWordOctet(Peek(length)) || (Peek(length) == '+' && length > 0 &&
                                       (Peek(length - 1) == 'e' || Peek(length - 1) == 'E'))) {
    ++length;
  }
  const std::string_view word = rest().substr(0, length);
  const bool negative = word.starts_with('-');
  std::string_view digits = word.substr(negative ? 1 : 0);

  int base = 10;
  if (digits.starts_with("0x") || digits.starts_with("0X")) {
    base = 16;
    digits.remove_prefix(2);
  } else if (digits.size() > 1 && digits[0] == '0' &&
             digits.find_first_of(".eE") == std::string_view::npos) {
    base = 8;
    digits.remove_prefix(1);
  }
  if (!digits.empty() && digits[0] != '-') {
    uint64_t magnitude = 0;
    const char* last = digits.data() + digits.size();
    const auto whole = std::from_chars(digits.data(), last, magnitude, base);
    const uint64_t largest = (uint64_t{1} << 63) - (negative ? 0 : 1);
    if (whole.ec == std::errc() && whole.ptr == last && magnitude <= largest) {
      Advance(length);
      return Value::Int(start, static_cast<int64_t>(negative ? ~magnitude + 1 : magnitude));
    }
    double number = 0;
    const auto real = std::from_chars(digits.data(), last, number);
    const bool has_point = digits.find_first_of(".eE") != std::string_view::npos;
    if (base == 10 && has_point && real.ec == std::errc() && real.ptr == last &&
        (absl::ascii_isdigit(digits[0]) || digits[0] == '.')) {
      Advance(length);
      return Value::Float(start, negative ? -number : number);
    }
  }
  return Error(start, absl::StrFormat("%s is not a number; expected an integer, a decimal number "
                                      "or a quoted string such as \"%s\"",
                                      DescribeNext(), word.substr(0, 24)));
}

}  // namespace pharos::agent
