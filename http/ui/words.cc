#include "http/ui/words.h"

#include <algorithm>
#include <optional>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "http/api/catalog_read.h"
#include "http/json/shapes.h"
#include "registry/records/records.h"

namespace pharos::http {
namespace {

constexpr std::string_view kMetaPrefix = "meta.";

// Splits at blanks that stand in no quotes; the quotes are taken away.
std::vector<std::string> Split(std::string_view text) {
  std::vector<std::string> parts;
  std::string part;
  bool quoted = false;
  for (size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (quoted && (text.substr(i, 2) == R"(\")" || text.substr(i, 2) == R"(\\)")) {
      part += text[++i];
    } else if (c == '"') {
      quoted = !quoted;
    } else if (!quoted && absl::ascii_isspace(static_cast<unsigned char>(c))) {
      if (!part.empty()) parts.push_back(std::exchange(part, {}));
    } else {
      part += c;
    }
  }
  if (!part.empty()) parts.push_back(part);
  return parts;
}

std::optional<Word::About> AboutOf(std::string_view key) {
  if (key == "tag") return Word::About::kTag;
  if (key == "node") return Word::About::kNode;
  if (key == "service") return Word::About::kService;
  if (key == "output") return Word::About::kOutput;
  if (key.starts_with(kMetaPrefix) && key.size() > kMetaPrefix.size()) return Word::About::kMeta;
  return std::nullopt;
}

bool Equals(std::string_view text, std::string_view wanted) {
  const bool begins = wanted.ends_with('*');
  if (begins) wanted.remove_suffix(1);
  if (begins ? text.size() < wanted.size() : text.size() != wanted.size()) return false;
  return registry::CompareIgnoringCase(text.substr(0, wanted.size()), wanted) == 0;
}

bool HasPair(const registry::StringPairs& pairs, const Word& word) {
  return std::ranges::any_of(pairs, [&word](const auto& pair) {
    return registry::CompareIgnoringCase(pair.first, word.key) == 0 &&
           Equals(pair.second, word.value);
  });
}

bool HasTag(const std::vector<std::string>& tags, const Word& word) {
  return std::ranges::any_of(tags,
                             [&word](const std::string& tag) { return Equals(tag, word.value); });
}

bool IsNamedIn(const registry::Instance& instance, std::string_view value) {
  const registry::CompactString& own = instance.service->address;
  const std::string_view id = instance.service->id;
  if (Holds(id, value) || Holds(instance.node->name, value)) return true;
  const std::string_view address = own.empty() ? instance.node->address : own;
  return Holds(
      absl::StrCat(absl::string_view(address.data(), address.size()), ":", instance.service->port),
      value);
}

bool HasOutput(const registry::HealthCheck& check, const Word& word) {
  return check.status != registry::Health::kPassing && Holds(check.output.get(), word.value);
}

// Whether the instance has what the word says, or has it not to have.
bool Has(const Word& word, const registry::Snapshot& snapshot, const registry::Instance& instance) {
  switch (word.about) {
    case Word::About::kName:
      return IsNamedIn(instance, word.value);
    case Word::About::kTag:
      return HasTag(instance.service->tags.get(), word);
    case Word::About::kNode:
      return Equals(instance.node->name, word.value);
    case Word::About::kService:
      return Equals(instance.service->name, word.value);
    case Word::About::kMeta:
      return HasPair(instance.service->meta, word) || HasPair(instance.node->meta, word);
    case Word::About::kOutput:
      break;
  }
  return std::ranges::any_of(
      ChecksOf(EntryOf(snapshot, *instance.node), *instance.service),
      [&word](const registry::HealthCheck* check) { return HasOutput(*check, word); });
}

bool Has(const Word& word, const Change& change, const Change::Instance& instance,
         const Access* viewer) {
  switch (word.about) {
    case Word::About::kName:
      return Holds(change.node, word.value) || Holds(instance.id, word.value) ||
             Holds(instance.service, word.value) || Holds(instance.address, word.value);
    case Word::About::kTag:
      return HasTag(instance.labels->tags, word);
    case Word::About::kNode:
      return Equals(change.node, word.value);
    case Word::About::kService:
      return !instance.service.empty() && Equals(instance.service, word.value);
    case Word::About::kMeta:
      return HasPair(instance.labels->meta, word) || HasPair(change.node_labels->meta, word);
    case Word::About::kOutput:
      break;
  }
  return Holds(change.DetailFor(viewer), word.value) || Holds(change.to, word.value);
}

}  // namespace

std::vector<Word> ParseWords(std::string_view text) {
  std::vector<Word> words;
  for (const std::string& part : Split(text)) {
    Word word;
    std::string_view rest = part;
    if (rest.size() > 1 && rest.front() == '-') {
      word.without = true;
      rest.remove_prefix(1);
    }
    const size_t colon = rest.find(':');
    if (colon != std::string_view::npos) {
      const std::string_view key = rest.substr(0, colon);
      if (const auto about = AboutOf(key)) {
        word.about = *about;
        if (*about == Word::About::kMeta) word.key = key.substr(kMetaPrefix.size());
        rest.remove_prefix(colon + 1);
      }
    }
    word.value = registry::LowerCase(rest);
    words.push_back(std::move(word));
  }
  return words;
}

bool Holds(std::string_view text, std::string_view value) {
  if (value.size() > text.size()) return false;
  const auto same = [](char a, char b) {
    return absl::ascii_tolower(static_cast<unsigned char>(a)) == b;
  };
  return std::search(text.begin(), text.end(), value.begin(), value.end(), same) != text.end();
}

bool Fits(const std::vector<Word>& words, const registry::Snapshot& snapshot,
          const registry::Instance& instance) {
  return std::ranges::all_of(
      words, [&](const Word& word) { return Has(word, snapshot, instance) != word.without; });
}

bool Fits(const std::vector<Word>& words, const registry::Snapshot& snapshot,
          const SeenService& service) {
  std::vector<Word> of_instances;
  for (const Word& word : words) {
    const bool of_service = word.about == Word::About::kName || word.about == Word::About::kService;
    if (of_service) {
      const bool named = word.about == Word::About::kName
                             ? Holds(service.entry().name, word.value)
                             : Equals(service.entry().name, word.value);
      if (named == word.without) return false;
    } else if (word.without) {
      // No instance may have it.
      if (service.Any([&](const auto& instance) { return Has(word, snapshot, instance); })) {
        return false;
      }
    } else {
      of_instances.push_back(word);
    }
  }
  return of_instances.empty() ||
         service.Any([&](const auto& instance) { return Fits(of_instances, snapshot, instance); });
}

bool Fits(const std::vector<Word>& words, const SeenNode& node) {
  const auto has = [&node](const Word& word) {
    switch (word.about) {
      case Word::About::kName:
        return Holds(node.node().name, word.value) || Holds(node.node().address, word.value);
      case Word::About::kNode:
        return Equals(node.node().name, word.value);
      case Word::About::kMeta:
        return HasPair(node.node().meta, word);
      case Word::About::kTag:
        return node.AnyService(
            [&word](const registry::Service& service) { return HasTag(service.tags.get(), word); });
      case Word::About::kService:
        return node.AnyService(
            [&word](const registry::Service& service) { return Equals(service.name, word.value); });
      case Word::About::kOutput:
        break;
    }
    return node.AnyCheck(
        [&word](const registry::HealthCheck& check) { return HasOutput(check, word); });
  };
  return std::ranges::all_of(words, [&](const Word& word) { return has(word) != word.without; });
}

bool Fits(const std::vector<Word>& words, const Change& change, const Access* viewer) {
  if (words.empty()) return true;
  const auto fits = [&](const Change::Instance& instance) {
    return std::ranges::all_of(words, [&](const Word& word) {
      return Has(word, change, instance, viewer) != word.without;
    });
  };
  bool sees_any = false;
  for (const auto& instance : change.instances) {
    if (viewer != nullptr && !viewer->SeesService(instance->service)) continue;
    if (fits(*instance)) return true;
    sees_any = true;
  }
  return !sees_any && fits({.id = {}, .service = {}, .address = {}, .labels = change.node_labels});
}

}  // namespace pharos::http
