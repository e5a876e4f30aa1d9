#include "agent/listen/usable_recursors.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "config/addresses/address_template.h"
#include "config/addresses/recursor_address.h"
#include "dns/forward/upstreams/own_address.h"

namespace pharos::agent {
namespace {

class RecursorCollector {
 public:
  RecursorCollector(const RecursorSurroundings& surroundings, std::vector<std::string>& skipped)
      : surroundings_(surroundings), skipped_(skipped) {
    for (const InterfaceAddress& entry : surroundings.interfaces) local_.push_back(entry.address);
  }

  void Add(const dns::Upstream& upstream) {
    if (!upstream.deferred.empty()) return AddDeferred(upstream.deferred);
    if (dns::IsOwnAddress(upstream, surroundings_.listening, local_)) {
      return Skip(upstream.ToString(), "it is this agent's own address");
    }
    if (std::ranges::find(usable_, upstream) == usable_.end()) usable_.push_back(upstream);
  }

  std::vector<dns::Upstream> Take() { return std::move(usable_); }

 private:
  void Skip(std::string_view recursor, const std::string& why) {
    skipped_.push_back(absl::StrFormat("%s is skipped: %s", recursor, why));
  }

  void AddDeferred(const std::string& text) {
    const absl::StatusOr<PartialExpansion> expanded =
        ExpandAvailableTemplates(text, surroundings_.interfaces);
    if (!expanded.ok()) return Skip(text, std::string(expanded.status().message()));
    const bool partial = !expanded->missing.empty();
    if (partial)
      skipped_.push_back(expanded->missing + "; it will be used once it returns an address");
    const std::vector<std::string> words =
        absl::StrSplit(expanded->text, absl::ByAnyChar(" \t\r\n"), absl::SkipEmpty());
    for (const std::string& word : words) {
      const absl::StatusOr<RecursorAddress> recursor = ParseRecursor(word);
      // Of `{{ ... }}:53` only the port is left, which would mean this machine.
      if (partial && (!recursor.ok() || LacksHost(word))) continue;
      if (recursor.ok()) {
        AddParsed(*recursor);
      } else {
        Skip(text, std::string(recursor.status().message()));
      }
    }
  }

  static bool LacksHost(std::string_view word) {
    if (word.starts_with("tls://")) word.remove_prefix(word.find("//") + 2);
    return word.starts_with("[]") || (word.starts_with(':') && !word.starts_with("::"));
  }

  void AddParsed(const RecursorAddress& recursor) {
    dns::Upstream upstream = recursor.upstream;
    const std::string text = std::exchange(upstream.deferred, "");
    if (!recursor.host.empty()) {
      const absl::StatusOr<std::vector<IpAddress>> found = surroundings_.find_host(recursor.host);
      if (!found.ok()) {
        return Skip(text,
                    std::string(found.status().message()) + "; it will be used once it resolves");
      }
      for (const IpAddress& ip : *found) {
        upstream.address.ip = ip;
        Add(upstream);
      }
      return;
    }
    if (!recursor.interface.empty()) {
      const absl::StatusOr<SocketAddress> scoped = ParseSocketAddress(
          absl::StrFormat("%s%%%s", upstream.address.ip.ToString(), recursor.interface),
          upstream.address.port);
      if (!scoped.ok()) {
        return Skip(text,
                    absl::StrFormat(
                        "interface %s does not exist; the recursor will be used once it appears",
                        recursor.interface));
      }
      upstream.address = *scoped;
    }
    Add(upstream);
  }

  const RecursorSurroundings& surroundings_;
  std::vector<std::string>& skipped_;
  std::vector<IpAddress> local_;
  std::vector<dns::Upstream> usable_;
};

}  // namespace

std::vector<dns::Upstream> UsableRecursors(std::span<const dns::Upstream> configured,
                                           const RecursorSurroundings& surroundings,
                                           std::vector<std::string>& skipped) {
  RecursorCollector collector(surroundings, skipped);
  for (const dns::Upstream& upstream : configured) collector.Add(upstream);
  return collector.Take();
}

}  // namespace pharos::agent
