#include <gtest/gtest.h>

#include "config/load/load.h"

namespace pharos::agent {
namespace {

absl::StatusOr<LoadedConfig> Load(const std::string& hcl, bool dev_mode = true) {
  return LoadConfig(
      {.dev_mode = dev_mode, .hcl = {"node_name = \"n\" bind_addr = \"127.0.0.1\" " + hcl}},
      Machine{});
}

TEST(UiSettings, AreThoseOfConsul) {
  EXPECT_TRUE(Load("")->config.ui.enabled) << "with -dev";
  EXPECT_FALSE(Load("data_dir = \"/tmp\"", false)->config.ui.enabled);
  EXPECT_TRUE(Load("data_dir = \"/tmp\" ui = true", false)->config.ui.enabled);
  const UiSettings ui = Load(R"(ui_config { content_path = "consul"
      dashboard_url_templates { service = "https://grafana.example/{{Service.Name}}" } })")
                            ->config.ui;
  EXPECT_EQ(ui.content_path, "/consul/");
  EXPECT_EQ(ui.dashboard_url, "https://grafana.example/{{Service.Name}}");
}

TEST(UiSettings, SayWhatIsWrong) {
  const auto path = Load(R"(ui_config { content_path = "/u i/" })");
  EXPECT_NE(path.status().message().find("expected a path such as /ui/"), std::string::npos);
  const auto url =
      Load(R"x(ui_config { dashboard_url_templates { service = "javascript:alert(1)" } })x");
  EXPECT_NE(url.status().message().find("expected a URL"), std::string::npos);
}

}  // namespace
}  // namespace pharos::agent
