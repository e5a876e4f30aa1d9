// Runs another program and returns what it prints.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace pharos {

struct Program {
  std::string name;                    // For errors.
  std::vector<std::string> arguments;  // The first is looked for in PATH.
  std::vector<std::string> variables;  // `NAME=VALUE`, beside those of this process.
};

// The standard output of a program that succeeds within 20 seconds. Aborted if its exit status is
// not 0, Unavailable for other failures. The program is killed once `wanted` returns false.
absl::StatusOr<std::string> RunForOutput(const Program& program,
                                         const std::function<bool()>& wanted = nullptr);

}  // namespace pharos
