// Names that are not ours: asked of the recursors, remembered, and given to whoever asked. All
// calls of one Resolver are made on one loop.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/times.h"
#include "dns/wire/extended_error.h"
#include "dns/wire/name.h"
#include "dns/wire/query.h"

namespace pharos::dns {

// What a failed query causes (a later upstream's answer, a stale answer, SERVFAIL) lasts at most
// this long from when the query was last sent.
inline constexpr absl::Duration kFailureLifetime = absl::Seconds(5);

// A resource record in uncompressed form: names inside RDATA are spelled out.
struct Record {
  Name owner;
  RrType type = RrType::kA;
  RrClass rr_class = RrClass::kIn;
  uint32_t ttl_s = 0;
  std::vector<uint8_t> rdata;
};

// What is asked of the recursors. Two that are equal share one upstream query and one cache entry;
// the name compares without regard to case.
struct UpstreamQuestion {
  Name qname;
  RrType qtype = RrType::kA;
  RrClass qclass = RrClass::kIn;
  bool recursion_desired = true;
  bool checking_disabled = false;
  bool dnssec_ok = false;
  friend bool operator==(const UpstreamQuestion&, const UpstreamQuestion&) = default;
};

// What the recursors (or the cache) said. rcode SERVFAIL with nothing else when none answered.
struct UpstreamAnswer {
  Rcode rcode = Rcode::kServFail;
  bool authentic_data = false;
  bool authoritative = false;
  bool cached = false;
  bool stale = false;      // From the cache past its TTL, as no upstream answered (RFC 8767).
  bool truncated = false;  // Not all of it could be had.
  // It ends with addresses that were drawn under a split. TC would make the client draw again.
  bool may_omit_addresses = false;
  bool ends_in_other_zone =
      false;  // Set by CutAlias: it denies nothing, although it ends with a CNAME.
  std::optional<ExtendedError> extended_error;        // For the client's eyes.
  std::string error_text;                             // Of that error, where a recursor gave it.
  std::vector<Record> answer, authority, additional;  // Without OPT. TTLs as of now.

  // The extended error with its text, which is borrowed from here.
  std::optional<ExtendedError> ErrorToTell() const {
    if (!extended_error || error_text.empty()) return extended_error;
    return ExtendedError{extended_error->code, error_text};
  }
};

// What is forwarded for a client's query.
inline UpstreamQuestion QuestionOf(const Query& query) {
  return {.qname = query.qname,
          .qtype = query.qtype,
          .qclass = query.qclass,
          .recursion_desired = query.recursion_desired,
          .checking_disabled = query.checking_disabled,
          .dnssec_ok = query.edns && query.edns->dnssec_ok};
}

class AnswerCache;

// A DNS thread's direct access to a resolver's cache.
class CacheReader {
 public:
  virtual const AnswerCache& cache() const = 0;
  // The time by which entries expire.
  virtual MonotonicTime Now() const = 0;
  // Reports an entry that has become popular, so that it is renewed before it expires.
  virtual void WantRenewal(const UpstreamQuestion& question) = 0;

 protected:
  ~CacheReader() = default;
};

class Resolver {
 public:
  virtual ~Resolver() = default;
  // Calls `done` exactly once, possibly before it returns (from the cache): with an answer, or with
  // SERVFAIL within the whole-answer deadline or when a bound is reached.
  using Done = std::function<void(const UpstreamAnswer&)>;
  virtual void Resolve(const UpstreamQuestion& question, MonotonicTime now, Done done) = 0;
  // The same for what an answer can do without: SERVFAIL as soon as each upstream has failed or
  // timed out.
  virtual void ResolveOptional(const UpstreamQuestion& question, MonotonicTime now, Done done) {
    Resolve(question, now, std::move(done));
  }
  // The cached answer, fresh or stale, for a client that cannot wait. Asks no upstream.
  virtual std::optional<UpstreamAnswer> FindCached(const UpstreamQuestion& /*question*/) {
    return std::nullopt;
  }
  // Lives as long as this; null if the cache can be read only through Resolve.
  virtual CacheReader* cache_reader() { return nullptr; }
  // Gives everyone who waits SERVFAIL and closes what it holds on its loop; `closed` is called,
  // once, when it may be destroyed.
  virtual void Close(std::function<void()> closed) = 0;
};

}  // namespace pharos::dns
