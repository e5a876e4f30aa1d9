#include "http/ui/paging.h"

#include <charconv>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/text/text.h"

namespace pharos::http {
namespace {

// The number that a text begins with and a colon behind it, which are taken away.
std::optional<uint64_t> TakeNumber(std::string_view& text) {
  uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc() || end == text.data() + text.size() || *end != ':') return std::nullopt;
  text.remove_prefix(static_cast<size_t>(end - text.data()) + 1);
  return number;
}

}  // namespace

std::string ToCursor(const SortKey& key) {
  std::string cursor = absl::StrCat(key.major, ":", key.minor.size(), ":");
  cursor += key.minor;
  cursor += key.last;
  return cursor;
}

std::optional<SortKey> FromCursor(std::string_view cursor) {
  const std::optional<uint64_t> major = TakeNumber(cursor);
  if (!major) return std::nullopt;
  const std::optional<uint64_t> octets = TakeNumber(cursor);
  if (!octets || *octets > cursor.size()) return std::nullopt;
  return SortKey{*major, cursor.substr(0, *octets), cursor.substr(*octets)};
}

PlainRows FindPlainRows(const registry::NameList& names, std::vector<std::string_view> others,
                        uint64_t major, const PageOptions& options) {
  size_t first = 0;
  if (const std::optional<SortKey> after = FromCursor(options.after);
      after && after->major >= major)
    first = after->major > major ? names.size() : names.UpperBound(after->minor);
  std::ranges::sort(others);
  size_t earlier = 0;
  while (first > 0 && earlier <= options.limit)
    earlier += std::ranges::binary_search(others, names[--first]) ? 0U : 1U;
  auto other =
      first == names.size() ? others.end() : std::ranges::lower_bound(others, names[first]);
  PlainRows plain{.count = names.size() - others.size(),
                  .before = first - static_cast<size_t>(other - others.begin()),
                  .names = {}};
  for (const std::string_view name : names.In({first, names.size()})) {
    if (plain.names.size() > earlier + options.limit) break;
    if (other != others.end() && *other == name) {
      ++other;
    } else {
      plain.names.push_back(name);
    }
  }
  return plain;
}

absl::StatusOr<PageOptions> ParsePageOptions(const Request& request) {
  PageOptions options;
  if (const auto text = request.Parameter("limit")) {
    if (!ParseInteger(*text, options.limit) || options.limit == 0 ||
        options.limit > PageOptions::kLimitMax) {
      return absl::InvalidArgumentError(
          absl::StrFormat("limit is \"%s\"; expected a number from 1 to %d", text->substr(0, 32),
                          PageOptions::kLimitMax));
    }
  }
  options.after = request.Parameter("after").value_or("");
  if (!options.after.empty() && !FromCursor(options.after)) {
    return absl::InvalidArgumentError(
        absl::StrFormat("after is \"%s\"; expected the Next value of the previous page",
                        options.after.substr(0, 64)));
  }
  return options;
}

}  // namespace pharos::http
