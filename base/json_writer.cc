#include "base/json_writer.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <utility>

#include "base/memory_budget.h"
#include "base/utf8.h"

namespace pharos {
namespace {

constexpr size_t kIndentWidth = 4;
constexpr size_t kNumberOctetsMax = 32;
constexpr size_t kUncountedTextBytes = size_t{64} << 10;

// How far the text may grow before the share is resized again.
size_t WithHeadroom(size_t bytes) { return bytes + bytes / 16 + 2 * kUncountedTextBytes; }

template <typename Number>
void AppendNumber(Number value, std::string& text) {
  char digits[kNumberOctetsMax];
  const auto [end, error] = std::to_chars(std::begin(digits), std::end(digits), value);
  text.append(std::begin(digits), end);
}

void AppendUnicodeEscape(unsigned code, std::string& text) {
  constexpr char kHex[] = "0123456789abcdef";
  text += "\\u";
  for (int shift = 12; shift >= 0; shift -= 4) text += kHex[(code >> shift) & 0xF];
}

// Whether an octet stands for itself in a string.
bool IsPlain(unsigned char octet) {
  return octet >= 0x20 && octet < 0x7F && octet != '"' && octet != '\\' && octet != '<' &&
         octet != '>' && octet != '&';
}

void AppendEscaped(unsigned char octet, std::string& text) {
  switch (octet) {
    case '"':
    case '\\':
      text += '\\';
      text += static_cast<char>(octet);
      return;
    case '\n':
      text += "\\n";
      return;
    case '\r':
      text += "\\r";
      return;
    case '\t':
      text += "\\t";
      return;
    default:
      AppendUnicodeEscape(octet, text);
  }
}

// Appends a run of the non-ASCII bytes that `value` begins with, and returns its length. The run
// ends before the next byte that could begin a line separator.
size_t AppendNonAscii(std::string_view value, std::string& text) {
  if (value.starts_with("\u2028") || value.starts_with("\u2029")) {
    // Line separators end a line in JavaScript, and so may not stand in a script's string.
    AppendUnicodeEscape(value[2] == '\xA8' ? 0x2028 : 0x2029, text);
    return 3;
  }
  size_t length = 1;
  while (length < value.size() && (value[length] & 0x80) != 0 && value[length] != '\xE2') ++length;
  for (std::string_view run = value.substr(0, length);;) {
    const size_t valid = FindInvalidUtf8(run);
    if (valid > 0) text.append(run.data(), valid);
    if (valid == run.size()) return length;
    text += "\\ufffd";
    run.remove_prefix(valid + 1);
  }
}

void AppendQuoted(std::string_view value, std::string& text) {
  text += '"';
  size_t i = 0;
  while (i < value.size()) {
    size_t plain_end = i;
    while (plain_end < value.size() && IsPlain(static_cast<unsigned char>(value[plain_end]))) {
      ++plain_end;
    }
    text.append(value, i, plain_end - i);
    i = plain_end;
    if (i == value.size()) break;
    const auto octet = static_cast<unsigned char>(value[i]);
    if (octet < 0x7F) {
      AppendEscaped(octet, text);
      ++i;
      continue;
    }
    i += AppendNonAscii(value.substr(i), text);
  }
  text += '"';
}

}  // namespace

void JsonWriter::DrawOn(std::shared_ptr<MemoryShare> share) {
  share_ = std::move(share);
  room_ = kUncountedTextBytes;
}

size_t JsonWriter::needed_bytes() const {
  return is_refused_ ? WithHeadroom(dropped_bytes_ + text_.size()) : 0;
}

void JsonWriter::Draw(size_t bytes) {
  if (!is_refused_) {
    room_ = std::max(WithHeadroom(text_.size() + bytes), share_->bytes());
    if (room_ <= text_.capacity()) {
      is_refused_ = !share_->TryResize(room_);
    } else if (share_->TryResize(std::max(WithHeadroom(2 * text_.size() + bytes), room_))) {
      // The text exists twice while it is moved. The rest of the capacity is not touched yet.
      text_.reserve(room_);
      share_->ForceResize(room_);
    } else {
      is_refused_ = true;
    }
    if (!is_refused_) return;
  }
  dropped_bytes_ += text_.size();
  std::string().swap(text_);
  share_->ForceResize(0);
  room_ = kUncountedTextBytes;
}

void JsonWriter::Begin(char open) {
  MakeRoom(0);
  Separate();
  text_ += open;
  ++depth_;
  first_ = true;
}

void JsonWriter::End(char close) {
  --depth_;
  if (!first_) NewLine();
  text_ += close;
  first_ = false;
}

void JsonWriter::Separate() {
  if (after_key_) {
    after_key_ = false;
    return;
  }
  if (depth_ == 0) return;
  if (!first_) text_ += ',';
  NewLine();
  first_ = false;
}

void JsonWriter::NewLine() {
  if (!indented_) return;
  text_ += '\n';
  text_.append(depth_ * kIndentWidth, ' ');
}

void JsonWriter::Key(std::string_view name) {
  MakeRoom(name.size());
  Separate();
  AppendQuoted(name, text_);
  text_ += indented_ ? ": " : ":";
  after_key_ = true;
}

void JsonWriter::String(std::string_view value) {
  MakeRoom(value.size());
  Separate();
  AppendQuoted(value, text_);
}

void JsonWriter::Int(int64_t value) {
  Separate();
  AppendNumber(value, text_);
}

void JsonWriter::Uint(uint64_t value) {
  Separate();
  AppendNumber(value, text_);
}

void JsonWriter::Double(double value) {
  if (!std::isfinite(value)) return Null();
  Separate();
  AppendNumber(value, text_);
}

void JsonWriter::Bool(bool value) { Raw(value ? "true" : "false"); }
void JsonWriter::Null() { Raw("null"); }

void JsonWriter::Raw(std::string_view json) {
  MakeRoom(json.size());
  Separate();
  text_ += json;
}

std::string JsonWriter::Take() {
  if (indented_) text_ += '\n';
  return TakePiece();
}

std::string JsonWriter::TakePiece() { return std::exchange(text_, {}); }

}  // namespace pharos
