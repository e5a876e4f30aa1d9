#include "base/json/json_body.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "base/json/json_size.h"
#include "base/text/go_duration.h"
#include "base/text/utf8.h"

namespace pharos {
namespace {

using nlohmann::json;

absl::Status DecodeFailed(std::string_view what) {
  return absl::InvalidArgumentError(absl::StrFormat("Request decode failed: %s", what));
}

std::string_view GoTypeOf(const json& value) {
  if (value.is_string()) return "string";
  if (value.is_number()) return "number";
  if (value.is_boolean()) return "bool";
  if (value.is_array()) return "array";
  return "object";
}

}  // namespace

std::string FoldFieldName(std::string_view name) {
  std::string folded;
  for (const char c : name) {
    if (c != '_') folded += absl::ascii_tolower(static_cast<unsigned char>(c));
  }
  return folded;
}

absl::StatusOr<json> ParseJsonBody(std::string_view body) {
  if (std::all_of(body.begin(), body.end(),
                  [](char c) { return absl::ascii_isspace(static_cast<unsigned char>(c)); })) {
    return DecodeFailed("EOF");
  }
  if (const size_t bad = FindInvalidUtf8(body); bad != body.size()) {
    return DecodeFailed(absl::StrFormat("byte %d is not valid UTF-8; expected UTF-8 JSON", bad));
  }
  if (MeasureJson(body).depth > kJsonDepthMax) {
    return DecodeFailed(
        absl::StrFormat("expected values nested at most %d levels deep", kJsonDepthMax));
  }
  // Without a callback, with which nlohmann takes quadratic time for a list of objects.
  json value = json::parse(body, nullptr, /*allow_exceptions=*/false);
  if (value.is_discarded()) {
    const absl::string_view text(body.data(), body.size());
    const char first = absl::StripLeadingAsciiWhitespace(text)[0];
    if (std::string_view("{[\"0123456789-tfn").find(first) == std::string_view::npos) {
      return DecodeFailed(
          absl::StrFormat("invalid character '%c' looking for beginning of value", first));
    }
    return DecodeFailed("unexpected EOF or invalid JSON");
  }
  return value;
}

ObjectReader::ObjectReader(const json& value, std::string path) : path_(std::move(path)) {
  if (value.is_object()) {
    members_.reserve(value.size());
    for (const auto& [name, member] : value.items()) {
      members_.push_back({.name = name, .folded = FoldFieldName(name), .value = &member});
    }
  } else if (!value.is_null()) {
    Fail(DecodeFailed(absl::StrFormat("json: cannot unmarshal %s into Go value of type %s",
                                      GoTypeOf(value), path_)));
  }
}

const json* ObjectReader::Take(std::string_view name) {
  if (members_.empty() || !error_.ok()) return nullptr;
  const std::string folded = FoldFieldName(name);
  const json* first = nullptr;
  for (Member& member : members_) {
    if (member.folded != folded) continue;
    member.known = true;
    if (first == nullptr) first = member.value;
  }
  return first == nullptr || first->is_null() ? nullptr : first;
}

void ObjectReader::Fail(absl::Status error) {
  if (error_.ok()) error_ = std::move(error);
}

void ObjectReader::WrongType(std::string_view name, const json& value, std::string_view expected) {
  Fail(DecodeFailed(
      absl::StrFormat("json: cannot unmarshal %s into Go struct field %s.%s of type %s",
                      GoTypeOf(value), path_, name, expected)));
}

ObjectReader& ObjectReader::String(std::string_view name, std::string& target) {
  const json* value = Take(name);
  if (value != nullptr && !value->is_string()) WrongType(name, *value, "string");
  if (value != nullptr && error_.ok()) value->get_to(target);
  return *this;
}

ObjectReader& ObjectReader::Bool(std::string_view name, bool& target) {
  const json* value = Take(name);
  if (value != nullptr && !value->is_boolean()) WrongType(name, *value, "bool");
  if (value != nullptr && error_.ok()) value->get_to(target);
  return *this;
}

ObjectReader& ObjectReader::Int(std::string_view name, int64_t& target) {
  const json* value = Take(name);
  if (value != nullptr && !value->is_number_integer()) WrongType(name, *value, "int");
  if (value != nullptr && error_.ok()) value->get_to(target);
  return *this;
}

ObjectReader& ObjectReader::Duration(std::string_view name, absl::Duration& target) {
  const json* value = Take(name);
  if (value == nullptr) return *this;
  if (value->is_number_integer()) {
    target = absl::Nanoseconds(value->get<int64_t>());
  } else if (!value->is_string()) {
    WrongType(name, *value, "string");
  } else if (const auto& text = value->get_ref<const std::string&>(); !text.empty()) {
    const absl::StatusOr<absl::Duration> parsed = ParseGoDuration(text);
    if (parsed.ok()) {
      target = *parsed;
    } else {
      Fail(DecodeFailed(std::string(parsed.status().message())));
    }
  }
  return *this;
}

ObjectReader& ObjectReader::Strings(std::string_view name, std::vector<std::string>& target) {
  return Each(name, [&](const std::string& member, const json& element) {
    if (!(element.is_string() || element.is_null()) || !member.empty()) {
      WrongType(name, element, "[]string");
      return error_;
    }
    target.push_back(element.is_null() ? "" : element.get<std::string>());
    return absl::OkStatus();
  });
}

ObjectReader& ObjectReader::Pairs(std::string_view name, TextPairs& target) {
  return Each(name, [&](const std::string& member, const json& value) {
    if (!value.is_string() && !value.is_null()) {
      WrongType(name, value, "string");
      return error_;
    }
    target.emplace_back(member, value.is_null() ? "" : value.get<std::string>());
    return absl::OkStatus();
  });
}

ObjectReader& ObjectReader::PairsOfLists(
    std::string_view name, std::vector<std::pair<std::string, std::vector<std::string>>>& target) {
  return Each(name, [&](const std::string& member, const json& value) {
    std::vector<std::string>& list = target.emplace_back(member, std::vector<std::string>()).second;
    for (const json& element : value) {
      if (!value.is_array() || !element.is_string()) {
        WrongType(name, value, "[]string");
        return error_;
      }
      list.push_back(element.get<std::string>());
    }
    return absl::OkStatus();
  });
}

ObjectReader& ObjectReader::With(std::string_view name, const ReadValue& read) {
  const json* value = Take(name);
  if (value != nullptr) Fail(read(*value));
  return *this;
}

ObjectReader& ObjectReader::Each(std::string_view name, const ReadMember& read) {
  const json* value = Take(name);
  if (value == nullptr) return *this;
  if (!value->is_structured()) {
    WrongType(name, *value, "list or map");
    return *this;
  }
  for (const auto& [member, element] : value->items()) {
    Fail(read(value->is_object() ? member : "", element));
    if (!error_.ok()) break;
  }
  return *this;
}

ObjectReader& ObjectReader::Ignore(std::string_view name) {
  Take(name);
  return *this;
}

ObjectReader& ObjectReader::IgnoreOthers() {
  ignore_others_ = true;
  return *this;
}

absl::Status ObjectReader::Finish() const {
  if (!error_.ok() || ignore_others_) return error_;
  for (const Member& member : members_) {
    if (!member.known) {
      return DecodeFailed(absl::StrFormat("json: unknown field \"%s\"", member.name));
    }
  }
  return absl::OkStatus();
}

}  // namespace pharos
