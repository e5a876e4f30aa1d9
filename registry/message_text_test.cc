#include "registry/message_text.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "base/text/utf8.h"
#include "google/protobuf/descriptor.pb.h"
#include "google/protobuf/dynamic_message.h"
#include "google/protobuf/stubs/logging.h"
#include "google/protobuf/text_format.h"
#include "google/protobuf/util/message_differencer.h"
#include "proto/catalog.pb.h"
#include "registry/command.h"

namespace pharos::registry {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::util::MessageDifferencer;
using FieldPath = std::vector<const FieldDescriptor*>;

// Latin-1, a character cut short, an overlong form, a surrogate, and beyond U+10FFFF.
constexpr const char* kInvalidStrings[] = {"f\xFCr", "ab\xE2\x82", "\xC0\xAF", "\xED\xA0\x80",
                                           "\xF4\x90\x80\x80"};

// Every path from `type` to a string field. A recursive field is entered once.
void CollectStringFields(const Descriptor& type, FieldPath& path, std::vector<FieldPath>& found) {
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor* const field = type.field(i);
    if (std::ranges::count(path, field) > 0) continue;
    path.push_back(field);
    if (field->type() == FieldDescriptor::TYPE_STRING) found.push_back(path);
    if (field->message_type() != nullptr) CollectStringFields(*field->message_type(), path, found);
    path.pop_back();
  }
}

std::vector<FieldPath> StringFieldsOf(const Descriptor& type) {
  FieldPath path;
  std::vector<FieldPath> found;
  CollectStringFields(type, path, found);
  return found;
}

std::string NameOfPath(const FieldPath& path) {
  return absl::StrJoin(
      path, ".", [](std::string* out, const FieldDescriptor* field) { *out += field->name(); });
}

// A message like `prototype` with `value` at `path`. In a list, a valid element comes first.
std::unique_ptr<Message> MessageWith(const Message& prototype, const FieldPath& path,
                                     const std::string& value) {
  std::unique_ptr<Message> root(prototype.New());
  Message* at = root.get();
  for (const FieldDescriptor* field : path) {
    const google::protobuf::Reflection& reflection = *at->GetReflection();
    if (field != path.back() && field->is_repeated()) {
      if (!field->is_map()) reflection.AddMessage(at, field);
      at = reflection.AddMessage(at, field);
    } else if (field != path.back()) {
      at = reflection.MutableMessage(at, field);
    } else if (field->is_repeated()) {
      reflection.AddString(at, field, "valid");
      reflection.AddString(at, field, value);
    } else {
      reflection.SetString(at, field, value);
    }
  }
  return root;
}

bool CanBeReadBack(const Message& message) {
  return std::unique_ptr<Message>(message.New())->ParseFromString(message.SerializeAsString());
}

// The message that an earlier version would have written, as it is read today.
std::unique_ptr<Message> ReadLeniently(const Message& message) {
  std::unique_ptr<Message> read(message.New());
  EXPECT_TRUE(MergeWithInvalidText(message.SerializeAsString(), *read));
  return read;
}

void ExpectEveryStringIsRepairedOrRefused(const Message& prototype) {
  const google::protobuf::LogSilencer quiet;
  for (const FieldPath& path : StringFieldsOf(*prototype.GetDescriptor())) {
    SCOPED_TRACE(NameOfPath(path));
    for (const char* const invalid : kInvalidStrings) {
      const std::unique_ptr<Message> message = MessageWith(prototype, path, invalid);
      ASSERT_FALSE(CanBeReadBack(*message));
      const std::unique_ptr<Message> from_log = ReadLeniently(*message);
      const absl::Status repaired = RepairText(*message);
      EXPECT_EQ(RepairText(*from_log), repaired);
      if (!IsFreeText(*path.back())) {
        EXPECT_TRUE(absl::IsInvalidArgument(repaired));
        EXPECT_THAT(std::string(repaired.message()), testing::StartsWith(NameOfPath(path) + " is"));
        EXPECT_TRUE(IsUtf8(std::string(repaired.message())));
        continue;
      }
      ASSERT_EQ(repaired, absl::OkStatus());
      EXPECT_TRUE(CanBeReadBack(*message));
      const std::unique_ptr<Message> want = MessageWith(prototype, path, ToUtf8(invalid));
      EXPECT_TRUE(MessageDifferencer::Equals(*message, *want));
      EXPECT_TRUE(MessageDifferencer::Equals(*from_log, *want));
    }
    const std::string valid = "für \uFFFF \U0010FFFF";
    const std::unique_ptr<Message> message = MessageWith(prototype, path, valid);
    EXPECT_EQ(RepairText(*message), absl::OkStatus());
    EXPECT_TRUE(CanBeReadBack(*message));
    EXPECT_TRUE(MessageDifferencer::Equals(*message, *MessageWith(prototype, path, valid)));
  }
}

TEST(RepairText, CoversEveryStringOfTheCommandSchema) {
  ASSERT_GT(StringFieldsOf(*catalog::v1::Command::descriptor()).size(), 100u);
  ExpectEveryStringIsRepairedOrRefused(catalog::v1::Command());
}

TEST(RepairText, CoversFieldsThatAreAddedLater) {
  google::protobuf::FileDescriptorProto file;
  ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(
      R"(name: "later.proto" syntax: "proto3"
         message_type {
           name: "Later"
           field { name: "key" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL }
           field { name: "keys" number: 2 type: TYPE_STRING label: LABEL_REPEATED }
           field { name: "children" number: 3 type_name: "Later" label: LABEL_REPEATED }
         })",
      &file));
  google::protobuf::DescriptorPool pool;
  const Descriptor* const later = pool.BuildFile(file)->message_type(0);
  google::protobuf::DynamicMessageFactory factory;
  ASSERT_EQ(StringFieldsOf(*later).size(), 4u);
  ExpectEveryStringIsRepairedOrRefused(*factory.GetPrototype(later));
}

TEST(PrepareCommand, RefusesEveryIdentifierThatIsNotUtf8) {
  for (const FieldPath& path : StringFieldsOf(*catalog::v1::Command::descriptor())) {
    if (IsFreeText(*path.back())) continue;
    const std::unique_ptr<Message> command = MessageWith(catalog::v1::Command(), path, "f\xFCr");
    EXPECT_EQ(
        PrepareCommand(static_cast<catalog::v1::Command&>(*command)),
        absl::InvalidArgumentError(NameOfPath(path) + " is \"f\\xfcr\"; expected valid UTF-8"));
  }
}

TEST(PrepareCommand, RepairsFreeTextAndLeavesBytesAlone) {
  catalog::v1::Command command;
  catalog::v1::Register& change = *command.mutable_register_();
  change.mutable_node()->set_name("alpha");
  change.mutable_node()->set_address("10.0.0.1");
  (*change.mutable_node()->mutable_meta())["city"] = "K\xF6ln";
  change.add_checks()->set_id("disk");
  change.mutable_checks(0)->set_output("f\xFCr");
  ASSERT_EQ(PrepareCommand(command), absl::OkStatus());
  EXPECT_EQ(change.node().meta().at("city"), "K\uFFFDln");
  EXPECT_EQ(change.checks(0).output(), "f\uFFFDr");

  command.mutable_acl()->mutable_set_token()->mutable_token()->set_secret_digest("\xFC");
  ASSERT_EQ(PrepareCommand(command), absl::OkStatus());
  EXPECT_EQ(command.acl().set_token().token().secret_digest(), "\xFC");
}

TEST(MergeWithInvalidText, RefusesMalformedAndEndlesslyNestedMessages) {
  catalog::v1::Command deep, read;
  catalog::v1::Command* inner = &deep;
  for (int i = 0; i < 100; ++i) inner = inner->mutable_batch()->add_commands();
  EXPECT_FALSE(MergeWithInvalidText(deep.SerializeAsString(), read));
  EXPECT_FALSE(MergeWithInvalidText("\x1A\x05\x0A", read));
}

}  // namespace
}  // namespace pharos::registry
