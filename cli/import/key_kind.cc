// Keys, for `pharos import`.

#include <algorithm>
#include <span>
#include <string_view>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/boot_time.h"
#include "base/check.h"
#include "base/text/text.h"
#include "cli/import/import_kind.h"
#include "cli/import/key_tree.h"

namespace pharos::agent {
namespace {

// The key, or with `recurses` all that begin with it. None if the token may not read it.
absl::StatusOr<std::vector<KeyEntry>> ReadAnyKey(const ApiClient& client, const std::string& key,
                                                 bool recurses = false) {
  if (!FitsInUrl(key)) {
    const KeyOperation read[] = {{"get-tree", key}};
    ASSIGN_OR_RETURN(std::vector<KeyEntry> found, RunTransaction(client, read));
    if (!recurses) std::erase_if(found, [&key](const KeyEntry& each) { return each.key != key; });
    return found;
  }
  QueryPairs query = {{"consistent", ""}};
  if (recurses) query.emplace_back("recurse", "");
  absl::StatusOr<KeyList> list = ReadKeys(client, key, query);
  // Writing it then fails, which is reported for this key alone.
  if (absl::IsPermissionDenied(list.status())) return std::vector<KeyEntry>();
  RETURN_IF_ERROR(list.status());
  return std::move(list->entries);
}

absl::StatusOr<bool> IsHeldIn(const ApiClient& client, const std::string& key) {
  ASSIGN_OR_RETURN(const std::vector<KeyEntry> found, ReadAnyKey(client, key));
  if (found.empty() || !MakeKeyItem(found[0]).may_be_held) return false;
  if (!found[0].session.empty()) return true;
  // A semaphore still lists holders that have died. One that lives holds a key beside it.
  ASSIGN_OR_RETURN(const std::vector<KeyEntry> contenders,
                   ReadAnyKey(client, key.substr(0, key.size() - kSemaphoreKey.size()), true));
  return std::ranges::any_of(contenders, [&found](const KeyEntry& each) {
    return !each.session.empty() && absl::StrContains(found[0].value, each.session);
  });
}

class KeyKind : public ImportKind {
 public:
  explicit KeyKind(const ImportContext& context)
      : ImportKind({.noun = "key", .plural = "keys"}),
        context_(context),
        source_(context.source, context.key_prefix, context.excluded_prefixes, true) {}

  const ImportItems& source() const override { return source_.items(); }

  absl::Status ReadSource(ImportIds& changed) override {
    // A deletion raises the index of its prefix for only 15 minutes.
    constexpr absl::Duration kPauseMax = absl::Minutes(10);
    const absl::Duration now = SinceBoot();
    if (index_ == 0 || context_.key_index != index_) {
      RETURN_IF_ERROR(
          source_.Update(now - read_at_ > kPauseMax ? 0 : index_, has_read_ ? &changed : nullptr));
    }
    if (!has_read_) {
      for (const auto& [key, item] : source()) {
        if (item.may_be_held) locks_.insert(key);
      }
    }
    for (const std::string& key : changed) {
      const auto found = source().find(key);
      if (found != source().end() && found->second.may_be_held) {
        locks_.insert(key);
      } else {
        locks_.erase(key);
      }
    }
    index_ = context_.key_index;
    read_at_ = now;
    has_read_ = true;
    return absl::OkStatus();
  }

  absl::StatusOr<ImportItems> ReadTarget(const ImportIds* ids) override {
    constexpr size_t kSingleReadsMin = 100, kKeysPerSingleRead = 20;
    if (ids != nullptr && ids->size() <= kSingleReadsMin + source().size() / kKeysPerSingleRead) {
      return ReadEach(*ids);
    }
    KeyTree all(context_.target, context_.key_prefix, context_.excluded_prefixes, false);
    RETURN_IF_ERROR(all.Update(0, nullptr));
    return all.TakeItems();
  }

  absl::StatusOr<std::optional<ImportItem>> ReadOne(const std::string& key) override {
    ASSIGN_OR_RETURN(const std::vector<KeyEntry> found, ReadAnyKey(context_.target, key));
    return found.empty() || found[0].key != key ? std::nullopt
                                                : std::optional(MakeKeyItem(found[0]));
  }

  absl::StatusOr<ImportIds> FindSharedLocks() override {
    ImportIds shared;
    for (const std::string& key : locks_) {
      ASSIGN_OR_RETURN(const bool in_target, IsHeldIn(context_.target, key));
      if (!in_target) continue;
      // Its holder may just have moved.
      ASSIGN_OR_RETURN(const bool in_source, IsHeldIn(context_.source, key));
      if (in_source) shared.insert(key);
    }
    return shared;
  }

  absl::Status Check(const ImportPair& pair) const override {
    const size_t bytes = OperationOf(pair).value.size();
    const uint64_t limit = context_.value_bytes_max.value_or(UINT64_MAX);
    if (bytes <= limit) return absl::OkStatus();
    return absl::OutOfRangeError(absl::StrFormat(
        "its value has %d bytes, and the target's limits.kv_max_value_size is %d", bytes, limit));
  }

  std::optional<KeyOperation> AsOperation(const ImportPair& pair) const override {
    // A transaction is the only way to write some names.
    if (pair.wanted != nullptr && pair.wanted->content.size() > kBatchBytesMax &&
        FitsInUrl(pair.id))
      return std::nullopt;
    return OperationOf(pair);
  }

  absl::Status Write(const ImportPair& pair, ImportRecord& record) override {
    const KeyOperation operation = OperationOf(pair);
    if (!FitsInUrl(pair.id)) {
      RETURN_IF_ERROR(RunTransaction(context_.target, std::span(&operation, 1)).status());
    } else {
      ASSIGN_OR_RETURN(
          const bool is_written,
          ChangeKey(
              context_.target, pair.wanted == nullptr ? "DELETE" : "PUT", pair.id,
              {{"cas", absl::StrCat(operation.index)}, {"flags", absl::StrCat(operation.flags)}},
              operation.value));
      if (!is_written) return absl::AbortedError("it was changed in the target");
    }
    if (pair.wanted != nullptr) record.version = pair.wanted->version;
    return absl::OkStatus();
  }

 private:
  static KeyOperation OperationOf(const ImportPair& pair) {
    KeyOperation operation{.verb = pair.wanted == nullptr ? "delete-cas" : "cas",
                           .key = pair.id,
                           .index = pair.existing == nullptr ? 0 : pair.existing->index};
    if (pair.wanted == nullptr) return operation;
    const std::string_view content = pair.wanted->content;
    const size_t space = content.find(' ');
    CHECK(ParseInteger(content.substr(0, space), operation.flags));
    operation.value = content.substr(space + 1);
    return operation;
  }

  const ImportContext& context_;
  KeyTree source_;
  ImportIds locks_;  // The keys that may be held in the source.
  bool has_read_ = false;
  uint64_t index_ = 0;
  absl::Duration read_at_;  // Since boot.
};

}  // namespace

void AddKeyKind(const ImportContext& context, ImportKinds& kinds) {
  kinds.push_back(std::make_unique<KeyKind>(context));
}

}  // namespace pharos::agent
