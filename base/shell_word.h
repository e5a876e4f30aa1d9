// Text as one word of a shell command.
#pragma once

#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "base/text.h"

namespace pharos {

// Quoted for a shell, if it needs that.
inline std::string ShellWord(const std::string& text) {
  const bool is_plain = IsAlphanumericOr("/._-", text);
  return is_plain ? text : absl::StrCat("'", absl::StrReplaceAll(text, {{"'", "'\\''"}}), "'");
}

}  // namespace pharos
