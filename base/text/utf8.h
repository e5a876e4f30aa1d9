// UTF-8 (RFC 3629).
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace pharos {

// The octets of the well-formed character that `text` begins with; 0 if it begins with none.
size_t Utf8Length(std::string_view text);

// False for what is no character: surrogates, and numbers beyond U+10FFFF.
bool AppendUtf8(uint32_t character, std::string& out);

// The offset of the first octet that does not belong to well-formed UTF-8; text.size() if all do.
size_t FindInvalidUtf8(std::string_view text);

inline bool IsUtf8(std::string_view text) { return FindInvalidUtf8(text) == text.size(); }

// `text` with U+FFFD in place of each byte that is not part of well-formed UTF-8, as JSON and
// Protocol Buffers require. Characters beyond `bytes_max` bytes of the result are dropped whole.
std::string ToUtf8(std::string_view text, size_t bytes_max = std::string::npos);

}  // namespace pharos
