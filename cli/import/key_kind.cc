// Keys, for `pharos import`.

#include <span>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/boot_time.h"
#include "base/check.h"
#include "base/text.h"
#include "cli/import/import_kind.h"
#include "cli/import/key_tree.h"

namespace pharos::agent {
namespace {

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
    const KeyOperation read[] = {{"get-tree", key}};
    std::vector<KeyEntry> found;
    if (FitsInUrl(key)) {
      absl::StatusOr<KeyList> list = ReadKeys(context_.target, key, {{"consistent", ""}});
      // Writing it then fails, which is reported for this key alone.
      if (absl::IsPermissionDenied(list.status())) return std::nullopt;
      RETURN_IF_ERROR(list.status());
      found = std::move(list->entries);
    } else {
      ASSIGN_OR_RETURN(found, RunTransaction(context_.target, read));
    }
    return found.empty() || found[0].key != key ? std::nullopt
                                                : std::optional(MakeKeyItem(found[0]));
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
  bool has_read_ = false;
  uint64_t index_ = 0;
  absl::Duration read_at_;  // Since boot.
};

}  // namespace

void AddKeyKind(const ImportContext& context, ImportKinds& kinds) {
  kinds.push_back(std::make_unique<KeyKind>(context));
}

}  // namespace pharos::agent
