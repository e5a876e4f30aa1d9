#include "config/syntax/ambiguous_text.h"

#include <re2/re2.h>
#include <utf8cpp/utf8.h>

#include <cstdint>

#include "absl/strings/str_format.h"
#include "base/files/text_file.h"

namespace pharos::agent {

absl::Status RefuseAmbiguousText(std::string_view text, std::string_view name) {
  static const RE2& kControl =
      *new RE2(R"(([^\P{Cc}\t\n\r]|\r[^\r\n]|[\x{2028}-\x{202E}\x{2066}-\x{2069}]))");
  // Format characters, spaces, and the others that Unicode lists as Default_Ignorable_Code_Point.
  static const RE2& kInvisible = *new RE2(
      R"(([^\P{Zs} ]|[\p{Cf}\x{34F}\x{115F}\x{1160}\x{17B4}\x{17B5}\x{180B}-\x{180F}\x{2065})"
      R"(\x{3164}\x{FE00}-\x{FE0F}\x{FFA0}\x{FFF0}-\x{FFF8}\x{E0000}-\x{E0FFF}]))");
  // A byte order mark is between tokens where files were concatenated.
  static const RE2& kBetweenTokens =
      *new RE2(R"((?:[\s\p{Zs}\x{FEFF}{}]|#.*|//.*|/\*(?s:.*?)(?:\*/|\z))*)");
  static const RE2& kStringOrWord = *new RE2(R"("(?:[^"\\\n]|\\.)*"?|[^\s\p{Zs}{}#/"]+|/)");
  static const RE2& kUnclearEnd = *new RE2(R"(^[^"]*?(<<)|^".*?(\$\{)[^}]*(?:\{|$))");

  const auto refuse = [&](re2::StringPiece at, std::string_view cause) {
    return TextErrorAfter({text.data(), at.data()}, name, cause);
  };
  const auto code = [](re2::StringPiece at) -> uint32_t {
    return utf8::peek_next(at.begin(), at.end());
  };
  re2::StringPiece rest(text.data(), text.size()), found, brace;
  if (RE2::PartialMatch(rest, kControl, &found)) {
    return refuse(found, absl::StrFormat("U+%04X can change how an editor shows the lines; remove "
                                         "it, or replace it with a newline",
                                         code(found)));
  }
  while (RE2::Consume(&rest, kBetweenTokens)) {
    const char* const start = rest.data();
    if (!RE2::Consume(&rest, kStringOrWord)) break;
    const re2::StringPiece token(start, static_cast<size_t>(rest.data() - start));
    if (RE2::PartialMatch(token, kInvisible, &found)) {
      return refuse(found, absl::StrFormat("U+%04X is invisible; remove it, or write it as an "
                                           "escape sequence in a quoted name",
                                           code(found)));
    }
    if (!RE2::PartialMatch(token, kUnclearEnd, &found, &brace)) continue;
    return brace.empty() ? refuse(found, "heredoc found; expected a double-quoted string")
                         : refuse(brace, "${ is not closed; expected } before the next \" or {");
  }
  return absl::OkStatus();
}

}  // namespace pharos::agent
