#include "config/addresses/template_parser.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "base/status_macros.h"

namespace pharos::agent {
namespace {

constexpr std::string_view kBlanks = " \t\r\n";

bool IsTemplateNameOctet(char c) {
  return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '_';
}
bool IsTemplateBlank(char c) { return kBlanks.find(c) != std::string_view::npos; }

void TrimLeft(std::string_view& text) {
  text.remove_prefix(std::min(text.find_first_not_of(kBlanks), text.size()));
}
void TrimRight(std::string_view& text) {
  text = text.substr(0, text.find_last_not_of(kBlanks) + 1);
}

// The pipeline of one action.
class PipelineParser {
 public:
  explicit PipelineParser(std::string_view text) : whole_(text), rest_(text) {}

  absl::StatusOr<TemplatePipeline> Parse() {
    TemplatePipeline pipeline;
    TakeDeclaration(pipeline);
    RETURN_IF_ERROR(TakeCommands(pipeline, 0));
    if (!rest_.empty()) return Unexpected("the end of the template");
    return pipeline;
  }

 private:
  // `$x :=` or `$i, $x :=`
  void TakeDeclaration(TemplatePipeline& pipeline) {
    const size_t sign = rest_.find(":=");
    if (sign == std::string_view::npos || !rest_.starts_with('$')) return;
    std::string name;
    for (const char c : rest_.substr(0, sign)) {
      if (c == '$' && !name.empty()) pipeline.variables.push_back(std::exchange(name, {}));
      if (c == '$' || IsTemplateNameOctet(c)) name.push_back(c);
    }
    pipeline.variables.push_back(std::move(name));
    rest_.remove_prefix(sign + 2);
  }

  absl::Status TakeCommands(TemplatePipeline& pipeline, int depth) {
    if (depth > kTemplateDepthMax) {
      return absl::InvalidArgumentError("parentheses are nested too deeply");
    }
    while (true) {
      std::vector<TemplateWord>& command = pipeline.commands.emplace_back();
      for (TrimLeft(rest_); !rest_.empty() && rest_[0] != '|' && rest_[0] != ')'; TrimLeft(rest_)) {
        RETURN_IF_ERROR(TakeWord(command.emplace_back(), depth));
      }
      if (command.empty()) return Unexpected("a function such as GetPrivateIP");
      if (!rest_.starts_with('|')) return absl::OkStatus();
      rest_.remove_prefix(1);
    }
  }

  absl::Status TakeWord(TemplateWord& word, int depth) {
    const char first = rest_[0];
    if (first == '"' || first == '`') return TakeText(word, first);
    if (first == '(') {
      word.kind = TemplateWord::Kind::kPipeline;
      rest_.remove_prefix(1);
      RETURN_IF_ERROR(TakeCommands(word.pipeline.emplace_back(), depth + 1));
      if (!rest_.starts_with(')')) return Unexpected(")");
      rest_.remove_prefix(1);
      return absl::OkStatus();
    }
    const size_t sign = first == '$' || first == '-' || first == '+' ? 1 : 0;
    size_t length = sign;
    while (length < rest_.size() && IsTemplateNameOctet(rest_[length])) ++length;
    const std::string text(rest_.substr(0, length));
    if (first == '.' && (rest_.size() == 1 || !IsTemplateNameOctet(rest_[1]))) {
      word.kind = TemplateWord::Kind::kDot;
      length = 1;
    } else if (first == '$') {
      word.kind = TemplateWord::Kind::kVariable;
      word.text = text;
    } else if (absl::SimpleAtoi(text, &word.number)) {
      word.kind = TemplateWord::Kind::kNumber;
    } else if (length > 0 && sign == 0) {
      word.kind = TemplateWord::Kind::kFunction;
      word.text = text;
    } else {
      return Unexpected("a function, a double-quoted string or a number");
    }
    rest_.remove_prefix(length);
    return absl::OkStatus();
  }

  absl::Status TakeText(TemplateWord& word, char quote) {
    word.kind = TemplateWord::Kind::kText;
    size_t end = 1;
    while (end < rest_.size() && rest_[end] != quote) {
      end += quote == '"' && rest_[end] == '\\' ? 2 : 1;
    }
    if (end >= rest_.size()) return Unexpected(absl::StrFormat("a closing %c", quote));
    const std::string content(rest_.substr(1, end - 1));
    rest_.remove_prefix(end + 1);
    if (quote == '`') {
      word.text = content;
    } else if (!absl::CUnescape(content, &word.text)) {
      return absl::InvalidArgumentError(
          absl::StrFormat("\"%s\" has an unknown escape; expected \\\\ for a backslash", content));
    }
    return absl::OkStatus();
  }

  absl::Status Unexpected(std::string_view expected) const {
    constexpr size_t kShownBytesMax = 24;
    const std::string given =
        rest_.empty()
            ? "end of expression"
            : absl::StrFormat(
                  "\"%s\"",
                  rest_.substr(0, std::min(std::min(rest_.find_first_of(kBlanks), rest_.size()),
                                           kShownBytesMax)));
    return absl::InvalidArgumentError(
        absl::StrFormat("%s found in {{ %s }}; expected %s", given, whole_, expected));
  }

  std::string_view whole_, rest_;
};

class TemplateParser {
 public:
  explicit TemplateParser(std::string_view text) : whole_(text), rest_(text) {}

  absl::StatusOr<std::vector<TemplateNode>> Parse() {
    std::vector<TemplateNode> nodes;
    ASSIGN_OR_RETURN(const std::string end, TakeNodes(nodes, 0));
    if (!end.empty()) {
      return absl::InvalidArgumentError(absl::StrFormat(
          "{{ %s }} has no matching block; expected with, range or if before it", end));
    }
    return nodes;
  }

 private:
  // Up to the end of the text, or the `end` or `else` of the block, which is given back.
  absl::StatusOr<std::string> TakeNodes(std::vector<TemplateNode>& nodes, int depth) {
    if (depth > kTemplateDepthMax) {
      return absl::InvalidArgumentError("template blocks are nested too deeply");
    }
    while (true) {
      std::string_view text = rest_.substr(0, rest_.find("{{"));
      rest_.remove_prefix(text.size());
      const bool trims_before = rest_.size() > 3 && rest_[2] == '-' && IsTemplateBlank(rest_[3]);
      if (trims_after_) TrimLeft(text);
      if (trims_before) TrimRight(text);
      if (!text.empty()) nodes.emplace_back().text = text;
      if (rest_.empty()) return std::string();
      ASSIGN_OR_RETURN(const std::string_view between, TakeAction(trims_before));
      if (between.starts_with("/*")) continue;
      std::string action(between);
      const std::string keyword = action.substr(0, action.find_first_of(" \t\r\n("));
      if (keyword == "end" || keyword == "else") return action;
      RETURN_IF_ERROR(TakeNode(nodes.emplace_back(), action, keyword, depth));
    }
  }

  // What stands between the next braces, without the marks that trim.
  absl::StatusOr<std::string_view> TakeAction(bool trims_before) {
    const size_t close = rest_.find("}}");
    if (close == std::string_view::npos) {
      return absl::InvalidArgumentError(
          absl::StrFormat("\"%s\" opens a template with {{; expected }} after it", whole_));
    }
    std::string_view action = rest_.substr(2, close - 2);
    rest_.remove_prefix(close + 2);
    if (trims_before) action.remove_prefix(1);
    trims_after_ =
        action.size() > 1 && action.ends_with('-') && IsTemplateBlank(action[action.size() - 2]);
    if (trims_after_) action.remove_suffix(1);
    TrimLeft(action);
    TrimRight(action);
    return action;
  }

  absl::Status TakeNode(TemplateNode& node, const std::string& action, const std::string& keyword,
                        int depth) {
    node.text = action;
    node.kind = keyword == "with"    ? TemplateNode::Kind::kWith
                : keyword == "range" ? TemplateNode::Kind::kRange
                : keyword == "if"    ? TemplateNode::Kind::kIf
                                     : TemplateNode::Kind::kAction;
    const bool is_block = node.kind != TemplateNode::Kind::kAction;
    std::string_view pipeline = action;
    if (is_block) pipeline.remove_prefix(keyword.size());
    TrimLeft(pipeline);
    ASSIGN_OR_RETURN(node.pipeline, PipelineParser(pipeline).Parse());
    if (!is_block) return absl::OkStatus();

    ASSIGN_OR_RETURN(std::string end, TakeNodes(node.body, depth + 1));
    if (end.starts_with("else")) {
      std::string_view rest = std::string_view(end).substr(4);
      TrimLeft(rest);
      if (!rest.empty()) {  // `else if x`: a block of its own, which takes the one `end`.
        const std::string inner(rest);
        return TakeNode(node.otherwise.emplace_back(), inner,
                        inner.substr(0, inner.find_first_of(kBlanks)), depth + 1);
      }
      ASSIGN_OR_RETURN(end, TakeNodes(node.otherwise, depth + 1));
    }
    if (end == "end") return absl::OkStatus();
    return absl::InvalidArgumentError(
        absl::StrFormat("{{ %s }} opens a block that is not closed; expected {{ end }}", action));
  }

  std::string_view whole_, rest_;
  bool trims_after_ = false;  // The last action takes the blanks behind it.
};

}  // namespace

absl::StatusOr<std::vector<TemplateNode>> ParseTemplate(std::string_view text) {
  return TemplateParser(text).Parse();
}

}  // namespace pharos::agent
