// Writes JSON (RFC 8259) as Go's encoding/json does, which clients compare with: compact or
// indented by four spaces, `<`, `>` and `&` escaped, and what is no UTF-8 replaced by U+FFFD.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

namespace pharos {

class MemoryShare;

class JsonWriter {
 public:
  enum class Style { kCompact, kIndented };

  explicit JsonWriter(Style style = Style::kCompact) : indented_(style == Style::kIndented) {}

  // From 64 KiB on, the text grows only as far as `share` can. Past that it is only measured, so
  // the caller must look at needed_bytes() before it takes the text.
  void DrawOn(std::shared_ptr<MemoryShare> share);
  const std::shared_ptr<MemoryShare>& share() const { return share_; }
  // 0 if the text is whole. Otherwise a share of this size has room for it.
  size_t needed_bytes() const;

  // Containers nest; the caller ends what it begins.
  void BeginObject() { Begin('{'); }
  void EndObject() { End('}'); }
  void BeginArray() { Begin('['); }
  void EndArray() { End(']'); }

  // The name of the member whose value comes next.
  void Key(std::string_view name);

  void String(std::string_view value);
  void Base64(std::string_view bytes);  // As a string.
  void Int(int64_t value);
  void Uint(uint64_t value);
  void Double(double value);  // Finite; else null.
  void Bool(bool value);
  void Null();
  // A value that is JSON already.
  void Raw(std::string_view json);

  // Members of an object in one call.
  void Field(std::string_view name, std::string_view value) { Key(name), String(value); }
  void IntField(std::string_view name, int64_t value) { Key(name), Int(value); }
  void UintField(std::string_view name, uint64_t value) { Key(name), Uint(value); }
  void BoolField(std::string_view name, bool value) { Key(name), Bool(value); }
  void RawField(std::string_view name, std::string_view json) { Key(name), Raw(json); }

  void BeginObject(std::string_view name) { Key(name), BeginObject(); }
  void BeginArray(std::string_view name) { Key(name), BeginArray(); }
  // An array of strings, and an object whose members are strings.
  void StringsField(std::string_view name, const auto& strings) {
    BeginArray(name);
    for (const auto& each : strings) String(each);
    EndArray();
  }
  void PairsField(std::string_view name, const auto& pairs) {
    BeginObject(name);
    for (const auto& [key, value] : pairs) Field(key, value);
    EndObject();
  }

  // The text written, which is then taken out; indented text ends in a newline.
  std::string Take();
  // The same for a part of the text.
  std::string TakePiece();

 private:
  void Begin(char open);
  void End(char close);
  // Writes what stands between this value and the one before it. Returns as Reserve does.
  char* Separate(size_t bytes);
  void NewLine();
  // Appends the text in quotes, followed by `suffix`.
  void Quote(std::string_view text, std::string_view suffix);
  void AppendEscaping(std::string_view text);
  void Append(std::string_view text);
  template <typename Value>
  void Number(Value value);
  // The end of the text, behind which `bytes` may be written. The caller then adds to `size_`.
  char* Reserve(size_t bytes) {
    if (size_ + bytes > buffer_.size()) Grow(bytes);
    return buffer_.data() + size_;
  }
  void Grow(size_t bytes);
  void Draw(size_t bytes);

  bool indented_;
  bool first_ = true;       // Nothing was written into the innermost container yet.
  bool after_key_ = false;  // The next value belongs to a key.
  size_t depth_ = 0;
  std::string buffer_;
  size_t size_ = 0;  // Of the text in `buffer_`.
  std::shared_ptr<MemoryShare> share_;
  size_t room_ = SIZE_MAX;
  size_t dropped_bytes_ = 0;
  bool is_refused_ = false;
};

}  // namespace pharos
