#include "config/acl_text.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_replace.h"
#include "base/status_macros.h"
#include "base/text_file.h"
#include "config/syntax/hcl_scanner.h"
#include "config/syntax/json_tidy.h"
#include "config/syntax/source_text.h"

namespace pharos::agent {
namespace {

constexpr std::string_view kLineBreaks[] = {"\n", "\r", "\v", "\f", "\u0085", "\u2028", "\u2029"};

enum class CommentEnd : uint8_t { kLineFeed, kBreakBeforeRule };

// The length of the line break that `text` begins with, or 0.
size_t LineBreakLength(std::string_view text) {
  for (const std::string_view each : kLineBreaks) {
    if (text.starts_with(each)) return each.size();
  }
  return 0;
}

size_t LineCommentLength(std::string_view text, CommentEnd end) {
  size_t at = 0, last_break = 0;
  for (; at < text.size() && text[at] != '\n'; ++at) {
    if (LineBreakLength(text.substr(at)) > 0) last_break = at;
    // Without any of these, what follows a break is more of the comment's prose.
    const bool is_rule = absl::StrContains("{}=", text[at]) || text.substr(at, 2) == "\":";
    if (end == CommentEnd::kBreakBeforeRule && last_break > 0 && is_rule) return last_break;
  }
  return at;
}

// The length of the string or heredoc that `text` begins with, or else 1.
size_t LiteralLength(std::string_view text, bool is_json) {
  const bool is_string = text.starts_with('"');
  if (is_json) return is_string ? EndOfJsonString(text, 0) : 1;
  if (!is_string && !text.starts_with("<<")) return 1;
  HclScanner scanner(text, "", 0);
  (is_string ? scanner.TakeQuoted() : scanner.TakeHeredoc()).IgnoreError();  // ReadHcl reports it.
  return text.size() - scanner.rest().size();
}

// The length that Consul gives the heredoc that `text` begins with; npos if it does not end. Its
// marker may end in a CR, and with `<<-` the closing line must be longer than the marker.
size_t ConsulHeredocLength(std::string_view text) {
  size_t end = text.find('\n');
  const std::string_view opening = text.substr(0, end).substr(2);
  const std::string_view marker = opening.substr(opening.starts_with('-') ? 1 : 0);
  while (end != std::string_view::npos) {
    const size_t start = end + 1;
    end = text.find('\n', start);
    std::string_view line = text.substr(start, end - start);
    if (line.size() < opening.size()) continue;
    line.remove_prefix(std::min(line.find_first_not_of(" \t\r\v\f"), line.size()));
    if (line.starts_with(marker) &&
        line.find_first_not_of('\r', marker.size()) == std::string_view::npos)
      break;
  }
  return end;
}

// Strings, heredocs and comments are copied unchanged. The members describe the rest of the text.
struct ScannedPolicy {
  std::string text;             // With LF for every line break.
  std::string ascii;            // Without other characters, which could disguise a resource.
  bool has_odd_break = false;   // One that Consul refuses.
  bool has_odd_space = false;   // Likewise.
  bool ends_in_equals = false;  // Consul ignores such an unfinished rule.
};

ScannedPolicy ScanPolicy(std::string_view text, bool is_json, CommentEnd comment_end) {
  ScannedPolicy scanned;
  bool follows_consul = comment_end == CommentEnd::kLineFeed;
  while (!text.empty()) {
    size_t length = LineBreakLength(text);
    const bool is_break = length > 0;
    if (is_break) {
      scanned.has_odd_break |= text[0] != '\n' && text[0] != '\r';
    } else if (text.starts_with('#') || text.starts_with("//")) {
      length = LineCommentLength(text, comment_end);
    } else if (text.starts_with("/*")) {
      length = std::min(text.find("*/", 2), text.size() - 2) + 2;
    } else {
      length = LiteralLength(text, is_json);
      scanned.has_odd_space |= UnicodeBlankLength(text) > 0;
      if (!absl::ascii_isblank(text[0])) scanned.ends_in_equals = text[0] == '=';
    }
    std::string_view piece = is_break ? "\n" : text.substr(0, length);
    if (follows_consul && text.starts_with("<<")) {
      const size_t in_consul = ConsulHeredocLength(text);
      follows_consul = in_consul != std::string_view::npos;
      if (follows_consul && in_consul != length) {
        piece = R"("heredoc")";  // No rule uses its content.
        length = in_consul;
      }
    }
    scanned.text += piece;
    if (absl::ascii_isascii(piece[0])) scanned.ascii += piece;
    text.remove_prefix(length);
  }
  return scanned;
}

}  // namespace

bool IsJsonPolicy(std::string_view text) {
  const size_t first = text.find_first_not_of(" \t\r\n");
  return first != std::string_view::npos && text[first] == '{';
}

absl::StatusOr<std::vector<AclReading>> AclReadings(std::string_view given) {
  ASSIGN_OR_RETURN(std::string text, DecodeText(std::string(given), "rules"));
  const bool was_decoded = text != given;
  absl::StrReplaceAll({{"\r\n", "\n"}}, &text);  // As Consul does.
  std::string at_every_break = text;
  for (const std::string_view each : kLineBreaks) {
    absl::StrReplaceAll({{std::string(each), "\n"}}, &at_every_break);
  }
  const bool is_json = IsJsonPolicy(at_every_break);
  const ScannedPolicy consul = ScanPolicy(text, is_json, CommentEnd::kLineFeed);
  const ScannedPolicy shown = ScanPolicy(text, is_json, CommentEnd::kBreakBeforeRule);

  std::vector<AclReading> readings;
  const auto add = [&readings](const std::string& reading, bool may_grant) {
    if (std::ranges::find(readings, reading, &AclReading::text) == readings.end()) {
      readings.push_back({reading, may_grant});
    }
  };
  // Readings of JSON differ by its comments, which Consul refuses.
  const bool is_refused = was_decoded || is_json || consul.has_odd_break || consul.has_odd_space;
  if (!is_refused) add(consul.text, true);
  const bool others_may_grant = is_refused || !consul.ends_in_equals;
  add(shown.text, others_may_grant);
  add(at_every_break, others_may_grant);
  // If lines end in odd breaks, this reading could hide a syntax error in a comment.
  add(consul.text, !consul.has_odd_break);
  add(shown.ascii, false);
  return readings;
}

}  // namespace pharos::agent
