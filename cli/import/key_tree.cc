#include "cli/import/key_tree.h"

#include <iterator>
#include <map>
#include <nlohmann/json.hpp>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "base/text/utf8.h"
#include "cli/client/key_lock.h"

namespace pharos::agent {
namespace {

constexpr char kReplacementCharacter[] = "\xEF\xBF\xBD";

absl::Status HiddenKeysError() {
  return absl::PermissionDeniedError("the token may not read all keys");
}

std::string_view CommonPrefix(std::string_view a, std::string_view b) {
  return {a.begin(), std::ranges::mismatch(a, b).in1};
}

// The first item after all that begin with the prefix.
ImportItems::iterator EndOfPrefix(ImportItems& items, std::string_view prefix) {
  std::string next(prefix.substr(0, prefix.find_last_not_of('\xFF') + 1));
  if (next.empty()) return items.end();
  next.back() = static_cast<char>(static_cast<uint8_t>(next.back()) + 1);
  return items.lower_bound(next);
}

}  // namespace

bool FitsInUrl(std::string_view key) {
  const std::string path = "/" + std::string(key);
  return !HasControls(key) && !absl::StrContains(path, "//") &&
         !absl::StrContains(path + "/", "/./") && !absl::StrContains(path + "/", "/../");
}

ImportItem MakeKeyItem(const KeyEntry& entry) {
  ImportItem item{.content = absl::StrCat(entry.flags, " ", entry.value),
                  .index = entry.modify_index};
  item.digest = item.version = ImportDigest(item.content);
  if (IsLockKey(entry)) {
    item.skip =
        entry.session.empty() ? "it belongs to a lock or a semaphore" : "a session holds it";
    item.may_be_held =
        !entry.session.empty() || (entry.key.ends_with(kSemaphoreKey) && !entry.value.empty());
  }
  return item;
}

KeyTree::KeyTree(const ApiClient& client, std::string prefix, std::vector<std::string> excluded,
                 bool is_source)
    : client_(client),
      prefix_(std::move(prefix)),
      excluded_(std::move(excluded)),
      is_source_(is_source) {}

absl::Status KeyTree::Update(uint64_t since, ImportIds* changed) {
  // With more changes than this allows for, reading whole prefixes is cheaper.
  constexpr size_t kProbesMin = 2000, kKeysPerProbe = 100;
  since_ = since;
  changed_ = changed;
  probes_left_ = since == 0 ? 0 : kProbesMin + items_.size() / kKeysPerProbe;
  return Descend(prefix_);
}

KeyTree::Range KeyTree::Known(std::string_view prefix) {
  return {items_.lower_bound(prefix), EndOfPrefix(items_, prefix)};
}

bool KeyTree::IsExcluded(std::string_view name) const {
  return std::ranges::any_of(excluded_,
                             [name](const std::string& each) { return name.starts_with(each); });
}

bool KeyTree::HasExclusionBelow(std::string_view prefix) const {
  return std::ranges::any_of(
      excluded_, [prefix](const std::string& each) { return each.starts_with(prefix); });
}

bool KeyTree::IsSmall(std::string_view prefix) {
  constexpr size_t kSmallBytes = size_t{32} << 10, kEntryOverheadBytes = 100;
  size_t bytes = 0, count = 0;
  for (const auto& [name, item] : Known(prefix)) {
    bytes += kEntryOverheadBytes + name.size() + item.content.size();
    if (++count > 1 && bytes > kSmallBytes) return false;
  }
  return true;
}

std::optional<std::string> KeyTree::SeparatorFor(const std::string& prefix) {
  constexpr size_t kListBytesMax = 4096;
  const Range known = Known(prefix);
  if (!known.empty()) {
    // All known keys are listed as one name, and new ones appear beside it.
    std::string_view common = CommonPrefix(known.begin()->first, std::prev(known.end())->first);
    common = common.substr(0, FindInvalidUtf8(common));
    if (common.size() > prefix.size() && !HasExclusionBelow(prefix))
      return std::string(common.substr(prefix.size()));
  }
  size_t bytes = 0;
  for (auto at = known.begin(); at != known.end() && bytes <= kListBytesMax;) {
    const size_t slash = at->first.find('/', prefix.size());
    bytes += std::min(slash, at->first.size()) + 3;
    at = slash == std::string::npos ? std::next(at)
                                    : EndOfPrefix(items_, at->first.substr(0, slash + 1));
  }
  return bytes <= kListBytesMax ? std::optional<std::string>("/") : std::nullopt;
}

absl::Status KeyTree::Descend(const std::string& prefix) {
  if (IsExcluded(prefix)) return absl::OkStatus();
  const bool must_split = HasExclusionBelow(prefix);
  if (!FitsInUrl(prefix) || (probes_left_ == 0 && !must_split)) return ReadPrefix(prefix);
  if (probes_left_ > 0) --probes_left_;
  const std::optional<std::string> separator = since_ == 0 ? "/" : SeparatorFor(prefix);
  const QueryPairs query = {
      {"keys", ""}, {"separator", separator.value_or("/")}, {"consistent", ""}};
  ASSIGN_OR_RETURN(const ApiReply reply, separator
                                             ? client_.GetOrMissing(ExactKeyPath(prefix), query)
                                             : client_.GetHeader(ExactKeyPath(prefix), query));
  if (reply.is_filtered() && is_source_) return HiddenKeysError();
  if (reply.status != 200) return Replace(Known(prefix), {});
  if (since_ != 0 && reply.index() != 0 && reply.index() <= since_) return absl::OkStatus();
  if (!must_split && IsSmall(prefix)) return ReadPrefix(prefix);
  return separator ? DescendByNames(prefix, reply.body) : DescendByCharacters(prefix);
}

absl::Status KeyTree::DescendByNames(const std::string& prefix, const std::string& list) {
  const nlohmann::json names = nlohmann::json::parse(list, nullptr, false);
  if (!names.is_array()) return absl::DataLossError("the response is not a list of keys");
  // For each next byte, what the names with it have in common.
  std::map<uint8_t, std::string> children;
  bool has_exact_key = items_.contains(prefix);
  for (const nlohmann::json& given : names) {
    const std::string name = given.is_string() ? given.get<std::string>() : "";
    // A name that is not UTF-8 is listed with replacement characters, and leads nowhere.
    if (!name.starts_with(prefix) || absl::StrContains(name, kReplacementCharacter)) {
      return ReadPrefix(prefix);
    }
    if (name == prefix) {
      has_exact_key = true;
      continue;
    }
    std::string& child =
        children.try_emplace(static_cast<uint8_t>(name[prefix.size()]), name).first->second;
    child.resize(CommonPrefix(child, name).size());
  }
  if (has_exact_key) RETURN_IF_ERROR(ReadExactKey(prefix));
  // Known keys that lie between the children are gone.
  auto gone = items_.upper_bound(prefix);
  for (const auto& [next, child] : children) {
    RETURN_IF_ERROR(Replace({gone, items_.lower_bound(child)}, {}));
    RETURN_IF_ERROR(Descend(child));
    gone = EndOfPrefix(items_, child);
  }
  return Replace({gone, EndOfPrefix(items_, prefix)}, {});
}

absl::Status KeyTree::DescendByCharacters(const std::string& prefix) {
  constexpr int kAsciiEnd = 0x80, kLeadByteMin = 0xC2, kLeadByteMax = 0xF4;
  if (!IsUtf8(prefix)) return ReadPrefix(prefix);
  std::vector<std::string> unknown, others;
  for (int byte = 0; byte <= kLeadByteMax; ++byte) {
    if (byte >= kAsciiEnd && byte < kLeadByteMin) continue;
    std::string child = prefix + static_cast<char>(byte);
    if (IsExcluded(child)) continue;
    const bool is_unknown = byte < kAsciiEnd && Known(child).empty() && !HasExclusionBelow(child);
    (is_unknown ? unknown : others).push_back(std::move(child));
  }
  if (!ReadPrefixes(unknown).ok()) return ReadPrefix(prefix);  // A proxy may allow only GET.
  if (!prefix.empty()) RETURN_IF_ERROR(ReadExactKey(prefix));
  for (const std::string& child : others) RETURN_IF_ERROR(Descend(child));
  return absl::OkStatus();
}

absl::Status KeyTree::ReadPrefix(const std::string& prefix) {
  std::string_view readable = prefix;
  if (!FitsInUrl(prefix)) {
    if (IsUtf8(prefix) && ReadPrefixes(std::span(&prefix, 1)).ok()) return absl::OkStatus();
    while (!FitsInUrl(readable)) readable.remove_suffix(1);
  }
  ASSIGN_OR_RETURN(KeyList found,
                   ReadKeys(client_, readable, {{"recurse", ""}, {"consistent", ""}}));
  if (found.is_filtered && is_source_) return HiddenKeysError();
  std::erase_if(found.entries,
                [&](const KeyEntry& entry) { return !entry.key.starts_with(prefix); });
  return Replace(Known(prefix), found.entries);
}

absl::Status KeyTree::ReadPrefixes(std::span<const std::string> prefixes) {
  while (!prefixes.empty()) {
    const std::span<const std::string> batch =
        prefixes.first(std::min(prefixes.size(), kBatchKeysMax));
    prefixes = prefixes.subspan(batch.size());
    std::vector<KeyOperation> reads;
    for (const std::string& prefix : batch) reads.push_back({"get-tree", prefix});
    ASSIGN_OR_RETURN(std::vector<KeyEntry> found, RunTransaction(client_, reads));
    auto begin = found.begin();
    for (const std::string& prefix : batch) {
      const auto end = std::find_if(begin, found.end(), [&](const KeyEntry& entry) {
        return !entry.key.starts_with(prefix);
      });
      RETURN_IF_ERROR(Replace(Known(prefix), {std::exchange(begin, end), end}));
    }
  }
  return absl::OkStatus();
}

absl::Status KeyTree::ReadExactKey(const std::string& name) {
  ASSIGN_OR_RETURN(KeyList found, ReadKeys(client_, name, {{"consistent", ""}}));
  return Replace({items_.lower_bound(name), items_.upper_bound(name)}, found.entries);
}

absl::Status KeyTree::Replace(Range range, std::span<KeyEntry> entries) {
  ImportItems fresh;
  for (KeyEntry& entry : entries) {
    if (IsExcluded(entry.key)) continue;
    ImportItem item = MakeKeyItem(entry);
    if (absl::StrContains(entry.key, kReplacementCharacter) && FitsInUrl(entry.key)) {
      ASSIGN_OR_RETURN(const KeyList exact, ReadKeys(client_, entry.key, {{"consistent", ""}}));
      if (exact.entries.empty() || exact.entries[0].create_index != entry.create_index ||
          fresh.contains(entry.key)) {
        // Several such keys may be listed under one name.
        absl::StrAppend(&entry.key, " (CreateIndex ", entry.create_index, ")");
        item.problem = "its name is not UTF-8";
      } else {
        item = MakeKeyItem(exact.entries[0]);
      }
    }
    if (!is_source_) std::string().swap(item.content);
    std::string().swap(entry.value);
    fresh.emplace_hint(fresh.end(), std::move(entry.key), std::move(item));
  }
  if (changed_ != nullptr) AddDifferences(range, fresh, *changed_);
  items_.erase(range.begin(), range.end());
  items_.merge(fresh);
  return absl::OkStatus();
}

}  // namespace pharos::agent
