#include "config/keys/settings.h"

#include "absl/strings/str_format.h"
#include "base/text/go_duration.h"

namespace pharos::agent {

const Value* Settings::FindKind(std::string_view path, Value::Kind kind) const {
  const Value* value = tree_.FindPath(path);
  return value != nullptr && value->is(kind) ? value : nullptr;
}

void Settings::Read(std::string_view path, bool& target) const {
  if (const Value* value = FindKind(path, Value::Kind::kBool)) target = value->boolean;
}

void Settings::Read(std::string_view path, double& target) const {
  if (const Value* value = FindKind(path, Value::Kind::kFloat)) target = value->number;
}

void Settings::Read(std::string_view path, std::string& target) const {
  if (const Value* value = FindKind(path, Value::Kind::kText)) target = value->text;
}

absl::Duration Settings::ReadDuration(std::string_view path, const Value& value) const {
  const absl::StatusOr<absl::Duration> duration = ParseGoDuration(value.text);
  if (!duration.ok()) return absl::ZeroDuration();  // The schema has said so.
  if (*duration < absl::ZeroDuration()) {
    problems_.Add(value.at, absl::StrFormat("%s: invalid duration: \"%s\": it is negative", path,
                                            value.text));
  }
  return *duration;
}

void Settings::Read(std::string_view path, absl::Duration& target) const {
  if (const Value* value = FindKind(path, Value::Kind::kText)) target = ReadDuration(path, *value);
}

void Settings::Read(std::string_view path, std::vector<std::string>& target) const {
  const Value* list = FindKind(path, Value::Kind::kList);
  if (list == nullptr) return;
  target.clear();
  for (const Value& element : list->list) target.push_back(element.text);
}

void Settings::Read(std::string_view path,
                    std::vector<std::pair<std::string, std::string>>& target) const {
  const Value* map = FindKind(path, Value::Kind::kMap);
  if (map == nullptr) return;
  for (const Entry& entry : map->map) target.emplace_back(entry.key, entry.value.text);
}

void Settings::Read(std::string_view path,
                    std::vector<std::pair<std::string, absl::Duration>>& target) const {
  const Value* map = FindKind(path, Value::Kind::kMap);
  if (map == nullptr) return;
  for (const Entry& entry : map->map) {
    target.emplace_back(entry.key,
                        ReadDuration(absl::StrFormat("%s[%s]", path, entry.key), entry.value));
  }
}

std::optional<int64_t> Settings::ReadInt(std::string_view path, int64_t min, int64_t max) const {
  const Value* value = FindKind(path, Value::Kind::kInt);
  if (value == nullptr) return std::nullopt;
  if (value->integer < 0 && min == 0) {
    problems_.Add(value->at,
                  absl::StrFormat("%s cannot be %d. Must be greater than or equal to zero", path,
                                  value->integer));
  } else if (value->integer < min || value->integer > max) {
    problems_.Add(value->at, absl::StrFormat("%s cannot be %d. Must be between %d and %d", path,
                                             value->integer, min, max));
  } else {
    return value->integer;
  }
  return std::nullopt;
}

void Settings::ReadBetween(std::string_view path, absl::Duration min, absl::Duration max,
                           absl::Duration& target) const {
  Read(path, target);
  if (target >= min && target <= max) return;
  const std::string least = min == absl::ZeroDuration() ? "0s" : absl::FormatDuration(min);
  Complain(path, absl::StrFormat("is %s; expected %s", absl::FormatDuration(target),
                                 max == absl::InfiniteDuration()
                                     ? "at least " + least
                                     : least + " to " + absl::FormatDuration(max)));
}

std::string Settings::Text(std::string_view path) const {
  const Value* value = FindKind(path, Value::Kind::kText);
  return value == nullptr ? "" : value->text;
}

bool Settings::IsTrue(std::string_view path) const {
  const Value* value = FindKind(path, Value::Kind::kBool);
  return value != nullptr && value->boolean;
}

void Settings::Problem(std::string_view path, std::string message) const {
  const Value* value = tree_.FindPath(path);
  if (value != nullptr) return problems_.Add(value->at, message);
  if (!problems_.incomplete()) problems_.Add(std::move(message));
}

void Settings::Warn(std::string_view path, std::string message) const {
  notes_.warnings.push_back(Locate(path, std::move(message)));
}

std::string Settings::Locate(std::string_view path, std::string message) const {
  const Value* value = path.empty() ? nullptr : tree_.FindPath(path);
  if (value == nullptr) return message;
  return AtPosition(names_[value->at.source], value->at, message);
}

}  // namespace pharos::agent
