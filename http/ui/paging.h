// Lists in pages. A page begins behind the last row of the one before, by its sort key: what comes
// or goes above does not move it.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "http/server/message.h"
#include "registry/snapshot/name_list.h"

namespace pharos::http {

// Where a row stands: by the number, then by the two texts. Borrows them.
struct SortKey {
  uint64_t major = 0;
  std::string_view minor, last;
  friend bool operator==(const SortKey&, const SortKey&) = default;
  friend bool operator<(const SortKey& a, const SortKey& b) {
    if (a.major != b.major) return a.major < b.major;
    if (a.minor != b.minor) return a.minor < b.minor;
    return a.last < b.last;
  }
};
// As clients have it; opaque to them.
std::string ToCursor(const SortKey& key);

struct PageOptions {
  static constexpr size_t kLimitMax = 1000;

  size_t limit = 100;
  std::string after = {};  // Empty: from the first on.
};
// `limit` and `after`; InvalidArgument for a limit that is none, or a cursor of nobody's.
absl::StatusOr<PageOptions> ParsePageOptions(const Request& request);

// Of a cursor; nullopt for what is none. Borrows the text.
std::optional<SortKey> FromCursor(std::string_view cursor);

// The rows of a list that are alike but for their names, so that only those of a page are made.
struct PlainRows {
  size_t unlisted() const { return count - names.size(); }

  size_t count = 0;
  size_t before = 0;  // Of them, those that come before `names`.
  // On each side of the page's start, one more than a page holds.
  std::vector<std::string_view> names;
};
// Each of `names` that is not among `others` has the key {major, name}. `others` are some of the
// names.
PlainRows FindPlainRows(const registry::NameList& names, std::vector<std::string_view> others,
                        uint64_t major, const PageOptions& options);

// The values of `after` for the pages beside one.
struct Cursors {
  std::string previous;  // Empty: that is the first page, or there is none.
  std::string next;      // Empty: there is none.
};

template <typename Row>
struct Page {
  std::vector<const Row*> rows;  // In order.
  size_t before = 0;             // Rows that come first.
  Cursors cursors;
};

// The page of rows that `options` say, by their member `key`. Borrows the rows.
template <typename Row>
Page<Row> TakePage(const std::vector<Row>& rows, const PageOptions& options) {
  Page<Row> page;
  const std::optional<SortKey> after = FromCursor(options.after);
  std::vector<SortKey> earlier;
  page.rows.reserve(rows.size());
  for (const Row& row : rows) {
    if (!after || *after < row.key) {
      page.rows.push_back(&row);
    } else {
      earlier.push_back(row.key);
    }
  }
  page.before = earlier.size();
  if (earlier.size() > options.limit) {
    const auto previous = earlier.end() - static_cast<std::ptrdiff_t>(options.limit) - 1;
    std::nth_element(earlier.begin(), previous, earlier.end());
    page.cursors.previous = ToCursor(*previous);
  }
  const size_t count = std::min(options.limit, page.rows.size());
  std::partial_sort(page.rows.begin(), page.rows.begin() + static_cast<std::ptrdiff_t>(count),
                    page.rows.end(), [](const Row* a, const Row* b) { return a->key < b->key; });
  if (count < page.rows.size()) page.cursors.next = ToCursor(page.rows[count - 1]->key);
  page.rows.resize(count);
  return page;
}

}  // namespace pharos::http
