#include "http/ui/pages.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "base/text/text.h"
#include "http/ui/files.h"

namespace pharos::http {
namespace {

constexpr char kNotBuilt[] = "This program was built without the web interface (-Dui=false).\n";

// Nothing from elsewhere, and no code but the files' own: what others registered can do no harm.
constexpr char kPolicy[] =
    "default-src 'self'; base-uri 'self'; form-action 'self'; object-src 'none'; "
    "frame-ancestors 'none'";

std::string AttributeText(std::string_view text) {
  return absl::StrReplaceAll(absl::string_view(text.data(), text.size()),
                             {{"&", "&amp;"}, {"\"", "&quot;"}, {"<", "&lt;"}, {">", "&gt;"}});
}

std::string MakeHtml(const UiPage& page, const Request& request, const RouterOptions& options) {
  const std::string_view below = std::string_view(request.path).substr(page.path.size());
  JsonWriter facts;
  facts.BeginObject();
  // From the interface's own path to the API's, which is at the top.
  facts.Field("Api", WayUp(std::string_view(page.path).substr(1)));
  facts.Field("Datacenter", page.datacenter);
  facts.Field("Node", page.node);
  facts.Field("Domain", page.domain);
  facts.Field("DnsAddress", page.dns_address);
  facts.BoolField("DnsOnAllAddresses", page.has_dns_on_all_addresses);
  facts.IntField("DnsPort", page.dns_port);
  facts.Field("Dashboard", page.dashboard_url);
  facts.BoolField("MayWrite", options.guard.MayWriteFrom(request.peer));
  facts.BoolField("CountsNames", page.counts_names);
  facts.BoolField("OnDemand", page.on_demand);
  facts.BoolField("Acl", page.access_control);
  facts.EndObject();
  std::string html = absl::StrFormat(
      "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n"
      "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n"
      "<title>Pharos</title>\n<base href=\"%s\">\n<meta name=\"pharos\" content=\"%s\">\n",
      WayUp(below), AttributeText(facts.Take()));
  for (const UiFile& file : UiFiles()) {
    const std::string path = absl::StrFormat("assets/%s/%s", file.hash, file.name);
    if (file.name.ends_with(".css")) {
      absl::StrAppendFormat(&html, "<link rel=\"stylesheet\" href=\"%s\">\n", path);
    } else if (file.name.ends_with(".svg")) {
      absl::StrAppendFormat(&html, "<link rel=\"icon\" href=\"%s\">\n", path);
    } else {
      absl::StrAppendFormat(&html, "<script type=\"module\" src=\"%s\"></script>\n", path);
    }
  }
  html +=
      "<body><noscript>This page requires JavaScript. To use the command line instead, run: pharos "
      "help</noscript></body>\n</html>\n";
  return html;
}

Response Guarded(Response response, std::string tag, std::string cache_control) {
  response.headers.emplace_back("ETag", std::move(tag));
  response.headers.emplace_back("Cache-Control", std::move(cache_control));
  response.headers.emplace_back("Content-Security-Policy", kPolicy);
  response.headers.emplace_back("X-Content-Type-Options", "nosniff");
  response.headers.emplace_back("Referrer-Policy", "same-origin");
  return response;
}

// Without its body, if the client has it already (RFC 9110 section 13.1.2).
Response UnlessKnown(const Request& request, Response response) {
  const std::string_view tag = response.headers.front().second;
  const std::string_view known = request.Header("if-none-match").value_or("");
  if (!absl::StrContains(absl::string_view(known.data(), known.size()),
                         absl::string_view(tag.data(), tag.size()))) {
    return response;
  }
  response.status = 304;
  response.content_type.clear();
  response.body = nullptr;
  return response;
}

struct Asset {
  std::string path;  // Below the interface's own.
  Response response;
};

// Their bodies are compressed once for a thread.
std::vector<Asset> MakeAssets() {
  std::vector<Asset> assets;
  for (const UiFile& file : UiFiles()) {
    Response response{.status = 200,
                      .content_type = std::string(file.content_type),
                      .headers = {},
                      .body = std::make_shared<const Body>(std::string(file.text))};
    assets.push_back({absl::StrFormat("assets/%s/%s", file.hash, file.name),
                      Guarded(std::move(response), absl::StrFormat("\"%s\"", file.hash),
                              "public, max-age=31536000, immutable")});
  }
  return assets;
}

// The same path always gives the same text, but for a few settings.
std::string TagOf(std::string_view html) { return absl::StrFormat("\"%016x\"", StableHash(html)); }

Response LeadTo(std::string location) {
  Response response = EmptyResponse(302);
  response.headers.emplace_back("Location", std::move(location));
  return response;
}

}  // namespace

std::string WayUp(std::string_view below) {
  std::string up;
  for (const char c : below) {
    if (c == '/') up += "../";
  }
  return up.empty() ? "./" : up;
}

void AddUiPages(Api& api, const UiPage& page) {
  const auto assets = std::make_shared<const std::vector<Asset>>(MakeAssets());
  Router& router = api.router();
  const auto serve = [&api, page, assets](const std::shared_ptr<Exchange>& exchange,
                                          const std::string&) {
    const Request& request = exchange->request();
    if (assets->empty()) return exchange->Respond(TextResponse(404, kNotBuilt));
    const std::string_view below = std::string_view(request.path).substr(page.path.size());
    for (const Asset& asset : *assets) {
      if (asset.path == below) {
        return exchange->Respond(UnlessKnown(request, asset.response));
      }
    }
    // An old page asks for files that are gone: it is to load itself anew.
    if (below.starts_with("assets/")) return exchange->Respond(EmptyResponse(404));
    UiPage now = page;
    now.access_control = api.context().access != nullptr && api.context().access->enabled();
    std::string html = MakeHtml(now, request, api.context().router);
    std::string tag = TagOf(html);
    Response response{.status = 200,
                      .content_type = "text/html; charset=utf-8",
                      .headers = {},
                      .body = std::make_shared<const Body>(std::move(html))};
    exchange->Respond(
        UnlessKnown(request, Guarded(std::move(response), std::move(tag), "no-cache")));
  };
  // Balancers and monitors look by HEAD.
  for (const Method method : {Method::kGet, Method::kHead})
    router.Add(method, page.path, Right::None(), serve);
  const std::string name = page.path.substr(1);  // ui/
  router.Add(Method::kGet, "/", Right::None(),
             [name](const std::shared_ptr<Exchange>& exchange, const std::string&) {
               const std::string_view accept = exchange->request().Header("accept").value_or("");
               const bool browser = accept.find("text/html") != std::string_view::npos;
               exchange->Respond(browser ? LeadTo(name) : TextResponse(200, kGreeting));
             });
  const size_t last = name.rfind('/', name.size() - 2);
  const std::string end = last == std::string::npos ? name : name.substr(last + 1);
  router.Add(Method::kGet, page.path.substr(0, page.path.size() - 1), Right::None(),
             [end](const std::shared_ptr<Exchange>& exchange, const std::string&) {
               exchange->Respond(LeadTo(end));
             });
}

}  // namespace pharos::http
