// Reads the fields of one definition object, each by its name without regard to case and
// underscores, and complains about those that nobody asked for.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "config/problems.h"
#include "config/syntax/value.h"

namespace pharos::agent {

// A field that is absent or null leaves its target as it was. A wrong type goes to `problems`.
class FieldReader {
 public:
  // Borrows all three. `path` is what messages call the object: services[0]. An object may also
  // come as a list of one; anything else is a problem and reads as empty.
  FieldReader(const Value& object, std::string path, Problems& problems);

  void Read(std::string_view name, std::string& target);
  void Read(std::string_view name, bool& target);
  // In `min`..`max`.
  void Read(std::string_view name, int& target, int min = 0, int max = INT32_MAX);
  void Port(std::string_view name, int& target);
  void Read(std::string_view name, absl::Duration& target);
  void Read(std::string_view name, std::vector<std::string>& target);
  void Read(std::string_view name, std::vector<std::pair<std::string, std::string>>& target);
  void Read(std::string_view name,
            std::vector<std::pair<std::string, std::vector<std::string>>>& target);
  // These call `read` for a nested object, or for each of a map of them, and then ReportUnknown.
  void Object(std::string_view name, const std::function<void(FieldReader&)>& read);
  void ObjectMap(std::string_view name,
                 const std::function<void(const std::string& key, FieldReader&)>& read);
  // The raw value, or null.
  const Value* Any(std::string_view name);
  // Reports the fields that were never asked for; false if there are any. Call it last.
  bool ReportUnknown();
  // Whether nothing was wrong with what was asked for.
  bool all_good() const { return all_good_; }

  std::string PathOf(std::string_view name) const;
  // The object's own place.
  const Position& at() const { return object_->at; }
  void Problem(const Position& at, std::string_view message) { problems_.Add(at, message); }

 private:
  const Value* Take(std::string_view name, Value::Kind kind, std::string_view type_word);
  void Report(const Position& at, std::string_view message) {
    all_good_ = false;
    problems_.Add(at, message);
  }
  void AppendTexts(const Value& list, const std::string& path, std::vector<std::string>& target);

  const Value* object_;
  std::string path_;
  Problems& problems_;
  std::vector<std::string_view> asked_;
  bool all_good_ = true;
};

}  // namespace pharos::agent
