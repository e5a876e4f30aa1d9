// What people write into JSON although it has no place there.
#pragma once

#include <string>
#include <string_view>

namespace pharos::agent {

// `json` with blanks in the place of comments (`//`, `#`, `/* */`) and of a comma behind the last
// element of an object or a list. Every other octet keeps its place. A comment that does not end
// is left as it is.
std::string BlankExtras(std::string_view json);

}  // namespace pharos::agent
