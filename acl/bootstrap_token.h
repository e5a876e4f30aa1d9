// The token that `acl bootstrap` creates.
#pragma once

namespace pharos::acl {

inline constexpr char kBootstrapTokenDescription[] = "Bootstrap Token (Global Management)";

}  // namespace pharos::acl
