#include "kv/import_faults.h"

#include <set>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "kv/store.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::kv {
namespace {

bool HasKeyWithoutSession(const Store& store, std::string_view prefix, uint64_t flags = 0) {
  for (const EntryRef& entry : store.keys.In(store.keys.WithPrefix(prefix))) {
    if (entry->fields().flags != flags) continue;
    bool is_alive = false;
    for (const Ref<const Session>& session : store.sessions) {
      is_alive = is_alive || session->definition.name() == entry->key();
    }
    if (!is_alive) return true;
  }
  return false;
}

size_t CountCopiesOfAgents(const registry::Snapshot& catalog) {
  size_t count = 0;
  catalog.ForEachNode([&count](const registry::NodeEntry& node) {
    if (node.FindCheck("imported-serfHealth") != nullptr && node.FindCheck("serfHealth") == nullptr)
      ++count;
  });
  return count;
}

}  // namespace

std::vector<ImportFault> FindImportFaults(const Store& store, const registry::Snapshot& catalog) {
  const bool is_import_gone = HasKeyWithoutSession(store, kImportsAgentsKey);
  const bool is_unmonitored = HasKeyWithoutSession(store, kImportsAgentsKey, kWithoutSession);
  const bool is_export_gone = HasKeyWithoutSession(store, kExportsAgentsKey);
  const EntryList::Span stops = store.keys.WithPrefix(kImportStopsFolder);
  if (!is_import_gone && !is_unmonitored && !is_export_gone && stops.size() == 0) return {};
  // The migration is over when the last copy is gone.
  const size_t copies = CountCopiesOfAgents(catalog);
  std::vector<ImportFault> faults;
  if (is_import_gone && copies > 0) {
    faults.push_back(
        {kImportStale, absl::StrFormat("no import refreshes the health of %d copied %s", copies,
                                       copies == 1 ? "node" : "nodes")});
  }
  if (is_unmonitored && copies > 0) {
    faults.push_back(
        {kImportUnmonitored, "no import is known to refresh the health of copied nodes"});
  }
  if (is_export_gone && copies > 0) {
    faults.push_back(
        {kReverseImportStale,
         "no import refreshes the health of this cluster's nodes in the other cluster"});
  }
  std::set<std::string> kinds;
  for (const EntryRef& entry : store.keys.In(stops)) {
    if (entry->fields().flags == kStopEndsWithCopies && copies == 0) continue;
    for (const std::string kind : {"acl", "agents", "entries", "keys", "queries", "services"}) {
      if (entry->key().ends_with("/" + kind)) kinds.insert(kind);
    }
  }
  if (!kinds.empty()) {
    faults.push_back({kImportStopped, "the import has stopped for " + absl::StrJoin(kinds, ", ")});
  }
  return faults;
}

}  // namespace pharos::kv
