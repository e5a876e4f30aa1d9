#include "cli/takeover/unit_scripts.h"

#include <filesystem>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "base/file.h"
#include "re2/re2.h"

namespace pharos::agent {
namespace {

constexpr size_t kScriptBytesMax = 64 << 10, kScriptsMax = 32;

std::string ReadText(const std::string& path) {
  std::error_code error;
  if (!std::filesystem::is_regular_file(path, error)) return "";
  const std::string text = ReadFile(path, kScriptBytesMax).value_or("");
  return text.find('\0') == std::string::npos ? text : "";
}

// The system's own programs, such as `which`, may be scripts too.
bool IsOwnScript(const std::string& path, const std::string& text) {
  const bool is_system = path.starts_with("/usr/bin/") || path.starts_with("/bin/");
  return (text.starts_with("#!") || path.ends_with(".sh")) &&
         (!is_system || absl::StrContains(path, "consul"));
}

}  // namespace

std::string TextWithScripts(const std::vector<std::string>& words) {
  std::string text;
  std::set<std::string> seen;
  for (const std::string& word : words) {
    absl::StrAppend(&text, word, " ");
    if (word.starts_with("/")) seen.insert(word);
  }
  for (const std::string& path : seen) absl::StrAppend(&text, "\n", ReadText(path));
  const RE2 absolute(R"((/[\w./@+-]+))");
  for (size_t at = 0; seen.size() < kScriptsMax;) {
    re2::StringPiece rest = text;
    rest.remove_prefix(at);
    std::string path;
    if (!RE2::FindAndConsume(&rest, absolute, &path)) break;
    at = text.size() - rest.size();
    const std::string script = ReadText(path);
    if (IsOwnScript(path, script) && seen.insert(path).second) absl::StrAppend(&text, "\n", script);
  }
  return text;
}

bool HasLoop(const std::string& script) { return RE2::PartialMatch(script, R"(\bdone\b)"); }

std::string FindInstaller(const std::string& script) {
  const std::string lines = absl::StrReplaceAll(script, {{"\\\n", " "}});
  const RE2 command(R"re((?m)(?:^|\s)#.*|(?:^|[\s;&|('"/])()re"
                    R"(install|mv|rm|rsync|unzip|gunzip|tar|dpkg|rpm|apt|apt-get|yum|dnf)"
                    R"()[ \t]([^;&|\n]*))");
  // Its name or its directory, or a variable for one of them.
  const RE2 program(R"re((?i)(consul|bin|binary|dir|path|dest|target)[/}"']*(\s|$))re");
  std::string name, arguments;
  for (re2::StringPiece rest = lines; RE2::FindAndConsume(&rest, command, &name, &arguments);) {
    const bool names_files = name == "install" || name == "mv" || name == "rm";
    if (name.empty() || (name == "install" && RE2::PartialMatch(arguments, R"((^|\s)-d\b)")))
      continue;
    if (!names_files || RE2::PartialMatch(arguments, program)) return name;
  }
  return "";
}

}  // namespace pharos::agent
