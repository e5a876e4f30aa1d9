// Serves the web interface: one page for every path below its own, and the files that it loads.
#pragma once

#include <cstdint>
#include <string>

#include "http/api/api.h"

namespace pharos::http {

// What the page is told of the agent, and where it is.
struct UiPage {
  std::string path = "/ui/";  // Begins and ends with a slash, and has a name between them.
  std::string datacenter = {}, node = {};
  std::string domain = {};       // Without the final dot.
  std::string dns_address = {};  // Where people on this machine may ask; for commands.
  bool has_dns_on_all_addresses = false;
  int dns_port = 0;
  std::string dashboard_url = {};  // With {{Service.Name}}; empty: none.
  bool counts_names = true;
  bool on_demand = false;
  bool access_control = false;  // Whether requests may need a token.
};

// Also leads there whoever comes to `/` with a browser; programs get the greeting there, as ever.
inline constexpr char kGreeting[] = "Pharos agent: the API is under /v1/";
void AddUiPages(Api& api, const UiPage& page);

// From the path of a page to the interface's own: `../../` for `dc1/services/web`. Relative, so
// that it works below a path of a proxy's that this agent knows nothing of.
std::string WayUp(std::string_view below);

}  // namespace pharos::http
