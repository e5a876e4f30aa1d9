// Something wrong with the copies of the zone at other name servers, for the log and `doctor`.
#pragma once

#include <string>
#include <string_view>

namespace pharos::dns {

struct ZoneProblem {
  // These are also the names of `doctor`'s findings.
  static constexpr std::string_view kMissing = "zone-missing";
  static constexpr std::string_view kNotify = "zone-notify";
  static constexpr std::string_view kLag = "zone-lag";
  static constexpr std::string_view kSerial = "zone-serial";
  static constexpr std::string_view kUnknown = "zone-unknown";
  static constexpr std::string_view kUpdate = "zone-update";
  static constexpr std::string_view kRefused = "zone-refused";

  std::string_view kind;
  std::string server, zone;    // IP:PORT and the zone's name; empty for kMissing.
  std::string text;            // A sentence without its period.
  std::string_view code = {};  // Of its cause, if it has one; see base/log/cause_code.h.

  // The same for as long as the problem lasts: `KIND SERVER ZONE`.
  std::string Key() const { return std::string(kind) + " " + server + " " + zone; }
};

}  // namespace pharos::dns
