// Resolvers and splitters, for `pharos import` from Pharos to Pharos. An item's ID is `KIND/NAME`,
// in lower case.

#include <string>

#include "absl/strings/ascii.h"
#include "base/text/url.h"
#include "cli/import/import_json.h"
#include "cli/import/import_kind.h"
#include "cli/import/list_watch.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

ImportItem MakeEntryItem(json entry) {
  ImportItem item;
  item.index = item.version = NumberField(entry, "ModifyIndex");
  entry.erase("CreateIndex");
  entry.erase("ModifyIndex");
  item.content = entry.dump();
  item.digest = ImportDigest(item.content);
  return item;
}

absl::StatusOr<ImportItems> ReadEntryItems(const ApiClient& client) {
  ImportItems items;
  for (const std::string kind : {"service-resolver", "service-splitter"}) {
    ASSIGN_OR_RETURN(const json entries, ReadList(client, "config/" + kind));
    for (const json& entry : entries)
      items[kind + "/" + absl::AsciiStrToLower(TextField(entry, "Name"))] = MakeEntryItem(entry);
  }
  return items;
}

std::string PathOfEntry(const std::string& id) {
  const size_t name = id.find('/') + 1;
  return "config/" + id.substr(0, name) + EncodePathPart(id.substr(name));
}

// The wanted resolver, with the subsets that only the existing one has; empty if there are none.
std::string WithFormerSubsets(const ImportPair& pair) {
  if (pair.existing == nullptr) return "";
  const json wanted = json::parse(pair.wanted->content);
  const json existing = json::parse(pair.existing->content);
  json both = wanted;
  for (const auto& [name, subset] : FieldOf(existing, "Subsets").items())
    both["Subsets"].emplace(name, subset);
  return both == wanted ? "" : both.dump();
}

class SteeringKind : public ImportKind {
 public:
  explicit SteeringKind(const ImportContext& context)
      : ImportKind({.noun = "entry",
                    .plural = "entries",
                    .is_read_in_full = true,
                    .has_dependencies = true}),
        context_(context),
        // All kinds of entries have one index.
        watch_(context.source, "config/service-resolver", context.follows) {}

  const ImportItems& source() const override { return source_; }

  absl::Status ReadSource(ImportIds& changed) override {
    is_stale_ |= watch_.TakeChange();
    if (!is_stale_) return absl::OkStatus();
    ASSIGN_OR_RETURN(ImportItems items, ReadEntryItems(context_.source));
    AddDifferences(source_, items, changed);
    source_ = std::move(items);
    is_stale_ = false;
    return absl::OkStatus();
  }

  absl::StatusOr<ImportItems> ReadTarget(const ImportIds*) override {
    return ReadEntryItems(context_.target);
  }

  absl::StatusOr<std::optional<ImportItem>> ReadOne(const std::string& id) override {
    const absl::StatusOr<json> entry =
        context_.target.GetJson(PathOfEntry(id), {{"consistent", ""}});
    if (absl::IsNotFound(entry.status())) return std::nullopt;
    RETURN_IF_ERROR(entry.status());
    return MakeEntryItem(*entry);
  }

  // The source has accepted it by the same rules.
  absl::Status Check(const ImportPair&) const override { return absl::OkStatus(); }

  absl::Status Write(const ImportPair& pair, ImportRecord& record) override {
    if (pair.wanted == nullptr)
      return Send("DELETE", PathOfEntry(pair.target_id), pair, "", record);
    absl::Status written = Send("PUT", "config", pair, pair.wanted->content, record);
    // Other entries may use a former subset, and need a new one before they can stop.
    if (absl::IsInvalidArgument(written)) {
      if (const std::string both = WithFormerSubsets(pair); !both.empty())
        RETURN_IF_ERROR(Send("PUT", "config", pair, both, record));
    }
    return written;
  }

 private:
  absl::Status Send(const char* method, const std::string& path, const ImportPair& pair,
                    const std::string& body, ImportRecord& record) {
    const std::string cas = std::to_string(pair.existing == nullptr ? 0 : pair.existing->version);
    ASSIGN_OR_RETURN(const ApiReply reply,
                     context_.target.Send(method, path, {{"cas", cas}}, body));
    if (reply.body.starts_with("false")) return absl::AbortedError("the entry has changed");
    ASSIGN_OR_RETURN(const std::optional<ImportItem> now, ReadOne(pair.target_id));
    record.version = now ? now->version : 0;
    return absl::OkStatus();
  }

  const ImportContext& context_;
  ListWatch watch_;
  ImportItems source_;
  bool is_stale_ = false;
};

}  // namespace

void AddEntryKind(const ImportContext& context, ImportKinds& kinds) {
  kinds.push_back(std::make_unique<SteeringKind>(context));
}

}  // namespace pharos::agent
