// The arguments that this process was started with. Every user of the machine can read those in
// /proc, so secrets among them are overwritten there.
#pragma once

#include <string>
#include <vector>

namespace pharos {

// Copies main's arguments, then overwrites the secrets in `argv`. Call it once, before any thread.
void TakeProcessArguments(int argc, char** argv);

// As they were given, the program first; empty before TakeProcessArguments. From any thread.
const std::vector<std::string>& ProcessArguments();

}  // namespace pharos
