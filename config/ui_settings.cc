#include "config/ui_settings.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"

namespace pharos::agent {
namespace {

void ReadPath(const Settings& settings, std::string& content_path) {
  for (const char* key : {"ui_content_path", "ui_config.content_path"}) {
    settings.Read(key, content_path);
    const bool fits = std::ranges::all_of(content_path, [](char c) {
      return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '/' || c == '-' || c == '_';
    });
    if (!fits || content_path.find_first_not_of('/') == std::string::npos) {
      settings.Problem(key, absl::StrFormat("%s is \"%s\"; expected a path such as /ui/ containing "
                                            "only letters, digits, -, _ and /",
                                            key, content_path));
    }
  }
  if (!content_path.starts_with('/')) content_path.insert(0, "/");
  if (!content_path.ends_with('/')) content_path += '/';
}

void ReadDashboard(const Settings& settings, std::string& dashboard_url) {
  constexpr const char* kKey = "ui_config.dashboard_url_templates";
  std::vector<std::pair<std::string, std::string>> templates;
  settings.Read(kKey, templates);
  for (const auto& [page, url] : templates) {
    if (page != "service") continue;
    dashboard_url = url;
    if (url.starts_with("http://") || url.starts_with("https://") || url.starts_with('/')) continue;
    settings.Problem(
        kKey, absl::StrFormat(
                  "%s.service is \"%s\"; expected a URL that starts with http://, https:// or /",
                  kKey, url));
  }
}

}  // namespace

UiSettings ReadUiSettings(const Settings& settings) {
  UiSettings ui;
  settings.Read("ui", ui.enabled);
  settings.Read("ui_config.enabled", ui.enabled);
  settings.Read("dns_config.count_names", ui.count_names);
  ReadPath(settings, ui.content_path);
  ReadDashboard(settings, ui.dashboard_url);
  return ui;
}

UiSettings ReadUiSettings(const Value& tree) {
  const SourceNames names;
  Problems problems(names);
  return ReadUiSettings(Settings(tree, names, problems));
}

}  // namespace pharos::agent
