#include "base/json/json_writer.h"

#include <openssl/evp.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <bit>
#include <charconv>
#include <cmath>
#include <cstring>
#include <utility>

#include "base/memory/memory_budget.h"
#include "base/text/utf8.h"

namespace pharos {
namespace {

constexpr size_t kIndentWidth = 4;
constexpr size_t kNumberOctetsMax = 32;
constexpr size_t kUncountedTextBytes = size_t{64} << 10;

// How far the text may grow before the share is resized again.
size_t WithHeadroom(size_t bytes) { return bytes + bytes / 16 + 2 * kUncountedTextBytes; }

// One system call costs a third less than a fault for each page. Old kernels refuse it.
void MapPages(char* begin, size_t bytes) {
  static const auto kPageBytes = static_cast<size_t>(sysconf(_SC_PAGESIZE));
  const size_t offset = reinterpret_cast<uintptr_t>(begin) % kPageBytes;
  madvise(begin - offset, offset + bytes, MADV_POPULATE_WRITE);
}

// Whether a byte cannot stand for itself in a string. For a vector, a mask of such bytes.
constexpr auto IsSpecial(auto byte) {
  return (byte < 0x20) | (byte > 0x7F) | (byte == '"') | (byte == '\\') | (byte == '<') |
         (byte == '>') | (byte == '&');
}

constexpr std::array<bool, 256> kIsSpecial = [] {
  std::array<bool, 256> table{};
  for (size_t byte = 0; byte < table.size(); ++byte) table[byte] = IsSpecial(byte) != 0;
  return table;
}();

// Copies the text up to its first special byte, and returns the number of bytes copied.
size_t CopyPlainPrefix(std::string_view text, char* to) {
  using Block = uint8_t __attribute__((vector_size(16)));
  size_t at = 0;
  for (; at + sizeof(Block) <= text.size(); at += sizeof(Block)) {
    Block block;
    std::memcpy(&block, text.data() + at, sizeof block);
    const auto special = std::bit_cast<std::array<uint64_t, 2>>(IsSpecial(block));
    if ((special[0] | special[1]) != 0) break;
    std::memcpy(to + at, &block, sizeof block);
  }
  for (; at < text.size() && !kIsSpecial[static_cast<uint8_t>(text[at])]; ++at) to[at] = text[at];
  return at;
}

// Of a special byte below 0x80.
std::string EscapeOf(char byte) {
  switch (byte) {
    case '"':
    case '\\':
      return {'\\', byte};
    case '\n':
      return "\\n";
    case '\r':
      return "\\r";
    case '\t':
      return "\\t";
    default:
      constexpr char kHex[] = "0123456789abcdef";
      return {'\\', 'u', '0', '0', kHex[byte >> 4], kHex[byte & 0xF]};
  }
}

// The non-ASCII bytes that `text` begins with, up to the next that could begin a line separator.
std::string_view NonAsciiRun(std::string_view text) {
  size_t length = 1;
  while (length < text.size() && (text[length] & 0x80) != 0 && text[length] != '\xE2') ++length;
  return text.substr(0, length);
}

}  // namespace

void JsonWriter::DrawOn(std::shared_ptr<MemoryShare> share) {
  share_ = std::move(share);
  room_ = kUncountedTextBytes;
}

size_t JsonWriter::needed_bytes() const {
  return is_refused_ ? WithHeadroom(dropped_bytes_ + size_) : 0;
}

void JsonWriter::Grow(size_t bytes) {
  // Resizing fills the new bytes, so a long text grows in steps that stay in the processor's cache.
  constexpr size_t kStepMin = 256, kStepMax = size_t{64} << 10;
  if (size_ + bytes > room_) Draw(bytes);
  const size_t step = std::clamp(size_ / 2, kStepMin, kStepMax);
  const size_t end = std::max(size_ + bytes, std::min(size_ + step, room_));
  if (size_ >= kUncountedTextBytes && end <= buffer_.capacity())
    MapPages(buffer_.data() + size_, end - size_);
  buffer_.resize(end);
}

void JsonWriter::Draw(size_t bytes) {
  if (!is_refused_) {
    room_ = std::max(WithHeadroom(size_ + bytes), share_->bytes());
    if (room_ <= buffer_.capacity()) {
      is_refused_ = !share_->TryResize(room_);
    } else if (share_->TryResize(std::max(WithHeadroom(2 * size_ + bytes), room_))) {
      // The text exists twice while it is moved. The rest of the capacity is not touched yet.
      buffer_.reserve(room_);
      share_->ForceResize(room_);
    } else {
      is_refused_ = true;
    }
    if (!is_refused_) return;
  }
  dropped_bytes_ += std::exchange(size_, 0);
  std::string().swap(buffer_);
  share_->ForceResize(0);
  room_ = kUncountedTextBytes;
}

void JsonWriter::Append(std::string_view text) {
  std::ranges::copy(text, Reserve(text.size()));
  size_ += text.size();
}

void JsonWriter::Begin(char open) {
  *Separate(1) = open;
  ++size_;
  ++depth_;
  first_ = true;
}

void JsonWriter::End(char close) {
  --depth_;
  if (!first_ && indented_) NewLine();
  *Reserve(1) = close;
  ++size_;
  first_ = false;
}

inline char* JsonWriter::Separate(size_t bytes) {
  if (!std::exchange(after_key_, false) && depth_ > 0) {
    if (!std::exchange(first_, false)) {
      *Reserve(1) = ',';
      ++size_;
    }
    if (indented_) NewLine();
  }
  return Reserve(bytes);
}

void JsonWriter::NewLine() {
  const size_t bytes = 1 + depth_ * kIndentWidth;
  char* const line = Reserve(bytes);
  std::memset(line, ' ', bytes);
  *line = '\n';
  size_ += bytes;
}

void JsonWriter::AppendEscaping(std::string_view text) {
  // A writer that was refused would allocate room for all the rest again after each escape.
  constexpr size_t kCopiedBytesMax = 1024;
  while (!text.empty()) {
    const std::string_view piece = text.substr(0, kCopiedBytesMax);
    const size_t plain = CopyPlainPrefix(piece, Reserve(piece.size()));
    size_ += plain;
    text.remove_prefix(plain);
    if (plain == piece.size()) continue;
    if ((text[0] & 0x80) == 0) {
      Append(EscapeOf(text[0]));
      text.remove_prefix(1);
    } else if (text.starts_with("\u2028") || text.starts_with("\u2029")) {
      // Line separators end a line in JavaScript, and so may not stand in a script's string.
      Append(text[2] == '\xA8' ? "\\u2028" : "\\u2029");
      text.remove_prefix(3);
    } else {
      std::string_view run = NonAsciiRun(text);
      text.remove_prefix(run.size());
      for (size_t valid = 0; (valid = FindInvalidUtf8(run)) < run.size();) {
        Append(run.substr(0, valid));
        Append("\\ufffd");
        run.remove_prefix(valid + 1);
      }
      Append(run);
    }
  }
}

inline void JsonWriter::Quote(std::string_view text, std::string_view suffix) {
  char* end = Separate(text.size() + 2 + suffix.size());
  *end++ = '"';
  const size_t plain = CopyPlainPrefix(text, end);
  end += plain;
  size_ += 1 + plain;
  if (plain < text.size()) {
    AppendEscaping(text.substr(plain));
    end = Reserve(1 + suffix.size());
  }
  *end++ = '"';
  std::ranges::copy(suffix, end);
  size_ += 1 + suffix.size();
}

void JsonWriter::Key(std::string_view name) {
  indented_ ? Quote(name, ": ") : Quote(name, ":");
  after_key_ = true;
}

void JsonWriter::String(std::string_view value) { Quote(value, ""); }

void JsonWriter::Base64(std::string_view bytes) {
  const size_t size = (bytes.size() + 2) / 3 * 4;
  char* const text = Separate(size + 2);
  EVP_EncodeBlock(reinterpret_cast<uint8_t*>(text + 1),
                  reinterpret_cast<const uint8_t*>(bytes.data()), static_cast<int>(bytes.size()));
  text[0] = text[size + 1] = '"';
  size_ += size + 2;
}

template <typename Value>
void JsonWriter::Number(Value value) {
  char* const digits = Separate(kNumberOctetsMax);
  size_ +=
      static_cast<size_t>(std::to_chars(digits, digits + kNumberOctetsMax, value).ptr - digits);
}

void JsonWriter::Int(int64_t value) { Number(value); }
void JsonWriter::Uint(uint64_t value) { Number(value); }
void JsonWriter::Double(double value) { std::isfinite(value) ? Number(value) : Null(); }
void JsonWriter::Bool(bool value) { Raw(value ? "true" : "false"); }
void JsonWriter::Null() { Raw("null"); }

void JsonWriter::Raw(std::string_view json) {
  Separate(0);
  Append(json);
}

std::string JsonWriter::Take() {
  if (indented_) Append("\n");
  return TakePiece();
}

std::string JsonWriter::TakePiece() {
  buffer_.resize(std::exchange(size_, 0));
  return std::exchange(buffer_, {});
}

}  // namespace pharos
