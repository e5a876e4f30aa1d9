// The settings of the web interface, read from what LoadConfig merged.
#pragma once

#include <string>

#include "config/settings.h"

namespace pharos::agent {

struct UiSettings {
  bool enabled = false;
  std::string content_path = "/ui/";  // Begins and ends with a slash.
  // Where the link "Dashboard" of a service leads, with {{Service.Name}} and {{Datacenter}}; empty:
  // there is none.
  std::string dashboard_url;
  bool count_names = true;  // Whether a sample of the names that are asked is kept.
};

// What is wrong goes to the settings' problems.
UiSettings ReadUiSettings(const Settings& settings);
// Of settings that were found to be right.
UiSettings ReadUiSettings(const Value& tree);

}  // namespace pharos::agent
