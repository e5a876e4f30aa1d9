// Text that is safe to write to a terminal: the terminal shows each character, and obeys none.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace pharos {

// `text` with a visible escape in place of each control character (C0, DEL and C1), bidirectional
// embedding, override or isolate, Unicode line separator, and byte that is not UTF-8. Examples are
// `\n`, `\x1b`, `\u202e` and `\xe9`. Valid JSON on one line stays valid, with the same value.
std::string EscapeLine(std::string_view text);

// The same, but newlines and tabs stay.
std::string EscapeLines(std::string_view text);

// How many bytes at the end of `text` begin a character that further bytes may complete.
size_t UnfinishedCharacterBytes(std::string_view text);

}  // namespace pharos
