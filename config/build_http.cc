#include "config/build_http.h"

#include <limits>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/cidr.h"
#include "config/int_max.h"
#include "config/ui_settings.h"
#include "http/server/origin.h"

namespace pharos::agent {
namespace {

constexpr int kHeadOctetsMin = 1024;
constexpr int kHttpThreadsMax = 256;
constexpr int kOutputOctetsMax = 64 * 1024;
constexpr int64_t kKeyBytesMax = 8 << 20;

void CheckCidrs(const Settings& settings, const HttpConfig& http) {
  for (const std::string& block : http.allow_write_http_from) {
    if (Cidr::Parse(block)) continue;
    settings.Problem("http_config.allow_write_http_from",
                     absl::StrFormat("http_config.allow_write_http_from: \"%s\" is not a CIDR "
                                     "block; expected one such as 10.0.0.0/8",
                                     block));
  }
}

void ReadOrigins(const Settings& settings, HttpConfig& http) {
  std::vector<std::string> given;
  settings.Read("http_config.allowed_origins", given);
  for (const std::string& text : given) {
    const absl::StatusOr<std::string> origin = http::ParseOrigin(text);
    if (origin.ok()) {
      http.allowed_origins.push_back(*origin);
    } else {
      settings.Problem("http_config.allowed_origins",
                       absl::StrCat("http_config.allowed_origins: ", origin.status().message()));
    }
  }
}

// A size of 0 or less stands for the default. A 413 response names the limit in effect.
void ReadKeySize(const Settings& settings, std::string_view key, int& bytes) {
  int64_t given = 0;
  settings.ReadInt(key, std::numeric_limits<int64_t>::min(), std::numeric_limits<int64_t>::max(),
                   given);
  if (given > 0) bytes = static_cast<int>(std::min(given, kKeyBytesMax));
}

void ReadKeys(const Settings& settings, Config& config) {
  KeysConfig& keys = config.keys;
  ReadKeySize(settings, "limits.kv_max_value_size", keys.value_bytes_max);
  ReadKeySize(settings, "limits.txn_max_req_len", keys.transaction_bytes_max);
  config.http.body_bytes_max =
      std::max({config.http.body_bytes_max, keys.value_bytes_max, keys.transaction_bytes_max});
  settings.Read("session_ttl_min", keys.session_ttl_min);
  settings.Read("disable_kv_key_validation", keys.skips_name_checks);
  settings.Read("acl_enable_key_list_policy", keys.lists_need_permission);
  settings.Read("acl.enable_key_list_policy", keys.lists_need_permission);
}

}  // namespace

void BuildHttp(const Settings& settings, Config& config) {
  HttpConfig& http = config.http;
  settings.Read("http_config.block_endpoints", http.block_endpoints);
  settings.Read("http_config.response_headers", http.response_headers);
  settings.Read("http_config.allow_write_http_from", http.allow_write_http_from);
  CheckCidrs(settings, http);
  ReadOrigins(settings, http);
  settings.ReadInt("limits.http_max_body_bytes", 1 << 20, 1 << 30, http.body_bytes_max);
  ReadKeys(settings, config);
  int head_octets_max = 0;  // 0: ours.
  settings.ReadInt("http_config.max_header_bytes", 0, kIntMax, head_octets_max);
  if (head_octets_max > 0) http.head_octets_max = std::max(head_octets_max, kHeadOctetsMin);
  settings.Read("http_config.use_cache", http.use_cache);
  settings.Read("disable_http_unprintable_char_filter", http.allow_unprintable_paths);
  settings.Read("discovery_max_stale", http.discovery_max_stale);
  settings.ReadInt("http_config.threads", 1, kHttpThreadsMax, http.threads);
  settings.ReadInt("limits.http_max_conns_per_client", 0, kIntMax, http.connections_per_client_max);
  settings.Read("limits.https_handshake_timeout", http.https_handshake_timeout);
  settings.Read("default_query_time", http.query_time);
  settings.Read("max_query_time", http.query_time_max);
  settings.Read("unix_sockets.user", http.unix_user);
  settings.Read("unix_sockets.group", http.unix_group);
  settings.Read("unix_sockets.mode", http.unix_mode);
  (void)ReadUiSettings(settings);  // For what is wrong with them.

  ChecksConfig& checks = config.checks_config;
  settings.ReadInt("check_output_max_size", 1, kOutputOctetsMax, checks.output_octets_max);
  settings.Read("discard_check_output", checks.discard_output);
  settings.Read("check_update_interval", checks.update_interval);
  settings.Read("enable_agent_tls_for_checks", checks.agent_tls);
}

}  // namespace pharos::agent
