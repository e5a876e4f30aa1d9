#include "config/local_config.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/text/text.h"
#include "config/merge.h"
#include "config/security_settings.h"

namespace pharos::agent {
namespace {

bool IsSwitchedOff(const Value& value) {
  if (value.is(Value::Kind::kBool)) return !value.boolean;
  return value.text.empty() || absl::EqualsIgnoreCase(value.text, "allow");
}

// The order of an allow-list does not matter.
bool IsSameSetting(const Value& a, const Value& b) {
  return a.is(Value::Kind::kList) && b.is(Value::Kind::kList)
             ? std::ranges::is_permutation(a.list, b.list, SameContent)
             : SameContent(a, b);
}

bool BreaksGuard(SecuritySetting::Guard guard, const Value& lost, const Value& applied) {
  switch (guard) {
    case SecuritySetting::kStaysOn:
      return !IsSwitchedOff(lost) && IsSwitchedOff(applied);
    case SecuritySetting::kStaysOff:
      return IsSwitchedOff(lost) && !IsSwitchedOff(applied);
    case SecuritySetting::kStaysOnceSet:
      return !IsSwitchedOff(lost) && !SameContent(lost, applied);
    case SecuritySetting::kStaysEqual:
      break;
  }
  return !IsSameSetting(lost, applied);
}

void ReportSecurityConflicts(const Value& files, const Value& local, const SourceNames& names,
                             Problems& problems) {
  std::set<std::string> reported;  // A key may belong to several settings.
  for (const SecuritySetting& setting : SecuritySettings()) {
    const auto applied_key = [&setting](const Value& tree) {
      return std::find_if(setting.keys.rbegin(), setting.keys.rend(),
                          [&tree](const std::string& key) { return tree.FindPath(key); });
    };
    const auto file_key = applied_key(files), local_key = applied_key(local);
    if (file_key == setting.keys.rend() || local_key == setting.keys.rend()) continue;
    const Value& in_file = *files.FindPath(*file_key);
    const Value& in_local = *local.FindPath(*local_key);
    const bool conflicts = file_key < local_key ? BreaksGuard(setting.guard, in_local, in_file)
                                                : BreaksGuard(setting.guard, in_file, in_local);
    if (!conflicts || !reported.insert(*file_key).second) continue;
    problems.Add(AtPosition(
        names[in_file.at.source], in_file.at,
        absl::StrFormat("the security setting %s conflicts with %s in %s; set it in only one place",
                        *file_key, *local_key, kLocalConfigVariable)));
  }
}

void NoteReplacedValues(const std::string& path, const Value& files, Value& local,
                        const SourceNames& names, std::vector<std::string>& warnings) {
  if (files.is(Value::Kind::kMap) && local.is(Value::Kind::kMap)) {
    for (Entry& entry : local.map) {
      if (const Value* const in_file = files.Find(entry.key)) {
        NoteReplacedValues(absl::StrCat(path, path.empty() ? "" : ".", entry.key), *in_file,
                           entry.value, names, warnings);
      }
    }
  } else if (files.at.source == 0 ||
             (files.is(Value::Kind::kList) && (files.list.empty() || local.list.empty()))) {
    return;
  } else if (IsSameSetting(files, local)) {
    local.at = files.at;
  } else {
    // An added definition replaces one that has the same ID.
    const bool is_list = files.is(Value::Kind::kList);
    const auto& at = is_list ? files.list[0].at : files.at;
    warnings.push_back(
        AtPosition(names[at.source], at,
                   absl::StrCat(path, is_list ? " is extended by " : " is overridden by ",
                                kLocalConfigVariable)));
  }
}

}  // namespace

void DropOutdatedEntries(uint32_t source, const Value& local, Value& files, Problems& problems) {
  for (Entry& entry : files.map) {
    const Value* const current = local.Find(entry.key);
    const bool is_replaced =
        IsOneOf(entry.key, {"services", "checks", "watches"}) ||
        (current != nullptr && IsOneOf(entry.key, {"recursors", "retry_join", "retry_join_wan",
                                                   "start_join", "start_join_wan"}));
    if (!is_replaced) continue;
    std::erase_if(entry.value.list, [&](const Value& old) {
      if (old.at.source != source) return false;
      const auto is_same = [&old](const Value& each) { return SameContent(each, old); };
      if (current == nullptr || std::ranges::none_of(current->list, is_same)) {
        problems.Warn(
            old.at,
            absl::StrFormat(
                "ignoring this entry of %s, because %s replaces it; to keep it, rename the file",
                entry.key, kLocalConfigVariable));
      }
      return true;
    });
  }
}

Value MergeLocalConfig(Value files, Value local, const SourceNames& names, Problems& problems,
                       std::vector<std::string>& warnings) {
  ReportSecurityConflicts(files, local, names, problems);
  NoteReplacedValues("", files, local, names, warnings);
  return Merge(std::move(files), local);
}

void DropRepeatedEntries(uint32_t source, Value& settings) {
  for (Entry& entry : settings.map) DropRepeatedEntries(source, entry.value);
  // Indexes of the entries that stay. Only one of `source` is compared with one of a file.
  std::vector<size_t> of_source, of_files;
  for (size_t i = 0; i < settings.list.size(); ++i) {
    const Value& entry = settings.list[i];
    const bool is_of_source = entry.at.source == source;
    std::vector<size_t>& others = is_of_source ? of_files : of_source;
    const auto twin = std::ranges::find_if(
        others, [&](size_t earlier) { return SameContent(settings.list[earlier], entry); });
    if (twin != others.end()) {
      // Among addresses the first has priority, but among definitions with one ID the last.
      if (!entry.is(Value::Kind::kMap)) continue;
      others.erase(twin);
    }
    (is_of_source ? of_source : of_files).push_back(i);
  }
  std::vector<size_t> order;
  std::ranges::merge(of_source, of_files, std::back_inserter(order));
  std::vector<Value> kept;
  kept.reserve(order.size());
  for (const size_t i : order) kept.push_back(std::move(settings.list[i]));
  settings.list = std::move(kept);
}

}  // namespace pharos::agent
