// A Kubernetes watch or list, read as each kind of object. Whatever is accepted can be mapped to
// catalog operations.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "cli/sync/difference.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace k8s = pharos::agent::k8s;
  using k8s::Kind;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  k8s::ObjectStore store;
  for (const Kind kind : {Kind::kService, Kind::kSlice, Kind::kNode, Kind::kIngress}) {
    CHECK(
        store.Replace(kind, k8s::ParseListPage(kind, text).value_or(k8s::ListPage()).objects).ok());
    const auto apply = [&](k8s::WatchEvent event) {
      CHECK(!event.version.empty());
      if (event.type == k8s::WatchEvent::Type::kDelete) store.Erase(kind, event.object.key);
      if (event.type != k8s::WatchEvent::Type::kPut) return absl::OkStatus();
      return store.Put(std::move(event.object));
    };
    k8s::WatchParser parser(kind);
    if (parser.Feed(text.substr(0, size / 2), apply).ok()) {
      parser.Feed(text.substr(size / 2), apply).IgnoreError();
    }
  }
  k8s::MappingOptions options;
  options.uses_ingress = true;
  for (const std::string& key : store.TakeChanged()) {
    const auto wanted = k8s::MapService(store, key, options);
    CHECK(wanted.ok());
    for (const k8s::Change& change : k8s::Difference(*wanted, {})) {
      CHECK(!k8s::OperationsFor(change, *wanted, "node").empty());
    }
  }
  return 0;
}
