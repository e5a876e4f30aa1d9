#include "http/ui/pages.h"

#include <gtest/gtest.h>

#include "base/clock.h"
#include "cluster/catalog/server_catalog.h"
#include "http/testing/test_exchange.h"
#include "http/ui/files.h"

namespace pharos::http {
namespace {

class PagesTest : public testing::Test {
 protected:
  PagesTest() : catalog_("dc1", clock_), loop_("http-test") {
    loop_.PostAndWait([this] {
      api_ = std::make_unique<Api>(loop_, ApiContext{.catalog = catalog_,
                                                     .clock = clock_,
                                                     .defaults = {.datacenter = "dc1"},
                                                     .router = {},
                                                     .cache_marks = marks_,
                                                     .node_name = "app-1",
                                                     .datacenters = nullptr,
                                                     .forward = nullptr});
      AddUiPages(*api_, {.datacenter = "dc1", .node = "<\"app\"&1>", .domain = "consul"});
    });
  }
  ~PagesTest() override {
    loop_.PostAndWait([this] { api_.reset(); });
  }
  Response Get(const std::string& path, TextPairs headers = {}) {
    auto exchange = std::make_shared<TestExchange>();
    exchange->given.path = path;
    exchange->given.headers = std::move(headers);
    loop_.PostAndWait([&] { api_->router().Route(exchange); });
    return exchange->responses.at(0);
  }
  static std::string Header(const Response& response, const std::string& name) {
    for (const auto& [key, value] : response.headers) {
      if (key == name) return value;
    }
    return "";
  }

  RealClock clock_;
  cluster::ServerCatalog catalog_;
  CacheMarks marks_;
  Loop loop_;
  std::unique_ptr<Api> api_;
};

TEST_F(PagesTest, LeadsBrowsersThereAndNobodyElse) {
  const Response browser = Get("/", {{"accept", "text/html,application/xhtml+xml,*/*;q=0.8"}});
  EXPECT_EQ(browser.status, 302);
  EXPECT_EQ(Header(browser, "Location"), "ui/") << "relative, for who is below a path of a proxy's";
  EXPECT_EQ(Get("/", {{"accept", "*/*"}}).body->plain(), kGreeting);
  EXPECT_EQ(Header(Get("/ui"), "Location"), "ui/");
}

TEST_F(PagesTest, ServesOnePageForEveryPath) {
  if (UiFiles().empty()) {
    EXPECT_NE(Get("/ui/").body->plain().find("-Dui=false"), std::string::npos);
    return;
  }
  const Response page = Get("/ui/dc1/services/web");
  EXPECT_EQ(page.status, 200);
  const std::string& html = page.body->plain();
  EXPECT_NE(html.find("<base href=\"../../\">"), std::string::npos) << html;
  EXPECT_EQ(html.find("<\"app"), std::string::npos) << "what others chose stays text";
  EXPECT_NE(Header(page, "Content-Security-Policy").find("default-src 'self'"), std::string::npos);
  EXPECT_EQ(Get("/ui/dc1/services/web", {{"if-none-match", Header(page, "ETag")}}).status, 304);
}

TEST_F(PagesTest, ServesItsFilesForEver) {
  for (const UiFile& file : UiFiles()) {
    const std::string path = "/ui/assets/" + std::string(file.hash) + "/" + std::string(file.name);
    const Response found = Get(path);
    EXPECT_EQ(found.body->plain(), file.text);
    EXPECT_NE(Header(found, "Cache-Control").find("immutable"), std::string::npos);
    const Response known = Get(path, {{"if-none-match", Header(found, "ETag")}});
    EXPECT_EQ(known.status, 304);
    EXPECT_EQ(known.body, nullptr);
  }
  EXPECT_EQ(Get("/ui/assets/0123/app.js").status, 404);
}

TEST(WayUp, CountsThePathsParts) {
  EXPECT_EQ(WayUp(""), "./");
  EXPECT_EQ(WayUp("dc1"), "./");
  EXPECT_EQ(WayUp("dc1/services/web"), "../../");
}

}  // namespace
}  // namespace pharos::http
