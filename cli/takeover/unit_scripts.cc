#include "cli/takeover/unit_scripts.h"

#include <unistd.h>

#include <filesystem>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/file.h"
#include "cli/client/moved_node.h"
#include "cli/client/systemd.h"
#include "re2/re2.h"

namespace pharos::agent {
namespace {

namespace fs = std::filesystem;

constexpr size_t kScriptBytesMax = 64 << 10, kScriptsMax = 32;
constexpr char kUsualTools[] =
    " awk basename bash cat chmod chown chpst cmp consul cp curl cut dash date dig dirname echo"
    " ec2metadata env envsubst false getent gosu grep head hostname id ifconfig ip jq kill logger"
    " mkdir nice nohup nproc pgrep pkill printf readlink runuser sed seq setcap setpriv sh sleep"
    " sort stat su sudo tail tee test touch tr true uname wc wget which xargs ";

bool IsFile(const fs::path& path) {
  std::error_code error;
  return fs::is_regular_file(path, error);
}

class ScriptReader {
 public:
  explicit ScriptReader(const std::string& consul_program) : consul_name_(NameOf(consul_program)) {}

  // A shell runs a file that the command names even if that is not executable.
  void ReadCommand(const std::vector<std::string>& words) {
    ReadText(absl::StrJoin(words, " "));
    if (words.size() > 1 && words[0].ends_with("sh") && IsFile(words[1])) ReadScript(words[1]);
  }
  const std::string& found() const { return found_; }

 private:
  static std::string NameOf(const std::string& path) { return fs::path(path).filename(); }

  void NoteOther(const std::string& name) {
    if (found_.empty()) found_ = name;
  }

  // The start of a relative path may be a variable. Empty if the word names nothing that can run.
  std::string FindProgram(const std::string& word) const {
    const auto can_run = [](const std::string& path) {
      return IsFile(path) && (path.ends_with(".sh") || access(path.c_str(), X_OK) == 0);
    };
    std::error_code error;
    if (word.starts_with("/") && fs::exists(word, error)) return can_run(word) ? word : "";
    const std::string relative = word.substr(word.find('/') + 1);
    for (const std::string& folder : folders_) {
      if (std::string path = absl::StrCat(folder, "/", relative); can_run(path)) return path;
    }
    return "";
  }

  void ReadScript(const std::string& path) {
    if (seen_.contains(path)) return;
    const absl::StatusOr<std::string> text = ReadFile(path, kScriptBytesMax);
    // Any other interpreter may do anything.
    if (!text.ok() || seen_.size() >= kScriptsMax || absl::StrContains(*text, '\0') ||
        (text->starts_with("#!") && !RE2::PartialMatch(*text, R"(^#!.*sh\b)")))
      return NoteOther(NameOf(path));
    seen_.insert(path);
    folders_.insert(folders_.begin(), fs::path(path).parent_path());
    ReadText(*text);
  }

  void ReadText(std::string text) {
    RE2::GlobalReplace(&text, R"((?m)(^|\s)#.*)", "\n");
    const RE2 words(R"(([\w./@+-]+))");
    std::string word;
    for (re2::StringPiece rest = text; RE2::FindAndConsume(&rest, words, &word);) {
      const std::string name = NameOf(word);
      if (name == consul_name_ || absl::StrContains(kUsualTools, absl::StrCat(" ", name, " ")))
        continue;
      const std::string path = FindProgram(word);
      const bool is_system = RE2::PartialMatch(path, "^(/usr)?/s?bin/");
      if (path.empty() ? name.ends_with(".sh") : is_system && !absl::StrContains(name, "consul")) {
        NoteOther(name);
      } else if (!path.empty()) {
        ReadScript(path);
      }
    }
  }

  const std::string consul_name_;
  std::vector<std::string> folders_ = {
      "/usr/local/bin", "/usr/local/sbin", "/usr/bin", "/usr/sbin", "/bin", "/sbin"};
  std::set<std::string> seen_;
  std::string found_;
};

}  // namespace

std::string FindOtherProgram(const std::vector<std::string>& command,
                             const std::string& consul_program) {
  ScriptReader reader(consul_program);
  reader.ReadCommand(command);
  return reader.found();
}

std::string FindOtherProgramOfUnit(const std::string& unit, const std::string& consul_program) {
  const std::string commands = UnitProperty(
      unit, "ExecCondition,ExecStartPre,ExecStart,ExecStartPost,ExecStop,ExecStopPost");
  const RE2 each(R"((?s)argv\[\]=(.*?) ; ignore_errors=)");
  ScriptReader reader(consul_program);
  std::string command;
  for (re2::StringPiece rest = commands; RE2::FindAndConsume(&rest, each, &command);) {
    // The command that restores the link is Pharos's own.
    if (!absl::StrContains(command, kKeptConsulSuffix))
      reader.ReadCommand(absl::StrSplit(command, ' '));
  }
  return reader.found();
}

}  // namespace pharos::agent
