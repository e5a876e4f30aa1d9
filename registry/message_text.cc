#include "registry/message_text.h"

#include <algorithm>
#include <string>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "base/text/utf8.h"
#include "google/protobuf/descriptor.h"
#include "google/protobuf/unknown_field_set.h"

namespace pharos::registry {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;
using google::protobuf::UnknownField;
using google::protobuf::UnknownFieldSet;

// This list also decides how unreadable entries in existing logs are applied. Servers of different
// versions must agree on that, so a field that has been released never joins or leaves it.
constexpr std::string_view kFreeTextFields[] = {
    "pharos.acl.v1.Policy.description",       "pharos.acl.v1.Role.description",
    "pharos.acl.v1.Token.description",        "pharos.catalog.v1.HealthCheck.name",
    "pharos.catalog.v1.HealthCheck.notes",    "pharos.catalog.v1.HealthCheck.output",
    "pharos.catalog.v1.Node.MetaEntry.value", "pharos.catalog.v1.Service.MetaEntry.value",
};

constexpr int kMessageDepthMax = 32;
constexpr size_t kQuotedBytesMax = 64;

// The values of one string or message field, whether it is repeated or not.
class FieldValues {
 public:
  FieldValues(const Reflection& reflection, const FieldDescriptor& field)
      : reflection_(reflection), field_(field) {}

  bool is_string() const { return field_.type() == FieldDescriptor::TYPE_STRING; }
  bool is_message() const { return field_.type() == FieldDescriptor::TYPE_MESSAGE; }

  // 0 for a field of any other type.
  int Count(const Message& owner) const {
    if (!is_string() && !is_message()) return 0;
    if (field_.is_repeated()) return reflection_.FieldSize(owner, &field_);
    return reflection_.HasField(owner, &field_) ? 1 : 0;
  }
  const std::string& String(const Message& owner, int index, std::string& scratch) const {
    return field_.is_repeated()
               ? reflection_.GetRepeatedStringReference(owner, &field_, index, &scratch)
               : reflection_.GetStringReference(owner, &field_, &scratch);
  }
  void SetString(Message& owner, int index, const std::string& value) const {
    if (field_.is_repeated()) return reflection_.SetRepeatedString(&owner, &field_, index, value);
    reflection_.SetString(&owner, &field_, value);
  }
  void MergeString(Message& owner, const std::string& value) const {
    if (field_.is_repeated()) return reflection_.AddString(&owner, &field_, value);
    reflection_.SetString(&owner, &field_, value);
  }
  const Message& Child(const Message& owner, int index) const {
    return field_.is_repeated() ? reflection_.GetRepeatedMessage(owner, &field_, index)
                                : reflection_.GetMessage(owner, &field_);
  }
  Message& MutableChild(Message& owner, int index) const {
    return field_.is_repeated() ? *reflection_.MutableRepeatedMessage(&owner, &field_, index)
                                : *reflection_.MutableMessage(&owner, &field_);
  }
  Message& ChildToMergeInto(Message& owner) const {
    return field_.is_repeated() ? *reflection_.AddMessage(&owner, &field_)
                                : *reflection_.MutableMessage(&owner, &field_);
  }

 private:
  const Reflection& reflection_;
  const FieldDescriptor& field_;
};

bool HasOnlyUtf8(const Message& message) {
  const google::protobuf::Descriptor& type = *message.GetDescriptor();
  const Reflection& reflection = *message.GetReflection();
  std::string scratch;
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldValues values(reflection, *type.field(i));
    for (int index = 0, count = values.Count(message); index < count; ++index) {
      const bool valid = values.is_string() ? IsUtf8(values.String(message, index, scratch))
                                            : HasOnlyUtf8(values.Child(message, index));
      if (!valid) return false;
    }
  }
  return true;
}

absl::Status RepairFields(Message& message, const std::string& prefix) {
  if (HasOnlyUtf8(message)) return absl::OkStatus();
  const google::protobuf::Descriptor& type = *message.GetDescriptor();
  std::string scratch;
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor& field = *type.field(i);
    const FieldValues values(*message.GetReflection(), field);
    const std::string path = absl::StrCat(prefix, field.name());
    for (int index = 0, count = values.Count(message); index < count; ++index) {
      if (values.is_message()) {
        RETURN_IF_ERROR(RepairFields(values.MutableChild(message, index), path + "."));
        continue;
      }
      const std::string& text = values.String(message, index, scratch);
      if (IsUtf8(text)) continue;
      if (!IsFreeText(field)) {
        return absl::InvalidArgumentError(
            absl::StrFormat("%s is \"%s\"; expected valid UTF-8", path,
                            absl::CHexEscape(text.substr(0, kQuotedBytesMax))));
      }
      values.SetString(message, index, ToUtf8(text));
    }
  }
  return absl::OkStatus();
}

bool MergeFields(std::string_view bytes, Message& message, int depth) {
  UnknownFieldSet fields;
  if (depth > kMessageDepthMax ||
      !fields.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return false;
  }
  UnknownFieldSet others;  // These contain no string that the library would check.
  for (int i = 0; i < fields.field_count(); ++i) {
    const UnknownField& given = fields.field(i);
    const FieldDescriptor* const field = message.GetDescriptor()->FindFieldByNumber(given.number());
    if (field == nullptr || given.type() != UnknownField::TYPE_LENGTH_DELIMITED) {
      others.AddField(given);
      continue;
    }
    const FieldValues values(*message.GetReflection(), *field);
    if (values.is_string()) {
      values.MergeString(message, given.length_delimited());
    } else if (!values.is_message()) {
      others.AddField(given);
    } else if (!MergeFields(given.length_delimited(), values.ChildToMergeInto(message),
                            depth + 1)) {
      return false;
    }
  }
  std::string rest;
  return others.SerializeToString(&rest) && message.MergeFromString(rest);
}

}  // namespace

bool IsFreeText(const FieldDescriptor& field) {
  return std::ranges::count(kFreeTextFields, std::string_view(field.full_name())) > 0;
}

absl::Status RepairText(Message& message) { return RepairFields(message, ""); }

bool MergeWithInvalidText(std::string_view bytes, Message& message) {
  return MergeFields(bytes, message, 0);
}

}  // namespace pharos::registry
