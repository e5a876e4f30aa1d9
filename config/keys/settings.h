// Typed reads from a merged tree that was checked against the schema.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "config/addresses/address_template.h"
#include "config/problems.h"
#include "config/syntax/value.h"

namespace pharos::agent {

// What a configuration takes from the machine it is for.
struct Machine {
  std::string host_name;
  std::vector<InterfaceAddress> interfaces;
  std::string home = {};  // Of this process's user; empty: there is none.
};

// What building yields beside the configuration.
struct BuildNotes {
  std::vector<std::string> warnings;
  std::vector<std::string> no_effect_keys;  // Of definitions; those of the tree are not here.
};

// A key that is not set leaves its target as it was, so targets hold the defaults. Values of a
// wrong type, which the schema has complained of already, count as not set.
class Settings {
 public:
  template <typename T>
  using Choices = std::vector<std::pair<std::string_view, T>>;

  // Borrows all.
  Settings(const Value& tree, const SourceNames& names, const Machine& machine, Problems& problems,
           BuildNotes& notes)
      : tree_(tree), names_(names), machine_(machine), problems_(problems), notes_(notes) {}

  const Machine& machine() const { return machine_; }

  void Read(std::string_view path, bool& target) const;
  void Read(std::string_view path, double& target) const;
  void Read(std::string_view path, std::string& target) const;
  void Read(std::string_view path, absl::Duration& target) const;  // Negative ones are a problem.
  void Read(std::string_view path, std::vector<std::string>& target) const;
  void Read(std::string_view path, std::vector<std::pair<std::string, std::string>>& target) const;
  void Read(std::string_view path,
            std::vector<std::pair<std::string, absl::Duration>>& target) const;
  // Empty, or false, if it is not set.
  std::string Text(std::string_view path) const;
  bool IsTrue(std::string_view path) const;
  // These three report a value outside of what is allowed as a problem.
  std::optional<int64_t> ReadInt(std::string_view path, int64_t min, int64_t max) const;
  void ReadBetween(std::string_view path, absl::Duration min, absl::Duration max,
                   absl::Duration& target) const;
  template <typename T>
  void Choose(std::string_view path, const std::string& word, const Choices<T>& choices,
              T& target) const {
    std::string expected;
    for (const auto& choice : choices) {
      if (choice.first == word) return void(target = choice.second);
      if (!expected.empty()) expected += &choice == &choices.back() ? " or " : ", ";
      expected += choice.first;
    }
    Complain(path, "is \"" + word + "\"; expected " + expected);
  }

  bool Has(std::string_view path) const { return tree_.FindPath(path) != nullptr; }
  // Whether the key is not set, and may all the same be in a source that could not be read.
  bool MayBeElsewhere(std::string_view path) const { return problems_.incomplete() && !Has(path); }
  const Value* Find(std::string_view path) const { return tree_.FindPath(path); }
  // A problem with, or a warning about, what was given for `path`; at its place if it was given. Of
  // a key that MayBeElsewhere it is no problem.
  void Problem(std::string_view path, std::string message) const;
  void Warn(std::string_view path, std::string message) const;
  // A problem with one element of a list, at its place.
  void ProblemAt(const Value& element, std::string_view message) const {
    problems_.Add(element.at, message);
  }
  // The message, after the place where `path` was given.
  std::string Locate(std::string_view path, std::string message) const;
  // A problem whose message is the key followed by `rest`.
  void Complain(std::string_view path, std::string_view rest) const {
    Problem(path, std::string(path) + " " + std::string(rest));
  }

 private:
  const Value* FindKind(std::string_view path, Value::Kind kind) const;
  absl::Duration ReadDuration(std::string_view path, const Value& value) const;

  const Value& tree_;
  const SourceNames& names_;
  const Machine& machine_;
  Problems& problems_;
  BuildNotes& notes_;
};

}  // namespace pharos::agent
