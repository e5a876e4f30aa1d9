// The zone as others take it: by transfers from us, and by updates of a primary of theirs. Apart
// from Config, as only agent/listen/zone_publisher.h needs it.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/cidr.h"
#include "base/ip_address.h"
#include "config/load.h"
#include "config/settings.h"
#include "dns/transfer/notify.h"
#include "dns/transfer/zone_options.h"
#include "dns/wire/name.h"
#include "dns/wire/tsig.h"

namespace pharos::agent {

// Who may have the zone as a whole (dns/transfer/transfer.h), and who is told when it changes.
struct ZoneTransferConfig {
  std::vector<Cidr> allow;
  std::vector<dns::TsigKey> keys;
  std::vector<dns::NotifyTarget> notify;
  std::vector<dns::Name> zones;  // As AnswerConfig::transferred_zones.

  bool enabled() const { return !allow.empty() || !keys.empty(); }
};

// The zone of somebody else's primary that is kept as the registry is
// (dns/transfer/zone_updater.h).
struct ZoneUpdateConfig {
  std::optional<SocketAddress> server;  // nullopt: none.
  dns::Name zone, domain;               // What is written is at or below `domain`.
  std::optional<dns::TsigKey> key;
};

struct ZoneConfig {
  ZoneTransferConfig transfer;
  ZoneUpdateConfig update;
  dns::ZoneOptions options;
  // Differs whenever the same catalog may make other records. Set by ZoneConfigOf.
  std::string settings_digest;

  bool enabled() const { return transfer.enabled() || update.server; }
};

// Reads the keys; `agent` has the domains and the datacenter. What is wrong goes to the problems of
// the settings.
ZoneConfig BuildZone(const Settings& settings, const Config& agent);
// The same of a configuration that was found to be right.
ZoneConfig ZoneConfigOf(const LoadedConfig& loaded);

}  // namespace pharos::agent
