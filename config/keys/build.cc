#include "config/keys/build.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "base/text/text.h"
#include "base/version.h"
#include "config/keys/home_path.h"
#include "config/keys/rules.h"
#include "config/names.h"
#include "config/schema.h"
#include "config/syntax/template_hint.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kLogFileAgeDefault = absl::Hours(24);

bool IsDatacenterOctet(char c) {
  return absl::ascii_isdigit(static_cast<unsigned char>(c)) || (c >= 'a' && c <= 'z') || c == '-' ||
         c == '_';
}

void BuildDatacenter(const Settings& settings, Config& config) {
  const std::string given = config.datacenter;
  absl::AsciiStrToLower(&config.datacenter);
  if (config.datacenter.empty()) {
    settings.Problem("datacenter", "datacenter cannot be empty");
  } else if (!std::all_of(config.datacenter.begin(), config.datacenter.end(), IsDatacenterOctet)) {
    settings.Problem(
        "datacenter",
        WithTemplateHint(absl::StrFormat("datacenter cannot be \"%s\". Please use only "
                                         "[a-z0-9-_]",
                                         given),
                         given));
  }
  absl::AsciiStrToLower(&config.primary_datacenter);
}

void BuildNodeIdentity(const Settings& settings, Config& config) {
  if (config.node_name.empty()) {
    settings.Problem("node_name", "node_name cannot be empty");
  } else if (const std::string why = WhyNodeNotInDns(config.node_name); !why.empty()) {
    const std::string warning = absl::StrFormat("Node name \"%s\" %s", config.node_name, why);
    settings.Warn("node_name", WithTemplateHint(warning, config.node_name));
  }
  if (!config.node_id.empty() && !IsUuid(config.node_id)) {
    settings.Problem("node_id", absl::StrFormat("node_id is \"%s\"; expected a UUID such as "
                                                "11111111-2222-3333-4444-555555555555",
                                                config.node_id));
  }
  absl::AsciiStrToLower(&config.node_id);
  const std::string why_not = CheckMetadata(config.node_meta);
  if (!why_not.empty()) {
    settings.Problem("node_meta", absl::StrFormat("node_meta invalid: %s", why_not));
  }
}

// The part of BuildServerMode about bootstrap_expect, the number of servers to wait for.
void BuildBootstrapExpect(const Settings& settings, Config& config) {
  const int expected = config.bootstrap_expect;
  if (expected == 0) return;
  if (config.dev_mode && expected > 1) {
    settings.Problem("bootstrap_expect", "'bootstrap_expect > 0' not allowed in dev mode");
  } else if (config.bootstrap && expected > 1) {
    settings.Problem("bootstrap_expect",
                     "'bootstrap_expect > 0' and 'bootstrap = true' are mutually exclusive");
  } else if (!config.server && !settings.MayBeElsewhere("server")) {
    settings.Problem("bootstrap_expect", "'bootstrap_expect > 0' requires 'server = true'");
  } else if (expected == 1) {
    settings.Warn("", "BootstrapExpect is set to 1; this is the same as Bootstrap mode.");
    config.bootstrap = true;
    config.bootstrap_expect = 0;
  } else {
    if (expected == 2) {
      settings.Warn("", "A cluster with 2 servers will provide no failure tolerance.");
    } else if (expected % 2 == 0) {
      settings.Warn(
          "", "A cluster with an even number of servers does not achieve optimum fault tolerance.");
    }
    settings.Warn("", absl::StrFormat("bootstrap_expect > 0: expecting %d servers", expected));
  }
}

void BuildServerMode(const Settings& settings, Config& config) {
  if (config.bootstrap && !config.server && !settings.MayBeElsewhere("server")) {
    settings.Problem("bootstrap", "'bootstrap = true' requires 'server = true'");
  }
  BuildBootstrapExpect(settings, config);
  if (config.dev_mode) config.bootstrap = config.server;
  if (config.cluster.replica == CatalogReplica::kOnDemand && !IsClient(config)) {
    settings.Complain("catalog_replica",
                      "is \"on-demand\", but a server holds the full catalog; expected \"full\" or "
                      "server = false");
  }
  if (config.dev_mode) {
    if (!config.data_dir.empty())
      settings.Warn("data_dir", "data_dir is ignored: -dev keeps everything in memory");
    config.data_dir.clear();
  } else if (config.data_dir.empty()) {
    settings.Problem("data_dir", "data_dir cannot be empty");
  }
}

void CheckDenyIsEnabled(const Settings& settings, Config& config) {
  if (!config.acl.deny || config.acl.enabled) return;
  const char* const key =
      settings.Has("acl.default_policy") ? "acl.default_policy" : "acl_default_policy";
  if (!config.server || config.acl.states_enabled) {
    return settings.Warn(
        key,
        "acl.default_policy is \"deny\" and has no effect: acl.enabled is not true, so anyone who "
        "can reach this agent has full read and write access unless its servers enable ACLs");
  }
  // Turning ACLs on instead would end DNS here and on the client agents, which may have no tokens.
  config.closed.api = settings.Locate(
      key, absl::StrFormat("%s is \"deny\" but acl.enabled is not set; add acl { enabled = true } "
                           "to enforce it, or acl { enabled = false } to run without ACLs",
                           key));
  config.closed.api_is_for_acls = true;
  config.refusals.push_back(config.closed.api);
}

void BuildSyslog(const Settings& settings, LogOptions& log) {
  std::string facility = settings.Text("syslog_facility");
  if (facility.empty()) facility = "LOCAL0";
  absl::AsciiStrToUpper(&facility);
  if (!IsSyslogFacility(facility)) {
    settings.Problem("syslog_facility",
                     absl::StrFormat("syslog_facility is \"%s\"; expected USER, DAEMON, LOCAL0 to "
                                     "LOCAL7 or another syslog facility",
                                     facility));
  } else if (settings.IsTrue("enable_syslog")) {
    log.syslog_facility = facility;
  }
}

void BuildDefinitions(const Settings& settings, const SourceNames& names, Problems& problems,
                      Config& config, BuildNotes& notes) {
  config.enable_local_script_checks |= config.enable_script_checks;
  const bool scripts = config.enable_local_script_checks ||
                       settings.MayBeElsewhere("enable_local_script_checks") ||
                       settings.MayBeElsewhere("enable_script_checks");
  DefinitionNotes definition_notes;
  config.services =
      ReadServices(settings.Find("services"), scripts, names, problems, definition_notes);
  config.checks = ReadChecks(settings.Find("checks"), scripts, problems, definition_notes);
  config.watches = ReadWatches(settings.Find("watches"), problems, definition_notes);
  for (const CheckDefinition& check : config.checks) {
    const bool has_service =
        check.service_id.empty() || std::any_of(config.services.begin(), config.services.end(),
                                                [&](const ServiceDefinition& service) {
                                                  return service.id == check.service_id;
                                                });
    if (has_service) continue;
    notes.warnings.push_back(
        absl::StrFormat("check \"%s\" refers to service \"%s\", which no file defines; the check "
                        "starts when the service is registered with this agent",
                        check.id, check.service_id));
  }
  notes.warnings.insert(notes.warnings.end(), definition_notes.warnings.begin(),
                        definition_notes.warnings.end());
  notes.no_effect_keys = std::move(definition_notes.no_effect_keys);
}

// The defaults that config.h cannot give.
Config MakeDefaults(const Machine& machine, bool dev_mode) {
  Config config;
  config.dev_mode = dev_mode;
  config.node_name = machine.host_name;
  config.dns.dnstap.version = absl::StrFormat("pharos %s", kVersion);
  config.log.file.age_max = kLogFileAgeDefault;
  config.gossip.wan.profile = gossip::Profile::Wan();
  if (!dev_mode) return config;
  // As in Consul, so that no test waits long for a failure to be noticed.
  for (gossip::Profile* const profile : {&config.gossip.lan.profile, &config.gossip.wan.profile}) {
    profile->gossip_interval = profile->probe_interval = profile->probe_timeout =
        absl::Milliseconds(100);
    profile->suspicion_multiplier = 3;
  }
  return config;
}

}  // namespace

Config BuildConfig(const Value& tree, const SourceNames& names, const Machine& machine,
                   bool dev_mode, Problems& problems, BuildNotes& notes) {
  const Settings settings(tree, names, machine, problems, notes);
  Config config = MakeDefaults(machine, dev_mode);
  for (const Key& key : KeysInOrderOfReading()) {
    if (key.read && (key.path.empty() || settings.Has(key.path)))
      key.read(settings, key.path, config);
  }
  BuildDatacenter(settings, config);
  BuildNodeIdentity(settings, config);
  BuildServerMode(settings, config);
  config.acl.states_keep_tokens = settings.Has("acl.enable_token_persistence");
  config.acl.states_enabled |= settings.Has("acl.enabled");
  config.acl.states_primary |= !settings.Text("primary_datacenter").empty();
  CheckDenyIsEnabled(settings, config);
  BuildNetwork(settings, config);
  BuildGossip(settings, config);
  BuildDns(settings, config);
  BuildZone(settings, config);
  BuildTls(settings, config);
  // As in Consul, 0 does not turn the rotation off.
  if (config.log.file.age_max == absl::ZeroDuration()) config.log.file.age_max = kLogFileAgeDefault;
  config.checks_config.limits_output_rate = !settings.Has("check_update_interval");
  BuildSyslog(settings, config.log);
  BuildDefinitions(settings, names, problems, config, notes);
  ExpandHomePaths(machine.home, config, notes.warnings);
  return config;
}

}  // namespace pharos::agent
