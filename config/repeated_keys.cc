#include "config/repeated_keys.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "config/names.h"
#include "config/security_settings.h"
#include "config/syntax/map_builder.h"

namespace pharos::agent {
namespace {

bool CanJoin(const Value& earlier, const Value& later, Joined joined) {
  if (!earlier.is(Value::Kind::kMap) && !earlier.is(Value::Kind::kList)) return false;
  return later.is(Value::Kind::kMap)
             ? joined != Joined::kNothing
             : later.is(Value::Kind::kList) && joined == Joined::kBlocksAndLists;
}

// A block counts as a list of one object.
Value AsList(Value value) {
  if (value.is(Value::Kind::kList)) return value;
  Value list = Value::List(value.at);
  list.list.push_back(std::move(value));
  return list;
}

// Where the setting with this dotted path stands, in any of the repeated blocks.
std::optional<Position> FindInAnyBlock(const Value& tree, std::string_view path) {
  for (const Value& block : tree.list) {
    if (const auto found = FindInAnyBlock(block, path)) return found;
  }
  const size_t dot = path.find('.');
  for (const Entry& entry : tree.map) {
    if (absl::AsciiStrToLower(entry.key) != std::string(path.substr(0, dot))) continue;
    if (dot == std::string_view::npos) return entry.at;
    if (const auto found = FindInAnyBlock(entry.value, path.substr(dot + 1))) return found;
  }
  return std::nullopt;
}

}  // namespace

// As deep as the files were read: kConfigDepthMax.
void ResolveRepeatedKeys(Value& tree, Joined joined, Problems& problems) {
  for (Value& element : tree.list) ResolveRepeatedKeys(element, joined, problems);
  if (!tree.is(Value::Kind::kMap)) return;
  MapBuilder resolved(tree.at);
  for (Entry& entry : tree.map) {
    ResolveRepeatedKeys(entry.value, joined, problems);
    Value* const earlier = resolved.Find(entry.key);
    if (earlier != nullptr && CanJoin(*earlier, entry.value, joined)) {
      *earlier = AsList(std::move(*earlier));
      Value later = AsList(std::move(entry.value));
      std::ranges::move(later.list, std::back_inserter(earlier->list));
      continue;
    }
    if (earlier != nullptr) WarnIfReplaced(*earlier, entry, problems);
    resolved.Set(std::move(entry.key), entry.at, std::move(entry.value));
  }
  tree = std::move(resolved).Take();
}

void ResolveRepeatedJsonKeys(Value& tree, Problems& problems) {
  std::map<std::string, Position> given;
  for (const SecuritySetting& setting : SecuritySettings()) {
    for (const std::string& key : setting.keys) {
      if (const auto at = FindInAnyBlock(tree, key)) given.emplace(key, *at);
    }
  }
  ResolveRepeatedKeys(tree, Joined::kNothing, problems);
  for (const auto& [key, at] : given) {
    if (FindInAnyBlock(tree, key)) continue;
    problems.Add(at, absl::StrFormat("the security setting %s would be lost, because its block is "
                                     "given again; merge the blocks",
                                     key));
  }
}

void WarnIfReplaced(const Value& earlier, const Entry& later, Problems& problems) {
  if (earlier.is(Value::Kind::kNull) || SameContent(earlier, later.value)) return;
  problems.Warn(later.at, absl::StrFormat("%s is given again; ignoring its value on line %d",
                                          EscapeControls(later.key), earlier.at.line));
}

}  // namespace pharos::agent
