#include "config/addresses/address_template.h"

#include <algorithm>
#include <map>
#include <utility>
#include <variant>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/status_macros.h"
#include "config/addresses/template_parser.h"
#include "config/syntax/template_hint.h"

namespace pharos::agent {
namespace {

// `range` within `range` makes much of a small text.
constexpr int kLoopStepsMax = 10'000;
constexpr size_t kInterfacesShownMax = 16;
constexpr std::string_view kFunctions =
    "GetPrivateIP, GetPublicIP, GetInterfaceIP \"NAME\" (or their plural forms), GetAllInterfaces, "
    "GetDefaultInterfaces, GetPrivateInterfaces or GetPublicInterfaces, optionally piped to "
    "include, exclude, sort, limit, offset, unique, math, attr or join";

using TemplateValue = std::variant<std::string, int64_t, InterfaceAddress, InterfaceList>;

absl::Status Bad(const std::string& message) { return absl::InvalidArgumentError(message); }

std::string JoinAddresses(const InterfaceList& list) {
  return absl::StrJoin(list, " ", [](std::string* out, const InterfaceAddress& entry) {
    out->append(entry.address.ToString());
  });
}

// An IPv6 link-local address is useless without its interface. One of IPv4 stays if the list has
// nothing better, because the template may have asked for it.
void DropLinkLocal(InterfaceList& list) {
  const bool has_better = std::ranges::any_of(list, IsForwardable, &InterfaceAddress::address);
  std::erase_if(list, [has_better](const InterfaceAddress& entry) {
    return IsLinkLocal(entry.address) && (has_better || entry.address.is_v6());
  });
}

// Keeps the forwardable addresses, or else those of loopback, which serve a cluster on one machine.
void KeepReachable(InterfaceList& list) {
  const bool has_better = std::ranges::any_of(list, IsForwardable, &InterfaceAddress::address);
  std::erase_if(list, [has_better](const InterfaceAddress& entry) {
    return has_better ? !IsForwardable(entry.address) : !entry.address.IsLoopback();
  });
}

// The arguments of one call, which are taken one by one from the first.
class Arguments {
 public:
  Arguments(std::string function, std::vector<TemplateValue> values)
      : function_(std::move(function)), values_(std::move(values)) {}

  absl::StatusOr<std::string> Text(std::string_view what) {
    if (at_ < values_.size()) {
      if (const auto* text = std::get_if<std::string>(&values_[at_++])) return *text;
    }
    return Missing(absl::StrFormat("%s in double quotes", what));
  }
  // A number, with or without quotes.
  absl::StatusOr<int64_t> Number() {
    int64_t number = 0;
    if (at_ < values_.size()) {
      const TemplateValue& value = values_[at_++];
      if (const auto* given = std::get_if<int64_t>(&value)) return *given;
      const auto* text = std::get_if<std::string>(&value);
      if (text != nullptr && absl::SimpleAtoi(*text, &number)) return number;
    }
    return Missing("a number");
  }
  absl::StatusOr<InterfaceList> List() {
    if (at_ < values_.size()) {
      const TemplateValue& value = values_[at_++];
      if (const auto* list = std::get_if<InterfaceList>(&value)) return *list;
      if (const auto* one = std::get_if<InterfaceAddress>(&value)) return InterfaceList{*one};
    }
    return Missing("a list of interfaces, for example piped from GetAllInterfaces");
  }
  absl::Status End() const {
    if (at_ == values_.size()) return absl::OkStatus();
    return Bad(absl::StrFormat("%s has %d arguments; expected %d", function_, values_.size(), at_));
  }

 private:
  absl::Status Missing(std::string_view expected) const {
    return Bad(absl::StrFormat("%s is missing an argument; expected %s", function_, expected));
  }
  std::string function_;
  std::vector<TemplateValue> values_;
  size_t at_ = 0;
};

class Expansion {
 public:
  Expansion(std::span<const InterfaceAddress> interfaces, AddressUse use)
      : use_(use), all_(interfaces.begin(), interfaces.end()) {
    if (use_ == AddressUse::kAdvertised) all_ = WithAliasesOnTheirLinks(std::move(all_));
  }

  absl::Status Run(const std::vector<TemplateNode>& nodes, const TemplateValue& dot) {
    for (const TemplateNode& node : nodes) RETURN_IF_ERROR(RunNode(node, dot));
    return absl::OkStatus();
  }
  const InterfaceList& all() const { return all_; }
  std::string& text() { return text_; }

 private:
  absl::Status RunNode(const TemplateNode& node, const TemplateValue& dot) {
    if (node.kind == TemplateNode::Kind::kText) {
      text_.append(node.text);
      return absl::OkStatus();
    }
    ASSIGN_OR_RETURN(TemplateValue value, Evaluate(node.pipeline, dot));
    if (node.kind == TemplateNode::Kind::kRange) return RunRange(node, std::move(value), dot);
    if (!node.pipeline.variables.empty()) variables_[node.pipeline.variables.back()] = value;
    if (node.kind == TemplateNode::Kind::kAction) return Print(node, value);
    if (!IsTrue(value)) return Run(node.otherwise, dot);
    return Run(node.body, node.kind == TemplateNode::Kind::kWith ? value : dot);
  }

  absl::Status RunRange(const TemplateNode& node, TemplateValue value, const TemplateValue& dot) {
    const auto* list = std::get_if<InterfaceList>(&value);
    if (list == nullptr)
      return Bad(absl::StrFormat("{{ %s }} has no list of interfaces to iterate over", node.text));
    if (list->empty()) return Run(node.otherwise, dot);
    const std::vector<std::string>& names = node.pipeline.variables;
    for (size_t i = 0; i < list->size(); ++i) {
      if (++loop_steps_ > kLoopStepsMax)
        return Bad("the template exceeds the loop iteration limit");
      if (names.size() > 1) variables_[names.front()] = static_cast<int64_t>(i);
      if (!names.empty()) variables_[names.back()] = (*list)[i];
      RETURN_IF_ERROR(Run(node.body, (*list)[i]));
    }
    return absl::OkStatus();
  }

  absl::Status Print(const TemplateNode& node, const TemplateValue& value) {
    if (!node.pipeline.variables.empty()) return absl::OkStatus();  // `$x := ...` prints nothing.
    if (const auto* text = std::get_if<std::string>(&value)) {
      text_.append(*text);
    } else if (const auto* number = std::get_if<int64_t>(&value)) {
      absl::StrAppend(&text_, *number);
    } else {
      return Bad(
          absl::StrFormat("{{ %s }} returns interfaces; expected | attr \"address\" or | join "
                          "\"address\" \" \" after it",
                          node.text));
    }
    return absl::OkStatus();
  }

  static bool IsTrue(const TemplateValue& value) {
    if (const auto* text = std::get_if<std::string>(&value)) return !text->empty();
    if (const auto* number = std::get_if<int64_t>(&value)) return *number != 0;
    const auto* list = std::get_if<InterfaceList>(&value);
    return list == nullptr || !list->empty();
  }

  absl::StatusOr<TemplateValue> Evaluate(const TemplatePipeline& pipeline,
                                         const TemplateValue& dot) {
    TemplateValue value;
    for (size_t i = 0; i < pipeline.commands.size(); ++i) {
      const std::vector<TemplateWord>& command = pipeline.commands[i];
      if (command[0].kind != TemplateWord::Kind::kFunction) {
        if (command.size() > 1 || i > 0) {
          return Bad(absl::StrFormat("\"%s\" is not a function; expected %s", command[0].text,
                                     kFunctions));
        }
        ASSIGN_OR_RETURN(value, EvaluateWord(command[0], dot));
        continue;
      }
      std::vector<TemplateValue> arguments;
      for (size_t j = 1; j < command.size(); ++j) {
        ASSIGN_OR_RETURN(TemplateValue argument, EvaluateWord(command[j], dot));
        arguments.push_back(std::move(argument));
      }
      if (i > 0) arguments.push_back(std::move(value));
      ASSIGN_OR_RETURN(value, Call(command[0].text, std::move(arguments)));
    }
    return value;
  }

  absl::StatusOr<TemplateValue> EvaluateWord(const TemplateWord& word, const TemplateValue& dot) {
    switch (word.kind) {
      case TemplateWord::Kind::kText:
        return TemplateValue(word.text);
      case TemplateWord::Kind::kNumber:
        return TemplateValue(word.number);
      case TemplateWord::Kind::kDot:
        return dot;
      case TemplateWord::Kind::kFunction:
        return Call(word.text, {});
      case TemplateWord::Kind::kPipeline:
        return Evaluate(word.pipeline[0], dot);
      case TemplateWord::Kind::kVariable:
        break;
    }
    const auto found = variables_.find(word.text);
    if (found == variables_.end()) {
      return Bad(
          absl::StrFormat("%s is undefined; expected %s := ... before it", word.text, word.text));
    }
    return found->second;
  }

  absl::StatusOr<TemplateValue> Call(const std::string& name, std::vector<TemplateValue> values) {
    if (name == "or" && !values.empty())
      return *std::find_if(values.begin(), values.end() - 1, IsTrue);
    Arguments arguments(name, std::move(values));
    ASSIGN_OR_RETURN(TemplateValue result, name.starts_with("Get") ? CallSource(name, arguments)
                                                                   : CallOnList(name, arguments));
    RETURN_IF_ERROR(arguments.End());
    return result;
  }

  // The functions that a pipeline begins with.
  absl::StatusOr<TemplateValue> CallSource(const std::string& name, Arguments& arguments) const {
    // The first address, or those of all, IPv4 and larger networks first.
    const auto address = [&name](InterfaceList list) {
      if (name.ends_with('s'))
        list = SortInterfaces(std::move(list), "type,size").value_or(InterfaceList());
      if (!name.ends_with('s') && list.size() > 1) list.resize(1);
      return TemplateValue(JoinAddresses(list));
    };
    if (name == "GetAllInterfaces") return TemplateValue(all_);
    if (name == "GetPrivateInterfaces") return TemplateValue(PrivateInterfaces(all_, use_));
    if (name == "GetPublicInterfaces") return TemplateValue(PublicInterfaces(all_, use_));
    if (name == "GetPrivateIP" || name == "GetPrivateIPs")
      return address(PrivateInterfaces(all_, use_));
    if (name == "GetPublicIP" || name == "GetPublicIPs")
      return address(PublicInterfaces(all_, use_));
    if (name == "GetDefaultInterfaces") {
      InterfaceList found;
      std::ranges::copy_if(all_, std::back_inserter(found), &InterfaceAddress::default_route);
      return TemplateValue(std::move(found));
    }
    if (name != "GetInterfaceIP" && name != "GetInterfaceIPs") return Unknown(name);
    ASSIGN_OR_RETURN(const std::string interface, arguments.Text("an interface name"));
    return address(OfInterface(interface));
  }

  // The addresses of an interface, those of one by this very name first of all; the name may be a
  // regular expression.
  InterfaceList OfInterface(const std::string& name) const {
    InterfaceList found;
    std::ranges::copy_if(all_, std::back_inserter(found), [&name](const InterfaceAddress& entry) {
      return entry.name == name || entry.label == name;
    });
    const bool is_advertised = use_ == AddressUse::kAdvertised;
    // As in Consul, "bond0" finds bond0.10 if only that has an address for other machines.
    if (is_advertised) KeepReachable(found);
    if (found.empty()) found = FilterInterfaces(all_, "name", name, true).value_or(InterfaceList());
    std::erase_if(found, [](const InterfaceAddress& entry) { return !entry.up; });
    if (is_advertised) KeepReachable(found);
    return SortInterfaces(std::move(found), "type,size").value_or(InterfaceList());
  }

  absl::StatusOr<TemplateValue> CallOnList(const std::string& name, Arguments& arguments) const {
    if (name == "attr" || name == "Attr" || name == "join") {
      ASSIGN_OR_RETURN(const std::string attribute, arguments.Text("an attribute such as address"));
      std::string between;
      if (name == "join") {
        ASSIGN_OR_RETURN(between, arguments.Text("a separator"));
      }
      ASSIGN_OR_RETURN(InterfaceList list, arguments.List());
      if (use_ == AddressUse::kAdvertised && !absl::EqualsIgnoreCase(attribute, "name"))
        DropLinkLocal(list);
      if (name != "join" && list.size() > 1) list.resize(1);
      return Attributes(list, attribute, between);
    }
    if (name == "include" || name == "exclude" || name == "math") {
      ASSIGN_OR_RETURN(const std::string selector, arguments.Text("a selector such as name"));
      ASSIGN_OR_RETURN(const std::string value, arguments.Text("a value for the selector"));
      ASSIGN_OR_RETURN(InterfaceList list, arguments.List());
      return ToValue(name == "math" ? MoveAddresses(std::move(list), selector, value)
                                    : FilterInterfaces(list, selector, value, name == "include"));
    }
    if (name == "sort" || name == "unique") {
      ASSIGN_OR_RETURN(const std::string by, arguments.Text("an attribute such as address"));
      ASSIGN_OR_RETURN(InterfaceList list, arguments.List());
      return ToValue(name == "sort" ? SortInterfaces(std::move(list), by)
                                    : UniqueInterfaces(list, by));
    }
    if (name == "limit" || name == "offset") {
      ASSIGN_OR_RETURN(const int64_t number, arguments.Number());
      ASSIGN_OR_RETURN(InterfaceList list, arguments.List());
      return Part(list, number, name == "limit");
    }
    return Unknown(name);
  }

  static absl::StatusOr<TemplateValue> ToValue(absl::StatusOr<InterfaceList> list) {
    if (!list.ok()) return list.status();
    return TemplateValue(*std::move(list));
  }

  static absl::StatusOr<TemplateValue> Attributes(const InterfaceList& list,
                                                  const std::string& attribute,
                                                  const std::string& between) {
    std::vector<std::string> texts;
    for (const InterfaceAddress& entry : list) {
      ASSIGN_OR_RETURN(std::string text, InterfaceAttribute(entry, attribute));
      texts.push_back(std::move(text));
    }
    return TemplateValue(absl::StrJoin(texts, between));
  }

  // The first `number`, or those behind the first `number`; of a negative one the last so many.
  static absl::StatusOr<TemplateValue> Part(const InterfaceList& list, int64_t number, bool limit) {
    const auto size = static_cast<int64_t>(list.size());
    const int64_t from =
        limit ? 0 : std::clamp<int64_t>(number < 0 ? size + number : number, 0, size);
    const int64_t to = limit ? std::clamp<int64_t>(number, 0, size) : size;
    return TemplateValue(InterfaceList(list.begin() + from, list.begin() + to));
  }

  static absl::Status Unknown(const std::string& name) {
    return Bad(absl::StrFormat("\"%s\" is not an address template function; expected %s", name,
                               kFunctions));
  }

  const AddressUse use_;
  InterfaceList all_;
  std::map<std::string, TemplateValue> variables_;
  std::string text_;
  int loop_steps_ = 0;
};

std::string DescribeAll(const InterfaceList& list) {
  if (list.empty()) return "no interface with an address";
  std::vector<std::string> shown;
  for (const InterfaceAddress& entry : list) {
    if (shown.size() < kInterfacesShownMax) shown.push_back(DescribeInterface(entry));
  }
  if (list.size() > shown.size())
    shown.push_back(absl::StrCat(list.size() - shown.size(), " more"));
  return absl::StrJoin(shown, ", ");
}

}  // namespace

absl::StatusOr<PartialExpansion> ExpandAvailableTemplates(
    std::string_view text, std::span<const InterfaceAddress> interfaces, AddressUse use) {
  if (text.find("{{") == std::string_view::npos) return PartialExpansion{std::string(text), ""};
  // Of other languages, such as `{{ ansible_host }}`.
  const std::string_view placeholder = FindPlaceholder(text);
  const bool is_foreign = !placeholder.empty() && text.find("Get") == std::string_view::npos;
  if (is_foreign) return Bad(PlaceholderMessage(placeholder));
  ASSIGN_OR_RETURN(const std::vector<TemplateNode> nodes, ParseTemplate(text));
  Expansion expansion(interfaces, use);
  const TemplateValue dot = expansion.all();
  std::string missing;
  for (const TemplateNode& node : nodes) {
    const size_t before = expansion.text().size();
    RETURN_IF_ERROR(expansion.Run({node}, dot));
    const std::string given = expansion.text().substr(before);
    const bool sets_only =
        node.kind == TemplateNode::Kind::kAction && !node.pipeline.variables.empty();
    const bool is_text = node.kind == TemplateNode::Kind::kText;
    if (is_text || sets_only || !absl::StripAsciiWhitespace(given).empty()) continue;
    if (!missing.empty()) continue;
    missing = absl::StrFormat("{{ %s }} returns no address on this machine, which has %s",
                              node.text, DescribeAll(expansion.all()));
  }
  return PartialExpansion{std::move(expansion.text()), std::move(missing)};
}

absl::StatusOr<std::string> ExpandAddressTemplates(std::string_view text,
                                                   std::span<const InterfaceAddress> interfaces) {
  ASSIGN_OR_RETURN(PartialExpansion expanded, ExpandAvailableTemplates(text, interfaces));
  if (expanded.missing.empty()) return std::move(expanded.text);
  absl::StripAsciiWhitespace(&expanded.text);
  // A port is no address.
  if (expanded.text.empty() || expanded.text.starts_with(':')) return Bad(expanded.missing);
  return std::move(expanded.text);
}

}  // namespace pharos::agent
