// What parsing a JSON text would take, found in one pass and without memory.
#pragma once

#include <cstddef>
#include <string_view>

namespace pharos {

struct JsonSize {
  int depth = 0;            // Of the most deeply nested array or object.
  size_t parsed_bytes = 0;  // An estimate of the memory of the parsed value.
};

// The text need not be valid.
JsonSize MeasureJson(std::string_view text);

}  // namespace pharos
