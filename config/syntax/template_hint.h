// Configuration files are often rendered from templates; when that step was forgotten, the file
// holds `${HTTPS_PORT}` where a number should be. Then the message should say so.
#pragma once

#include <string>
#include <string_view>

namespace pharos::agent {

// The first placeholder of `text`: `${NAME}`, `$NAME`, `{{ name }}`, or a directive such as `{% if
// x
// %}`, `<%= x %>`, `%{ if x }` or `<<.X>>` (empty: none). A template of ours (`{{ GetPrivateIP }}`
// and its like) is no placeholder.
std::string_view FindPlaceholder(std::string_view text);

// What is wrong where a quote in `{{ GetInterfaceIP "eth0" }}` ends the text around it: `before` is
// the line up to that quote, `line` the whole of it. Empty if no template is open there.
std::string QuoteInTemplateMessage(std::string_view before, std::string_view line);

// `${HTTPS_PORT} looks like a template placeholder that was not filled in; render the file first,
// e.g. with envsubst`.
std::string PlaceholderMessage(std::string_view placeholder);

// `message`, and after it the sentence above when `text` (what was given) holds a placeholder.
std::string WithTemplateHint(std::string message, std::string_view text);

}  // namespace pharos::agent
