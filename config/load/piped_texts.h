// Keeps the configuration that came from pipes, so that a reload or a restart in place has it too.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "absl/status/statusor.h"

namespace pharos::agent {

struct PipedText {
  std::string text;
  bool is_named = false;  // Made by mkfifo, so a later writer can open it.
};

using PipedTexts = std::map<std::string, PipedText>;  // By the path that was given.

// The text of the pipe at `path`, which is stored in `kept`. The first read waits for a writer.
// Later ones return the stored text, unless the pipe is named and has a writer with a new text.
// nullopt: `path` is to be read as a file or directory.
absl::StatusOr<std::optional<std::string>> ReadPipedText(const std::string& path, PipedTexts& kept);

}  // namespace pharos::agent
