// For tests: what lies between a program and the agent. Models getaddrinfo() with one name server
// in glibc (res_query.c, res_send.c), musl (lookup_name.c, res_msend.c) and Go (dnsclient_unix.go),
// and a dnsmasq without a cache (forward.c).
#pragma once

#include <array>
#include <memory>

#include "absl/strings/str_cat.h"
#include "dns/testing/forwarder_simulation.h"

namespace pharos::dns {

using NameServer = std::function<void(const UpstreamQuestion&, const Resolver::Done&)>;

inline bool IsUsable(const UpstreamAnswer& answer) {
  return answer.rcode == Rcode::kNoError || answer.rcode == Rcode::kNxDomain;
}

// A stub resolver and its resolv.conf.
struct Stub {
  enum Library : uint8_t { kGlibc, kMusl, kGo };

  Library library = kGlibc;
  std::vector<std::string> search = {};  // Each ends in a dot.
  int timeout_s = 5, attempts = 2, ndots = 1;
};

class StubLookup : public std::enable_shared_from_this<StubLookup> {
 public:
  struct Result {
    std::vector<uint8_t> address;  // Empty if the lookup failed.
    absl::Duration took;
    size_t names_tried = 0;
  };
  using Done = std::function<void(const Result&)>;

  StubLookup(Simulation& simulation, Stub stub, NameServer server, Done done)
      : simulation_(simulation),
        stub_(std::move(stub)),
        server_(std::move(server)),
        done_(std::move(done)) {}

  void Begin(const std::string& name) {
    const bool is_absolute = name.ends_with('.');
    const bool has_dots = std::ranges::count(name, '.') >= stub_.ndots;
    if (!is_absolute && !(has_dots && stub_.library == Stub::kMusl)) {
      for (const std::string& domain : stub_.search)
        names_.push_back(absl::StrCat(name, ".", domain));
    }
    as_given_ = is_absolute ? name : name + ".";
    names_.insert(has_dots ? names_.begin() : names_.end(), as_given_);
    TryNextName();
  }

 private:
  // The A or the AAAA query for the current name.
  struct Half {
    UpstreamAnswer answer;  // SERVFAIL until there is a usable one.
    bool ended = false;
    int tries = 0;
  };

  void TryNextName() {
    if (names_.empty()) return End({});
    name_ = names_.front();
    names_.erase(names_.begin());
    ++names_tried_;
    pair_ = {};
    attempt_ = 0;
    if (stub_.library == Stub::kGlibc) return GlibcAttempt();
    if (stub_.library == Stub::kMusl) return MuslAttempt();
    for (Half& half : pair_) GoAttempt(half);
  }

  // Repeats both queries unless one gets a usable reply. If only the other times out, it sends them
  // one after the other, twice, before it settles for one reply.
  void GlibcAttempt() {
    if (attempt_++ == stub_.attempts) return EndName();
    pair_ = {};
    After(absl::Seconds(stub_.timeout_s), [this, round = ++round_] {
      if (round != round_) return;
      if (HasUsableReply()) {
        if (serial_tries_++ >= 2) return EndName();
        --attempt_;
      }
      GlibcAttempt();
    });
    GlibcSend(pair_[0]);
    if (serial_tries_ == 0) GlibcSend(pair_[1]);
  }

  void GlibcSend(Half& half) {
    Send(half, [this, &half](const UpstreamAnswer& answer) {
      half = {answer, true};
      last_rcode_ = answer.rcode;
      if (HaveBothEnded()) return HasUsableReply() ? EndName() : GlibcAttempt();
      if (serial_tries_ > 0) HasUsableReply() ? GlibcSend(pair_[1]) : GlibcAttempt();
    });
  }

  // The attempts share one timeout. Each repeats up to four SERVFAILs at once, and ignores other
  // errors.
  void MuslAttempt() {
    if (attempt_++ == stub_.attempts) return EndName();
    After(absl::Seconds(stub_.timeout_s) / stub_.attempts, [this] { MuslAttempt(); });
    servfail_retries_ = 4;
    for (Half& half : pair_) {
      if (!half.ended) MuslSend(half);
    }
  }

  void MuslSend(Half& half) {
    Send(half, [this, &half](const UpstreamAnswer& answer) {
      if (IsUsable(answer)) return EndHalf(half, answer);
      if (answer.rcode == Rcode::kServFail && servfail_retries_-- > 0) MuslSend(half);
    });
  }

  // Each query has its own attempts, and each attempt its own socket.
  void GoAttempt(Half& half) {
    if (half.tries++ == stub_.attempts) return EndHalf(half, {});
    const auto on_reply = [this, &half, tries = half.tries](const UpstreamAnswer& answer) {
      if (half.tries == tries) IsUsable(answer) ? EndHalf(half, answer) : GoAttempt(half);
    };
    After(absl::Seconds(stub_.timeout_s), [on_reply] { on_reply({}); });
    Send(half, on_reply);
  }

  void EndHalf(Half& half, const UpstreamAnswer& answer) {
    half = {answer, true};
    if (HaveBothEnded()) EndName();
  }

  // Decides whether the search goes on. In Go it does until there is an address.
  void EndName() {
    if (stub_.library == Stub::kMusl) {
      for (const Half& half : pair_) {
        if (!IsUsable(half.answer)) return End({});
        if (half.answer.rcode == Rcode::kNxDomain) return TryNextName();
      }
      names_.clear();
    }
    for (const Half& half : pair_) {
      if (half.answer.rcode != Rcode::kNoError) continue;
      for (const Record& record : half.answer.answer) {
        if (record.type != RrType::kCname) return End(record.rdata);
        if (stub_.library == Stub::kGlibc) names_.clear();
      }
    }
    if (stub_.library == Stub::kGlibc && name_ != as_given_ && !HasUsableReply() &&
        last_rcode_ != Rcode::kServFail) {
      std::erase_if(names_, [&](const std::string& name) { return name != as_given_; });
    }
    TryNextName();
  }

  void End(const std::vector<uint8_t>& address) {
    done_({address, simulation_.now() - began_, std::exchange(names_tried_, 0)});
  }

  bool HaveBothEnded() const { return pair_[0].ended && pair_[1].ended; }
  bool HasUsableReply() const { return IsUsable(pair_[0].answer) || IsUsable(pair_[1].answer); }

  // Timers and replies lapse when the search moves on.
  void After(absl::Duration delay, const std::function<void()>& happen) {
    simulation_.After(delay, [self = shared_from_this(), name = names_tried_, happen] {
      if (self->names_tried_ == name) happen();
    });
  }

  void Send(Half& half, const Resolver::Done& on_reply) {
    server_(Ask(name_, &half == pair_.data() ? RrType::kA : RrType::kAaaa),
            [self = shared_from_this(), name = names_tried_, &half,
             on_reply](const UpstreamAnswer& answer) {
              if (self->names_tried_ != name) return;
              self->After(absl::ZeroDuration(), [&half, on_reply, answer] {
                if (!half.ended) on_reply(answer);
              });
            });
  }

  Simulation& simulation_;
  Stub stub_;
  NameServer server_;
  Done done_;
  MonotonicTime began_ = simulation_.now();
  std::string as_given_, name_;
  std::vector<std::string> names_;  // Still to be tried.
  size_t names_tried_ = 0;          // 0 once the lookup has ended.
  std::array<Half, 2> pair_;
  int attempt_ = 0, round_ = 0, serial_tries_ = 0, servfail_retries_ = 0;
  Rcode last_rcode_ = Rcode::kNoError;
};

// With 150 queries in flight, any more get REFUSED. Unlike dnsmasq, this does not merge identical
// queries, because a lookup's time would then depend on the luck of joining another.
inline NameServer DnsmasqBefore(const NameServer& server) {
  const auto in_flight = std::make_shared<int>(0);
  return [server, in_flight](const UpstreamQuestion& question, const Resolver::Done& done) {
    UpstreamAnswer refusal;
    refusal.rcode = Rcode::kRefused;
    if (*in_flight == 150) return done(refusal);
    ++*in_flight;
    server(question, [in_flight, done](const UpstreamAnswer& answer) {
      --*in_flight;
      done(answer);
    });
  };
}

}  // namespace pharos::dns
