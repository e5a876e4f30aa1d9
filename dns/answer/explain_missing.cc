// Words for what was asked for and is not there, with the nearest that is. Only for answers that
// are to be explained: they look at everything.

#include <algorithm>
#include <array>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/text/nearest_word.h"
#include "dns/answer/explain.h"
#include "registry/records/records.h"

namespace pharos::dns {
namespace {

constexpr size_t kNamesShown = 10;
constexpr std::array<std::string_view, 6> kKeywords = {"service", "node",    "query",
                                                       "connect", "ingress", "addr"};

bool IsKeyword(std::string_view label) {
  return std::ranges::find(kKeywords, label) != kKeywords.end();
}

// `; did you mean "web"?`, or nothing.
std::string Suggest(std::string_view word, const std::vector<std::string>& names) {
  const std::vector<std::string_view> candidates(names.begin(), names.end());
  const std::string_view nearest = NearestWord(word, candidates);
  return nearest.empty() ? "" : absl::StrFormat("; did you mean \"%s\"?", nearest);
}

std::string List(std::vector<std::string> names) {
  const size_t count = names.size();
  if (count == 0) return "none";
  names.resize(std::min(count, kNamesShown));
  std::string text = absl::StrJoin(names, ", ");
  if (count > kNamesShown) absl::StrAppendFormat(&text, " and %d more", count - kNamesShown);
  return text;
}

// The service whose name has dots, and was therefore read as a tag and a service; or empty.
std::string FindDottedService(const Lookup& lookup) {
  if (lookup.question.tag.empty()) return "";
  std::string name =
      absl::StrCat(std::string(lookup.question.tag), ".", std::string(lookup.question.name));
  for (; name.size() > lookup.question.name.size(); name.erase(0, name.find('.') + 1)) {
    if (lookup.snapshot.FindService(name) != nullptr) return name;
  }
  return "";
}

}  // namespace

void ExplainMissing(const Lookup& lookup) {
  if (lookup.context.viewer != nullptr && lookup.context.parts != nullptr) {
    return lookup.TellCause("access",
                            "the name does not exist in that datacenter, or the agent's DNS token "
                            "(acl.tokens.dns, or default) lacks permission to read it");
  }
  if (lookup.question.form == NameForm::kNode) {
    std::vector<std::string> names;
    lookup.snapshot.ForEachNode([&names](const registry::NodeEntry& entry) {
      names.push_back(registry::LowerCase(entry.node->name));
    });
    return lookup.TellCause("node", "no node has this name" + Suggest(lookup.question.name, names));
  }
  if (lookup.question.form == NameForm::kPreparedQuery) {
    std::vector<std::string> names;
    lookup.snapshot.ForEachQuery([&names](const registry::PreparedQuery& query) {
      names.push_back(registry::LowerCase(query.definition.name()));
    });
    return lookup.TellCause(
        "query", "no prepared query has this name or ID, or no instance of its service matches" +
                     Suggest(lookup.question.name, names));
  }
  if (const std::string dotted = FindDottedService(lookup); !dotted.empty()) {
    return lookup.TellCause(
        "instances",
        absl::StrFormat(
            "the service \"%s\" is registered, but DNS reads what precedes its last dot as a tag; "
            "find it through the HTTP API, or register it under a name without dots",
            dotted));
  }
  const registry::ServiceEntry* entry = lookup.snapshot.FindService(lookup.question.name);
  if (entry == nullptr) {
    std::vector<std::string> names;
    lookup.snapshot.ForEachService(
        [&names](const registry::ServiceEntry& service) { names.push_back(service.name); });
    return lookup.TellCause("instances", "nothing is registered under this name" +
                                             Suggest(lookup.question.name, names));
  }
  const size_t count = entry->instances.size();
  const std::string registered =
      count == 1 ? "1 instance is registered" : absl::StrCat(count, " instances are registered");
  if (lookup.question.form != NameForm::kService) {
    return lookup.TellCause("instances",
                            absl::StrFormat("%s, none %s", registered,
                                            lookup.question.form == NameForm::kIngress
                                                ? "behind an ingress gateway"
                                                : "with a mesh proxy or native mesh support"));
  }
  if (!lookup.question.port.empty() &&
      (lookup.question.tag.empty() || entry->FindTag(lookup.question.tag) != nullptr)) {
    return lookup.TellCause(
        "instances", absl::StrFormat("%s, no matching one with a port named \"%s\"", registered,
                                     lookup.question.port));
  }
  std::vector<std::string> tags;
  tags.reserve(entry->by_tag.size());
  for (const auto& [tag, records] : entry->by_tag) tags.push_back(tag);
  lookup.TellCause("instances", absl::StrFormat("%s, none with the tag \"%s\" (known tags: %s)%s",
                                                registered, lookup.question.tag, List(tags),
                                                Suggest(lookup.question.tag, tags)));
}

void ExplainDatacenter(const Lookup& lookup) {
  const std::string asked(lookup.question.datacenter);
  const bool can_ask = lookup.context.others != nullptr;
  if (can_ask && (lookup.context.others->catalogs.Find(asked) != nullptr || asked == "any")) {
    return lookup.Tell(
        "datacenter",
        absl::StrFormat(
            "not the local datacenter (\"%s\"); answered with data from the remote servers",
            lookup.config.datacenter));
  }
  std::vector<std::string> names = {lookup.config.datacenter};
  if (can_ask) {
    for (const auto& [name, known] : lookup.context.others->catalogs.datacenters) {
      if (name != lookup.config.datacenter) names.push_back(name);
    }
  }
  lookup.TellCause("datacenter", absl::StrFormat("\"%s\" is unknown (known datacenters: %s)%s",
                                                 asked, List(names), Suggest(asked, names)));
}

void ExplainZone(const Lookup& lookup) {
  const std::string text = registry::LowerCase(lookup.query.qname.ToText());
  const std::vector<std::string> labels = absl::StrSplit(text, '.', absl::SkipEmpty());
  const auto keyword = std::ranges::find_if(labels, IsKeyword);
  if (lookup.question.form == NameForm::kOutside) {
    if (keyword == labels.end()) {
      if (labels.empty() || lookup.snapshot.FindService(labels.front()) == nullptr) return;
      return lookup.TellCause(
          "domain", absl::StrFormat("to look up the service with this name, query %s.service.%s",
                                    labels.front(), lookup.config.zones.front().name.ToText()));
    }
    std::vector<std::string> zones;
    zones.reserve(lookup.config.zones.size());
    for (const Zone& zone : lookup.config.zones) zones.push_back(zone.name.ToText());
    return lookup.TellCause(
        "domain", absl::StrFormat("this agent serves %s; did you mean %s.%s?", List(zones),
                                  absl::StrJoin(labels.begin(), keyword + 1, "."), zones.front()));
  }
  if (keyword != labels.end()) {
    return lookup.TellCause(
        "form", absl::StrFormat(
                    "\"%s\" must be preceded by a name and can be followed only by %sa datacenter",
                    *keyword, *keyword == "service" ? "NAME.port and " : ""));
  }
  for (const std::string& label : labels) {
    const std::string_view near = NearestWord(label, kKeywords);
    if (near.empty()) continue;
    return lookup.TellCause(
        "form", absl::StrFormat("\"%s\" is not a lookup type; did you mean \"%s\"?", label, near));
  }
  lookup.TellCause("form", absl::StrFormat("expected a name such as %s.service.%s", labels.front(),
                                           lookup.question.zone->name.ToText()));
}

}  // namespace pharos::dns
