// What a list is narrowed to, in words that all have to fit: `web`, `tag:v2`, `-tag:canary`,
// `node:app-11`, `meta.version:3`, `output:timeout`. A word in double quotes may have blanks,
// and there `\"` and `\\` stand for a quote and a backslash.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "http/ui/change.h"
#include "http/ui/seen.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::http {

struct Word {
  enum class About { kName, kTag, kNode, kService, kMeta, kOutput };
  About about = About::kName;
  bool without = false;  // Nothing of the kind may be there.
  std::string key;       // Of kMeta.
  std::string value;     // In lower case.
};

// What has no key that is known is a name, as `10.0.1.14:8080` is.
std::vector<Word> ParseWords(std::string_view text);

// Whether the lower-case `value` stands somewhere in `text`, whatever the case of that.
bool Holds(std::string_view text, std::string_view value);

// Whether an instance fits all words. Names are found in its id, its node and its address; tags,
// nodes, services and metadata have to be equal, or to begin so where the word ends in `*`.
bool Fits(const std::vector<Word>& words, const registry::Snapshot& snapshot,
          const registry::Instance& instance);
// Whether a service does: its name, and for all other words one instance of it.
bool Fits(const std::vector<Word>& words, const registry::Snapshot& snapshot,
          const SeenService& service);
// Whether a node does: its name and address, its metadata, and what is registered on it.
bool Fits(const std::vector<Word>& words, const SeenNode& node);
// Whether a change does, with one of its instances that the viewer (null: anybody) sees.
bool Fits(const std::vector<Word>& words, const Change& change, const Access* viewer);

}  // namespace pharos::http
