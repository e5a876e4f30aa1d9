// The strings of Protocol Buffers messages. The library serializes a string that is not UTF-8, but
// refuses to parse the message that contains it, so one such byte makes a log entry unreadable.
// These functions use reflection: they cover every string field, including repeated and nested
// fields, map keys, and fields that are added later. Any thread may call them.
#pragma once

#include <string_view>

#include "absl/status/status.h"
#include "google/protobuf/message.h"

namespace pharos::registry {

// Whether the field holds text for people, such as check output or a description. Every other
// string field counts as an identifier.
bool IsFreeText(const google::protobuf::FieldDescriptor& field);

// Replaces each invalid byte in free text with U+FFFD. Returns InvalidArgument, with the path of
// the field, for an identifier that is not UTF-8: repaired, it would identify something else. After
// an error, the message must not be serialized.
absl::Status RepairText(google::protobuf::Message& message);

// Merges serialized `bytes` into `message` and accepts strings that are not UTF-8, for RepairText
// to deal with. Unknown fields are preserved. Returns false if the bytes are malformed otherwise.
bool MergeWithInvalidText(std::string_view bytes, google::protobuf::Message& message);

}  // namespace pharos::registry
