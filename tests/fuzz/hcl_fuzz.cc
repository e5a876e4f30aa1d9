// Any text as an HCL configuration: read, checked and built.
#include <cstddef>
#include <cstdint>
#include <string>

#include "base/files/text_file.h"
#include "config/keys/build.h"
#include "config/repeated_keys.h"
#include "config/schema.h"
#include "config/syntax/hcl.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace pharos::agent;  // NOLINT(google-build-using-namespace): one function, no header.
  const auto text = pharos::DecodeText({reinterpret_cast<const char*>(data), size}, "fuzz");
  if (!text.ok()) return 0;
  auto tree = ReadHcl(*text, "fuzz", 0);
  if (!tree.ok()) return 0;
  const SourceNames names = {"fuzz"};
  Problems problems(names);
  ResolveRepeatedKeys(*tree, Joined::kBlocksAndLists, problems);
  const Value checked = CheckAgainstSchema(*tree, problems);
  BuildNotes notes;
  BuildConfig(checked, names, Machine{.host_name = "host", .interfaces = {}}, false, problems,
              notes);
  return 0;
}
