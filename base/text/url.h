// Parts of URLs. Any thread.
#pragma once

#include <string>
#include <string_view>

namespace pharos {

// A part of a path or of a query, percent-encoded.
std::string EncodePathPart(std::string_view text);

}  // namespace pharos
