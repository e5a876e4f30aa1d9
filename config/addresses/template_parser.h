// The syntax of address templates: that part of Go's text/template which they are written in
// (https://pkg.go.dev/text/template).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace pharos::agent {

struct TemplatePipeline;

// One word of a command.
struct TemplateWord {
  enum class Kind : uint8_t { kFunction, kText, kNumber, kDot, kVariable, kPipeline };
  Kind kind = Kind::kDot;
  std::string text;                        // A function's or variable's name, or the text itself.
  int64_t number = 0;                      // kNumber
  std::vector<TemplatePipeline> pipeline;  // kPipeline, in parentheses: exactly one.
};

// Commands one behind the other, each of which has the value of the one before as its last
// argument.
struct TemplatePipeline {
  std::vector<std::string> variables;  // `$x :=`, or `$i, $x :=` of `range`.
  std::vector<std::vector<TemplateWord>> commands;
};

struct TemplateNode {
  enum class Kind : uint8_t { kText, kAction, kWith, kRange, kIf };
  Kind kind = Kind::kText;
  std::string text;  // kText; of all others what stands between the braces, for messages.
  TemplatePipeline pipeline;
  std::vector<TemplateNode> body, otherwise;  // Of kWith, kRange and kIf.
};

// Parses a whole text with its templates. InvalidArgument, with what was given and expected, for
// what is no template, and for blocks or parentheses that are more than kTemplateDepthMax deep.
inline constexpr int kTemplateDepthMax = 8;
absl::StatusOr<std::vector<TemplateNode>> ParseTemplate(std::string_view text);

}  // namespace pharos::agent
