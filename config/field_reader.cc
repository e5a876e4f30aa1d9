#include "config/field_reader.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/json/json_body.h"
#include "base/text/go_duration.h"
#include "config/repeated_keys.h"
#include "config/schema.h"
#include "config/syntax/template_hint.h"

namespace pharos::agent {
namespace {

const Value& EmptyObject() {
  static const Value kEmpty = Value::Map({});
  return kEmpty;
}

}  // namespace

FieldReader::FieldReader(const Value& object, std::string path, Problems& problems)
    : object_(&object), path_(std::move(path)), problems_(problems) {
  if (object_->is(Value::Kind::kList) && object_->list.size() == 1) object_ = object_->list.data();
  if (object_->is(Value::Kind::kMap)) return;
  Report(object.at, absl::StrFormat("'%s' expected a map, got '%s'", path_, object.TypeWord()));
  object_ = &EmptyObject();
}

std::string FieldReader::PathOf(std::string_view name) const {
  return absl::StrCat(path_, ".", std::string(name));
}

const Value* FieldReader::Any(std::string_view name) {
  asked_.push_back(name);
  const std::string folded = FoldFieldName(name);
  const Value* found = nullptr;
  for (const Entry& entry : object_->map) {
    if (FoldFieldName(entry.key) != folded || entry.value.is(Value::Kind::kNull)) continue;
    if (found != nullptr) WarnIfReplaced(*found, entry, problems_);
    found = &entry.value;
  }
  return found;
}

const Value* FieldReader::Take(std::string_view name, Value::Kind kind,
                               std::string_view type_word) {
  const Value* value = Any(name);
  if (value == nullptr || value->is(kind)) return value;
  Report(value->at, WrongTypeMessage(PathOf(name), type_word, *value));
  return nullptr;
}

void FieldReader::Read(std::string_view name, std::string& target) {
  if (const Value* value = Take(name, Value::Kind::kText, "string")) target = value->text;
}

void FieldReader::Read(std::string_view name, bool& target) {
  if (const Value* value = Take(name, Value::Kind::kBool, "bool")) target = value->boolean;
}

void FieldReader::Read(std::string_view name, int& target, int min, int max) {
  const Value* value = Any(name);
  if (value == nullptr) return;
  const std::optional<int64_t> number = value->WholeNumber();
  if (!number) {
    Report(value->at, WrongTypeMessage(PathOf(name), "int", *value));
  } else if (*number < min || *number > max) {
    Report(value->at,
           absl::StrFormat("%s is %d; expected %d to %d", PathOf(name), *number, min, max));
  } else {
    target = static_cast<int>(*number);
  }
}

void FieldReader::Port(std::string_view name, int& target) {
  const Value* value = Any(name);
  if (value == nullptr) return;
  const std::optional<int64_t> number = value->WholeNumber();
  if (!number) {
    Report(value->at, WrongTypeMessage(PathOf(name), "int", *value));
  } else if (*number < 0 || *number > 65535) {
    Report(value->at, absl::StrFormat("%s: invalid port: %d", PathOf(name), *number));
  } else {
    target = static_cast<int>(*number);
  }
}

void FieldReader::Read(std::string_view name, absl::Duration& target) {
  const Value* value = Any(name);
  if (value == nullptr) return;
  if (!value->is(Value::Kind::kText)) {
    Report(value->at, absl::StrCat(WrongTypeMessage(PathOf(name), "string", *value),
                                   " (a duration is a string such as \"10s\")"));
    return;
  }
  const absl::StatusOr<absl::Duration> duration = ParseGoDuration(value->text);
  if (!duration.ok() || *duration < absl::ZeroDuration()) {
    const std::string why =
        duration.ok() ? "it is negative" : std::string(duration.status().message());
    const std::string message =
        absl::StrFormat("%s: invalid duration: \"%s\": %s", PathOf(name), value->text, why);
    Report(value->at, WithTemplateHint(message, value->text));
    return;
  }
  target = *duration;
}

void FieldReader::AppendTexts(const Value& list, const std::string& path,
                              std::vector<std::string>& target) {
  for (size_t i = 0; i < list.list.size(); ++i) {
    const Value& element = list.list[i];
    if (element.is(Value::Kind::kText)) {
      target.push_back(element.text);
    } else {
      Report(element.at, WrongTypeMessage(absl::StrFormat("%s[%d]", path, i), "string", element));
    }
  }
}

void FieldReader::Read(std::string_view name, std::vector<std::string>& target) {
  if (const Value* value = Take(name, Value::Kind::kList, "slice")) {
    AppendTexts(*value, PathOf(name), target);
  }
}

void FieldReader::Read(std::string_view name,
                       std::vector<std::pair<std::string, std::string>>& target) {
  const Value* value = Take(name, Value::Kind::kMap, "map");
  if (value == nullptr) return;
  for (const Entry& entry : value->map) {
    if (entry.value.is(Value::Kind::kText)) {
      target.emplace_back(entry.key, entry.value.text);
    } else {
      const std::string path = absl::StrFormat("%s[%s]", PathOf(name), entry.key);
      Report(entry.value.at, WrongTypeMessage(path, "string", entry.value));
    }
  }
}

void FieldReader::Read(std::string_view name,
                       std::vector<std::pair<std::string, std::vector<std::string>>>& target) {
  const Value* value = Take(name, Value::Kind::kMap, "map");
  if (value == nullptr) return;
  for (const Entry& entry : value->map) {
    const std::string path = absl::StrFormat("%s[%s]", PathOf(name), entry.key);
    if (!entry.value.is(Value::Kind::kList)) {
      Report(entry.value.at, WrongTypeMessage(path, "slice", entry.value));
      continue;
    }
    AppendTexts(entry.value, path,
                target.emplace_back(entry.key, std::vector<std::string>()).second);
  }
}

void FieldReader::Object(std::string_view name, const std::function<void(FieldReader&)>& read) {
  const Value* value = Any(name);
  if (value == nullptr) return;
  FieldReader inner(*value, PathOf(name), problems_);
  read(inner);
  inner.ReportUnknown();
}

void FieldReader::ObjectMap(std::string_view name,
                            const std::function<void(const std::string& key, FieldReader&)>& read) {
  const Value* value = Take(name, Value::Kind::kMap, "map");
  if (value == nullptr) return;
  for (const Entry& entry : value->map) {
    FieldReader inner(entry.value, absl::StrFormat("%s[%s]", PathOf(name), entry.key), problems_);
    read(entry.key, inner);
    inner.ReportUnknown();
  }
}

bool FieldReader::ReportUnknown() {
  bool all_known = true;
  for (const Entry& entry : object_->map) {
    const std::string folded = FoldFieldName(entry.key);
    const bool known = std::any_of(asked_.begin(), asked_.end(), [&](std::string_view name) {
      return FoldFieldName(name) == folded;
    });
    if (known) continue;
    all_known = false;
    Report(entry.at, problems_.full() ? "" : UnknownKeyMessage(path_, entry, asked_));
  }
  return all_known;
}

}  // namespace pharos::agent
