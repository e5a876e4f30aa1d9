// What is wrong with a configuration: all of it in one message, so that an operator mends a file
// once and not line by line.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "absl/status/status.h"
#include "config/syntax/value.h"

namespace pharos::agent {

class Problems {
 public:
  static constexpr size_t kListedMax = 20;  // Further ones are only counted.

  // Borrows `names`, which may grow meanwhile.
  explicit Problems(const SourceNames& names) : names_(names) {}

  // Something wrong at a place, and something wrong at none in particular. After
  // HideKnownPlaces, what was complained of before it is not complained of again.
  void Add(const Position& at, std::string_view message);
  void Add(std::string message);
  // A part of a source that is ignored. It does not make the configuration invalid.
  void Warn(const Position& at, std::string_view message);
  const std::vector<std::string>& warnings() const { return warnings_; }

  void HideKnownPlaces() { hidden_.swap(places_); }
  // A source could not be read: what seems to be missing may stand there.
  void SetIncomplete() { incomplete_ = true; }
  bool incomplete() const { return incomplete_; }

  bool empty() const { return count_ == 0; }
  // Whether further messages are only counted, so that they need not be put together.
  bool full() const { return listed_.size() >= kListedMax; }
  // OK without problems; else InvalidArgument: the message itself if it is the only one, or
  // `N errors occurred:` and a line for each.
  absl::Status ToStatus() const;

 private:
  const SourceNames& names_;
  std::vector<std::string> listed_, warnings_;
  size_t count_ = 0;
  std::set<std::tuple<uint32_t, uint32_t, uint32_t>> places_, hidden_;  // Source, line, column.
  bool incomplete_ = false;
};

}  // namespace pharos::agent
