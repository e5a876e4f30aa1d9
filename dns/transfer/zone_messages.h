// A zone, or what changed in it, as the messages of one answer: AXFR (RFC 5936) and IXFR (RFC
// 1995).
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/octets.h"
#include "dns/transfer/zone_version.h"
#include "dns/transport/listener.h"
#include "dns/wire/query.h"
#include "dns/wire/tsig.h"

namespace pharos::dns {

class ZoneMessages : public MessageSource {
 public:
  // No message has more than this, so that every name in it can be pointed at.
  static constexpr size_t kMessageOctets = size_t{16} * 1024;

  // The whole zone, or with `changes_from` (ZoneVersion::ChangesSince) the changes from there on.
  // If `query` asks for a name below the version's zone, only what is below that name is sent.
  // `query` is copied from; `signer` (nullopt: nothing is signed) has checked it. The keys of the
  // signer live as long as `keys`, which is only held.
  ZoneMessages(std::shared_ptr<const ZoneVersion> version, std::optional<size_t> changes_from,
               const Query& query, std::optional<TsigContext> signer,
               std::shared_ptr<const void> keys, const Clock& clock,
               std::shared_ptr<ZoneStore> store);
  ~ZoneMessages() override;

  bool Next(std::vector<uint8_t>& message) override;

 private:
  // Records in the order they are sent: names with theirs, or one SOA record.
  struct Run {
    const std::vector<OwnedRecords>* names = nullptr;
    uint32_t soa_serial = 0;
  };

  // Appends what is left of the names, and counts it; false if there is no room for all.
  bool AppendNames(const std::vector<OwnedRecords>& names, std::vector<uint8_t>& message,
                   size_t& count);
  // Appends the record to the message; false if there is no room.
  bool Append(std::string_view labels, const ZoneRecord& record, std::vector<uint8_t>& message);

  std::shared_ptr<const ZoneVersion> version_;
  const std::string subzone_;  // Its labels below the version's zone; empty: all of that.
  std::vector<uint8_t> head_;  // Header and question.
  std::optional<TsigContext> signer_;
  std::shared_ptr<const void> keys_;
  const Clock& clock_;
  std::shared_ptr<ZoneStore> store_;
  std::vector<Run> runs_;
  size_t run_ = 0, name_ = 0, record_ = 0;
  bool first_ = true;
  // Where the owner of the last record stands in the message, and which it is.
  std::optional<std::string_view> last_owner_;
  uint16_t last_owner_offset_ = 0;
};

}  // namespace pharos::dns
