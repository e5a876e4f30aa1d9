#include "dns/kernel_cache/entry.h"

#include <algorithm>
#include <span>
#include <utility>

#include "base/check.h"
#include "dns/wire/name.h"
#include "dns/wire/record_cursor.h"
#include "dns/worker_counters.h"

namespace pharos::dns {
namespace {

static_assert(AnswerKind::kCount == 4 * (kCountedTypes.size() + 1));
static_assert(AnswerKind::kCount <= kCacheMissed);

constexpr size_t kTtlInFixed = 4, kSoaNumbersBytes = 20;
constexpr size_t kOwnerPointerBytes = 2;
constexpr std::string_view kTooLong = "the response is longer than 512 bytes";

// The program expects a compression pointer as the owner of each record but the first.
bool HasOnlyPointers(std::span<const RecordPlace> rrset) {
  return std::ranges::all_of(rrset.subspan(1), [](const RecordPlace& record) {
    return record.owner.size() == kOwnerPointerBytes;
  });
}

void SetAddresses(std::span<const RecordPlace> rrset, std::vector<uint8_t> pool,
                  KernelEntry& entry) {
  const size_t address_bytes = rrset.front().rdata.size();
  entry.head.address_at = static_cast<uint16_t>(rrset.front().rdata_at());
  entry.head.address_count = static_cast<uint8_t>(rrset.size());
  entry.head.address_bytes = static_cast<uint8_t>(address_bytes);
  entry.head.pool_count = static_cast<uint16_t>(pool.size() / address_bytes);
  entry.pool = std::move(pool);
}

KernelEntry StartEntry(RrType qtype, bool is_external, std::vector<std::vector<uint8_t>> replies) {
  const std::vector<uint8_t>& first = replies.front();
  if (first.size() > kCacheReplyBytesMax) return {.why_not = kTooLong};
  const AnswerKind kind{.type_index = static_cast<size_t>(std::ranges::find(kCountedTypes, qtype) -
                                                          kCountedTypes.begin()),
                        .is_external = is_external,
                        .rcode = static_cast<Rcode>(first[3] & 0x0f)};
  CHECK(kind.rcode == Rcode::kNoError || kind.rcode == Rcode::kNxDomain);
  KernelEntry entry;
  entry.head.counter = kind.counter();
  entry.head.is_external = is_external ? 1 : 0;
  entry.replies = std::move(replies);
  return entry;
}

}  // namespace

KernelEntry MakeServiceEntry(RrType qtype, std::vector<std::vector<uint8_t>> replies,
                             std::vector<uint8_t> pool) {
  if (pool.size() > kCachePoolBytesMax) {
    return {.why_not = "the service has more than 256 IPv4 or 64 IPv6 addresses"};
  }
  KernelEntry entry = StartEntry(qtype, false, std::move(replies));
  if (entry.replies.empty()) return entry;
  std::vector<RecordPlace> records;
  FindRecords(entry.replies.front(), records);
  for (const RecordPlace& record : records) {
    if (record.type != RrType::kSoa) continue;
    entry.head.serial_at =
        static_cast<uint16_t>(record.rdata_at() + record.rdata.size() - kSoaNumbersBytes);
  }
  if (!pool.empty()) {
    CHECK(!records.empty() && std::ranges::all_of(records, &RecordPlace::is_address));
    CHECK(HasOnlyPointers(records));
    SetAddresses(records, std::move(pool), entry);
  }
  return entry;
}

KernelEntry MakeExternalEntry(RrType qtype, Octets reply) {
  KernelEntry entry = StartEntry(qtype, true, {{reply.begin(), reply.end()}});
  if (entry.replies.empty()) return entry;
  std::vector<RecordPlace> records;
  FindRecords(reply, records);
  if (records.size() > kCacheTtlsMax) return {.why_not = "the response has more than 16 records"};
  for (const RecordPlace& record : records) {
    entry.head.ttl_at[entry.head.ttl_count++] =
        static_cast<uint16_t>(record.fixed_at + kTtlInFixed);
  }
  const auto owner_of = [reply](const RecordPlace& record) {
    Name name;
    ReadName(reply, record.owner_at(), name);
    return name;
  };
  for (std::span<const RecordPlace> rest = records; !rest.empty();) {
    const RecordPlace& first = rest.front();
    const auto end = std::ranges::find_if(rest, [&](const RecordPlace& record) {
      return !record.is_address() || record.type != first.type || record.section != first.section ||
             owner_of(record) != owner_of(first);
    });
    const std::span<const RecordPlace> rrset(rest.begin(), end);
    rest = rest.subspan(std::max<size_t>(rrset.size(), 1));
    if (rrset.size() < 2) continue;
    const auto has_first_ttl = [&](const RecordPlace& record) {
      return LoadU32(&reply[record.fixed_at + kTtlInFixed]) ==
             LoadU32(&reply[first.fixed_at + kTtlInFixed]);
    };
    if (!entry.pool.empty() || !HasOnlyPointers(rrset) ||
        !std::ranges::all_of(rrset, has_first_ttl)) {
      return {.why_not = "the kernel cannot reorder the addresses of this response"};
    }
    std::vector<uint8_t> pool;
    for (const RecordPlace& record : rrset) {
      pool.insert(pool.end(), record.rdata.begin(), record.rdata.end());
    }
    SetAddresses(rrset, std::move(pool), entry);
  }
  return entry;
}

}  // namespace pharos::dns
