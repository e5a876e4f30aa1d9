// The forwarder among random clients and recursors, on simulated time. Every answer and its time
// are compared with those of the reference forwarder. Each seed is a test of its own, so
// --gtest_filter repeats a failure. PHAROS_FORWARDER_SEEDS sets the number of seeds.
#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

#include "base/log/log.h"
#include "dns/testing/reference_forwarder.h"
#include "dns/testing/simulated_node.h"

namespace pharos::dns {
namespace {

enum class Condition : uint8_t {
  kHealthy,
  kSlow,  // Every reply is late, but within the timeout.
  kLossy,
  kStray,    // A NAT sends the queries from some ports back to the agent.
  kLooping,  // It forwards one domain to the agent.
  kSilent,
  kRefusing,
  kFailing,   // SERVFAIL.
  kNoUplink,  // It answers only internal names, and no probes.
};
constexpr std::array kConditionNames = {"healthy", "slow",     "lossy",   "stray",    "looping",
                                        "silent",  "refusing", "failing", "no uplink"};

// The rule's own figures, so that a change of the forwarder's constants does not change the test.
constexpr absl::Duration kFailureEnds = absl::Seconds(5);
constexpr absl::Duration kStaleAllowedAfter = absl::Milliseconds(1800);
// Names are in `site0.example.` to `site2.example.`.
constexpr int kSites = 3, kLoopingSite = 0, kForwardZoneSite = 2;
std::string SiteDomain(int site) { return absl::StrFormat("site%d.example.", site); }

struct SimulatedName {
  enum Kind : uint8_t {
    kPublic,
    kMissing,
    kInternal,   // Only its first recursor knows it.
    kTemporary,  // It exists in every other phase.
    kLarge,      // It needs TCP.
    kHost,       // A service's address.
    kDead,       // No recursor ever replies.
  };

  Kind kind = kPublic;
  int site = 0;
  std::vector<size_t> recursors;  // In order.
  uint32_t ttl_s = 0;
  absl::Duration interval;  // Between its queries.
  UpstreamQuestion question;
  MonotonicTime next_query;
  // When a client last got an answer that the cache must keep.
  MonotonicTime cached = MonotonicTime::InfinitePast();
  bool given_by_fallback = false;
  MonotonicTime heard = MonotonicTime::InfinitePast();  // A recursor's reply.
  size_t heard_from = 0;
  bool denied = false;  // By a recursor.
};

// A time in which nothing changes. Each recursor has its own addresses in each phase.
struct Phase {
  struct Recursor {
    Condition condition = Condition::kHealthy;
    absl::Duration delay;  // At most.
    bool tls = false;
  };

  uint8_t number = 0;
  MonotonicTime begins;
  MonotonicTime ends = MonotonicTime::InfiniteFuture();
  std::vector<Recursor> recursors = {};
  int dead_site = -1;  // Its public name servers are down.
};

RecursorReply::Kind ZoneData(const Phase& phase, size_t recursor, const SimulatedName& name) {
  if (name.kind == SimulatedName::kInternal && recursor == name.recursors.front()) {
    return RecursorReply::kRecords;
  }
  if (name.kind == SimulatedName::kDead || name.site == phase.dead_site ||
      phase.recursors[recursor].condition == Condition::kNoUplink) {
    return RecursorReply::kSilence;
  }
  const bool is_missing = name.kind == SimulatedName::kMissing ||
                          name.kind == SimulatedName::kInternal ||
                          (name.kind == SimulatedName::kTemporary && phase.number % 2 == 1);
  return is_missing ? RecursorReply::kDenial : RecursorReply::kRecords;
}

bool ComesBack(const Phase& phase, size_t recursor, const SimulatedName& name) {
  const Condition condition = phase.recursors[recursor].condition;
  return condition == Condition::kStray ||
         (condition == Condition::kLooping && name.site == kLoopingSite);
}

RecursorReply ReplyOf(const Phase& phase, size_t recursor, const SimulatedName& name) {
  const auto [condition, delay, tls] = phase.recursors[recursor];
  if (condition == Condition::kSilent) return {};
  const bool is_error = condition == Condition::kRefusing || condition == Condition::kFailing;
  const RecursorReply::Kind kind =
      is_error ? RecursorReply::kError : ZoneData(phase, recursor, name);
  // A large answer takes a second query. So does the check of a denial or an error for letter case,
  // which is the one delay that the reference does not have.
  const int queries = kind == RecursorReply::kRecords && name.kind != SimulatedName::kLarge ? 1 : 2;
  return {kind, delay * queries + kNetworkRoundTrip * (tls ? 2 : 0),
          condition == Condition::kLossy || ComesBack(phase, recursor, name)};
}

class RandomWorld {
 public:
  explicit RandomWorld(uint64_t seed) : random_(seed) {
    options_.upstream_timeout = absl::Seconds(Pick({1, 2, 2, 4}));
    options_.deadline =
        std::max(options_.deadline, options_.upstream_timeout * 2 + absl::Milliseconds(500));
    ordered_ = random_.Below(4) != 0;
    options_.strategy = ordered_ ? RecursorStrategy::kSequential : RecursorStrategy::kRandom;
    options_.loop_token = "0123456789abcdef";
    std::vector<Simulated> upstreams(Pick<size_t>({1, 2, 2, 3}));
    recursor_count_ = upstreams.size();
    // The forward zone has the same servers in reverse.
    ForwardZone& zone = options_.forward_zones.emplace_back();
    zone.domain = *Name::FromText(SiteDomain(kForwardZoneSite));
    for (size_t i = upstreams.size(); i-- > 0;) {
      upstreams[i].tls = random_.Below(3) == 0;
      zone.upstreams.push_back({.address = Simulation::AddressOf(i), .tls = upstreams[i].tls});
    }
    simulation_.emplace(upstreams, options_, seed);
    simulation_->on_arrival = [this](const Arrival& arrival) { OnArrival(arrival); };
    std::map<std::string, std::string> services;
    for (int i = 0; i < kNames; ++i) AddName(i, services);
    node_.emplace(*simulation_, services);
  }

  void Run() {
    while (phases_.size() < 10 && !testing::Test::HasFailure()) {
      BeginPhase();
      RunPhase();
    }
    simulation_->Finish();
    EXPECT_EQ(node_->waiting(), 0u) << "clients without an answer";
    EXPECT_GT(timed_, 0);
    EXPECT_EQ(simulation_->open(), 0u) << "a socket is left open";
    EXPECT_EQ(simulation_->forwarder().in_flight(), 0u);
  }

 private:
  static constexpr int kNames = 12;

  // A client's query, and what it got.
  struct Lookup {
    const SimulatedName& name;
    MonotonicTime asked;
    bool was_cached;
    const Record* address = nullptr;
    bool denied = false, stale = false;
    absl::Duration ttl = {};
  };

  template <typename T>
  T Pick(std::initializer_list<T> choices) {
    return choices.begin()[random_.Below(static_cast<uint32_t>(choices.size()))];
  }
  MonotonicTime now() const { return simulation_->now(); }

  void AddName(int number, std::map<std::string, std::string>& services) {
    using Name = SimulatedName;
    const std::string label = absl::StrFormat("n%d", number);
    const std::string text = label + "." + SiteDomain(number % kSites);
    Name& name = names_[text];
    name.site = number % kSites;
    for (size_t i = 0; i < recursor_count_; ++i) name.recursors.push_back(i);
    if (name.site == kForwardZoneSite) std::ranges::reverse(name.recursors);
    name.kind = Pick({Name::kPublic, Name::kPublic, Name::kMissing, Name::kInternal,
                      Name::kInternal, Name::kTemporary, Name::kLarge, Name::kHost, Name::kDead});
    if (name.kind == Name::kInternal && !ordered_) name.kind = Name::kPublic;
    name.ttl_s = Pick<uint32_t>({0, 1, 2, 3, 10, 60, 3600});
    name.interval = Pick({absl::Hours(1), absl::Minutes(1), absl::Seconds(7), absl::Seconds(1),
                          absl::Milliseconds(200)});
    services[label] = text;
    name.question = Ask(name.kind == Name::kHost ? label + ".service.consul." : text);
    name.next_query = now();
  }

  Does Zone(size_t recursor, const std::string& qname, Transport transport, uint32_t& ttl_s) const {
    const auto found = names_.find(qname);
    if (found == names_.end()) {
      if (phases_.back().recursors[recursor].condition == Condition::kNoUplink)
        return Does::kNothing;
      return qname == "." ? Does::kAnswer : Does::kNxDomain;
    }
    const SimulatedName& name = found->second;
    ttl_s = name.ttl_s;
    const RecursorReply::Kind kind = ZoneData(phases_.back(), recursor, name);
    if (kind != RecursorReply::kRecords)
      return kind == RecursorReply::kDenial ? Does::kNxDomain : Does::kNothing;
    return name.kind == SimulatedName::kLarge && transport == Transport::kUdp ? Does::kTruncate
                                                                              : Does::kAnswer;
  }

  void BeginPhase() {
    const auto any = [&] {
      return Pick({Condition::kHealthy,
                   static_cast<Condition>(random_.Below(kConditionNames.size())),
                   static_cast<Condition>(random_.Below(kConditionNames.size()))});
    };
    const bool is_first = phases_.empty();
    if (!is_first) phases_.back().ends = now();
    phases_.push_back({.number = static_cast<uint8_t>(phases_.size()), .begins = now()});
    Phase& phase = phases_.back();
    if (!is_first) phase.dead_site = Pick({-1, -1, -1, 0, 1, 2});
    // Often the same for all, as when the agent's own link is to blame.
    const Condition common =
        is_first ? Condition::kHealthy : Pick({any(), any(), Condition::kSilent});
    const bool shared = is_first || random_.Below(3) == 0;
    history_ += absl::StrFormat("\n%d at %s: dead site %d;", phase.number,
                                absl::FormatDuration(now() - kStartTime), phase.dead_site);
    for (size_t i = 0; i < recursor_count_; ++i) AddRecursor(phase, shared ? common : any());
  }

  void AddRecursor(Phase& phase, Condition condition) {
    const size_t index = phase.recursors.size();
    Simulated& upstream = simulation_->upstream(index);
    const bool tls = upstream.tls;
    if (index > 0 && (condition == Condition::kStray || condition == Condition::kLooping)) {
      condition = Condition::kLossy;
    }
    upstream = {.tcp = Does::kAnswer,
                .delay = absl::Milliseconds(Pick({1, 10, 40})),
                .tls = tls,
                .version = phase.number};
    upstream.zone = [this, index](const std::string& qname, Transport transport, uint32_t& ttl_s) {
      return Zone(index, qname, transport, ttl_s);
    };
    const bool stalled =
        tls && phase.number > 0 && condition == Condition::kHealthy && random_.Below(3) == 0;
    if (stalled) simulation_->StallConnection(index);
    switch (condition) {
      case Condition::kHealthy:
      case Condition::kNoUplink:
        break;
      case Condition::kSlow:
        // Leaves room for a TLS handshake.
        upstream.delay = options_.upstream_timeout * Pick({0.2, 0.5, 0.75});
        upstream.jitter = options_.upstream_timeout * Pick({0.0, 0.1});
        break;
      case Condition::kLossy:
        upstream.loss_percent = Pick<uint32_t>({5, 30, 70});
        break;
      case Condition::kStray:
        upstream.stray_percent = 35;
        break;
      case Condition::kLooping:
        upstream.loops_below = SiteDomain(kLoopingSite);
        has_looped_ = true;
        break;
      case Condition::kSilent:
        upstream.udp = upstream.tcp = Does::kNothing;
        break;
      case Condition::kRefusing:
        upstream.udp = upstream.tcp = Does::kRefuseConnection;
        break;
      case Condition::kFailing:
        upstream.udp = upstream.tcp = Does::kServFail;
        break;
    }
    phase.recursors.push_back({condition, upstream.delay + upstream.jitter, tls});
    history_ +=
        absl::StrFormat(" %s %s %s;", tls ? "TLS" : "UDP",
                        stalled ? "stalled" : kConditionNames[static_cast<size_t>(condition)],
                        absl::FormatDuration(upstream.delay));
  }

  // A long phase is a quiet night with only the rare names. In a short one, a name gets 2,000
  // queries.
  void RunPhase() {
    const absl::Duration length =
        Pick({absl::Milliseconds(300), absl::Seconds(2), absl::Seconds(8), absl::Seconds(20),
              absl::Seconds(40), absl::Seconds(70), absl::Hours(1)});
    const bool night = length >= absl::Hours(1);
    const SimulatedName* burst = nullptr;
    if (length <= absl::Seconds(8))
      burst = &std::next(names_.begin(), random_.Below(kNames))->second;
    const MonotonicTime end = now() + length;
    for (auto& [text, name] : names_) {
      name.next_query = std::max(&name == burst ? now() : name.next_query, now());
      if (night && name.interval < absl::Minutes(1)) name.next_query = end;
    }
    while (!testing::Test::HasFailure()) {
      SimulatedName& name = std::ranges::min_element(names_, {}, [](const auto& each) {
                              return each.second.next_query;
                            })->second;
      if (name.next_query >= end) break;
      simulation_->Run(name.next_query);
      Query(name);
      const absl::Duration interval = &name == burst ? length / 2000 : name.interval;
      name.next_query = now() + interval * (50 + random_.Below(101)) / 100;
      simulation_->TakeSent();
    }
    simulation_->Run(end);
  }

  void Query(SimulatedName& name) {
    const Lookup begun{name, now(), now() < name.cached + kStaleLifetime};
    node_->Ask(name.question, [this, &name, begun](const UpstreamAnswer& answer) {
      Lookup lookup = begun;
      lookup.denied = answer.rcode == Rcode::kNxDomain;
      lookup.stale = answer.stale;
      if (lookup.denied) lookup.ttl = absl::Seconds(answer.authority.at(0).ttl_s);
      if (!answer.answer.empty() && answer.answer.back().type == RrType::kA) {
        lookup.address = &answer.answer.back();
        lookup.ttl = absl::Seconds(lookup.address->ttl_s);
      }
      Check(lookup);
      Remember(name, lookup);
    });
  }

  static size_t SourceOf(const Record& address) { return address.rdata[3] - size_t{1}; }

  bool AnyPhaseSince(MonotonicTime since, absl::FunctionRef<bool(const Phase&)> holds) const {
    return std::ranges::any_of(
        phases_, [&](const Phase& phase) { return phase.ends >= since && holds(phase); });
  }

  // Whether a query to the recursor could have failed. If the recursor has become slow, nobody can
  // know that a failure is over until a reply has had time to arrive.
  bool CouldFailSince(MonotonicTime since, size_t recursor, const SimulatedName& name) const {
    const bool is_slow = AnyPhaseSince(since, [&](const Phase& phase) {
      return phase.recursors[recursor].condition == Condition::kSlow;
    });
    if (is_slow) since -= options_.upstream_timeout + absl::Seconds(2);
    return simulation_->last_stall(recursor) >= since ||
           AnyPhaseSince(since, [&](const Phase& phase) {
             const RecursorReply reply = ReplyOf(phase, recursor, name);
             const bool was_mute =
                 is_slow && phase.recursors[recursor].condition == Condition::kNoUplink;
             return !reply.is_usable() || reply.may_be_lost || was_mute;
           });
  }

  bool CouldDenySince(MonotonicTime since, size_t recursor, const SimulatedName& name) const {
    return AnyPhaseSince(since, [&](const Phase& phase) {
      return ReplyOf(phase, recursor, name).kind == RecursorReply::kDenial;
    });
  }

  // Whether the reference could have taken so long that a stale answer is allowed.
  bool CouldBeSlowSince(MonotonicTime since, const SimulatedName& name) const {
    absl::Duration took;
    for (const size_t recursor : name.recursors) {
      absl::Duration longest;
      for (const Phase& phase : phases_) {
        if (phase.ends < since) continue;
        const RecursorReply reply = ReplyOf(phase, recursor, name);
        const bool times_out = reply.kind == RecursorReply::kSilence || reply.may_be_lost ||
                               simulation_->last_stall(recursor) >= since;
        longest = std::max(longest, times_out ? options_.upstream_timeout : reply.delay);
      }
      took += longest;
      if (ordered_ && !CouldFailSince(since, recursor, name)) break;
    }
    return took > kStaleAllowedAfter;
  }

  // Whether the reference could have given this result: an answer within its TTL, and anything that
  // takes a failure within kFailureEnds of it.
  bool CouldReferenceGive(const Lookup& lookup) const {
    const SimulatedName& name = lookup.name;
    const MonotonicTime fetched = lookup.asked - absl::Seconds(name.ttl_s) - options_.deadline;
    // A client may keep the answer for its TTL, which counts in whole seconds.
    const MonotonicTime failed = now() +
                                 std::max(lookup.ttl - absl::Seconds(1), absl::ZeroDuration()) -
                                 std::max(kFailureEnds, options_.deadline);
    if (lookup.stale && CouldBeSlowSince(failed, name)) return true;
    bool all_fail = true;
    for (const size_t recursor : name.recursors) {
      if (!all_fail && ordered_) return false;
      if (lookup.stale) {
        const bool keeps_records = ordered_ && recursor != name.recursors.front() &&
                                   lookup.address != nullptr && !name.given_by_fallback;
        if (keeps_records && CouldDenySince(failed, recursor, name)) return true;
      } else if (lookup.address != nullptr && SourceOf(*lookup.address) == recursor) {
        return phases_.at(lookup.address->rdata[2]).ends >= fetched;
      } else if (lookup.denied && CouldDenySince(fetched, recursor, name)) {
        return true;
      }
      all_fail = all_fail && CouldFailSince(failed, recursor, name);
    }
    return all_fail && (lookup.stale || (lookup.address == nullptr && !lookup.denied));
  }

  // How long the reference takes, in the worst order if that is random. Empty if it depends on
  // chance, or if the client has nothing to lose by waiting beyond the reference's SERVFAIL.
  std::optional<absl::Duration> ReferenceTime(const Lookup& lookup) const {
    const MonotonicTime settled = lookup.asked - std::max(kFailureEnds, options_.deadline);
    if (phases_.size() > 1 && phases_.back().begins > settled) return std::nullopt;
    std::vector<size_t> order = lookup.name.recursors;
    absl::Duration longest;
    do {
      std::vector<RecursorReply> replies;
      for (const size_t recursor : order) {
        replies.push_back(ReplyOf(phases_.back(), recursor, lookup.name));
        if (simulation_->last_stall(recursor) >= settled) replies.back().may_be_lost = true;
      }
      const ReferenceResult result = AskInOrder(replies, options_.upstream_timeout);
      const bool has_answer =
          result.source || lookup.stale || lookup.name.kind == SimulatedName::kHost;
      if (!result.is_certain || !has_answer) return std::nullopt;
      longest = std::max(longest, result.took);
      if (!ordered_) std::ranges::next_permutation(order);
    } while (order != lookup.name.recursors);
    return longest;
  }

  void Check(const Lookup& lookup) {
    const SimulatedName& name = lookup.name;
    const absl::Duration waited = now() - lookup.asked;
    const auto expect = [&](bool holds, const char* rule) {
      if (holds || testing::Test::HasFailure()) return;
      const std::string got =
          lookup.address == nullptr
              ? (lookup.denied ? "NXDOMAIN" : "nothing")
              : absl::StrFormat("version %d from recursor %d", lookup.address->rdata[2],
                                SourceOf(*lookup.address));
      ADD_FAILURE() << rule << ": " << name.question.qname.ToText() << " kind " << int{name.kind}
                    << " TTL " << name.ttl_s << ", asked at " << lookup.asked - kStartTime
                    << ", got " << got << (lookup.stale ? " (stale)" : "") << " with TTL "
                    << lookup.ttl << " after " << waited << "; timeout "
                    << options_.upstream_timeout << (ordered_ ? "" : ", random order") << history_;
    };
    const auto comes_back = [&](const Phase& phase) { return ComesBack(phase, 0, name); };
    expect(waited <= options_.deadline, "every client is answered by the deadline");
    // Cached denials are evicted when a recursor seems to be case-sensitive.
    for (const UpstreamHandle& upstream : simulation_->forwarder().upstreams()) {
      if (upstream->case_sensitivity().IsSensitive(now())) has_evicted_denials_ = true;
    }
    const bool may_be_evicted = has_evicted_denials_ && name.kind == SimulatedName::kMissing;
    if (lookup.was_cached && name.kind != SimulatedName::kTemporary && !may_be_evicted) {
      expect(lookup.address != nullptr || lookup.denied, "a cached name does not fail");
      // Through a loop, a fallback recursor can give the agent's own records.
      const bool has_echoed = name.recursors.front() != 0 && AnyPhaseSince(kStartTime, comes_back);
      expect(!lookup.denied || name.kind == SimulatedName::kMissing || has_echoed,
             "a fallback recursor's denial replaces no records");
    }
    expect(simulation_->forwarder().counters().loops.value() == 0 || has_looped_,
           "a loop is found only where there is one");
    expect(!lookup.denied || name.denied || (has_looped_ && name.site == kLoopingSite),
           "NXDOMAIN comes only from a recursor or a loop");
    // In a loop the agent's own answers return as the recursor's, and the reference has none.
    const MonotonicTime remembered =
        lookup.asked - absl::Seconds(name.ttl_s) - UpstreamHealth::kLoopingZoneLifetime;
    if (AnyPhaseSince(remembered, comes_back)) return;
    expect(CouldReferenceGive(lookup), "the reference could have given the answer");
    if (const std::optional<absl::Duration> limit = ReferenceTime(lookup)) {
      ++timed_;
      expect(waited <= *limit, "the answer is no later than that of the reference");
    }
  }

  void Remember(SimulatedName& name, const Lookup& lookup) {
    if (lookup.stale || name.ttl_s == 0) return;
    if (lookup.address != nullptr ||
        (lookup.denied && recursor_count_ == 1 && lookup.ttl > absl::ZeroDuration())) {
      name.cached = now() - absl::Seconds(name.ttl_s);
    }
    if (lookup.address != nullptr && SourceOf(*lookup.address) != name.recursors.front()) {
      name.given_by_fallback = true;
    }
  }

  void OnArrival(const Arrival& arrival) {
    const auto found = names_.find(arrival.qname);
    if (found == names_.end()) return;
    SimulatedName& name = found->second;
    if (arrival.heard) {
      if (arrival.denies) name.denied = true;
      name.heard = now();
      name.heard_from = arrival.upstream;
      return;
    }
    // After a loop, a recursor is not waited for until a probe has shown its end.
    if (AnyPhaseSince(arrival.sent - UpstreamHealth::kLoopingZoneLifetime, [&](const Phase& phase) {
          return phase.recursors[arrival.upstream].condition == Condition::kLooping &&
                 name.site == kLoopingSite;
        }))
      return;
    // The refusal of a retransmission closes the port.
    if (AnyPhaseSince(arrival.sent, [&](const Phase& phase) {
          return phase.recursors[arrival.upstream].condition == Condition::kRefusing;
        }))
      return;
    // Another recursor's reply may have been held back before this query was sent.
    const absl::Duration held =
        name.heard_from == arrival.upstream ? absl::ZeroDuration() : options_.deadline;
    EXPECT_TRUE(now() >= arrival.sent + options_.upstream_timeout ||
                name.heard + held >= arrival.sent)
        << "a reply within the timeout was dropped: " << arrival.qname << " sent at "
        << arrival.sent - kStartTime << history_;
  }

  Random random_;
  ResolverOptions options_;
  bool ordered_ = true;
  size_t recursor_count_ = 0;
  std::optional<Simulation> simulation_;
  std::optional<SimulatedNode> node_;
  std::map<std::string, SimulatedName> names_;
  std::vector<Phase> phases_;
  std::string history_;
  bool has_looped_ = false;
  bool has_evicted_denials_ = false;
  int timed_ = 0;
};

class ForwarderSeed : public testing::TestWithParam<int> {};

TEST_P(ForwarderSeed, KeepsItsPromisesWhateverRecursorsDo) {
  SetLogLevel(LogLevel::kError);
  RandomWorld(static_cast<uint64_t>(GetParam())).Run();
  SetLogLevel(LogLevel::kInfo);
}

INSTANTIATE_TEST_SUITE_P(Random, ForwarderSeed, testing::Range(0, ForwarderSeeds(16)));

}  // namespace
}  // namespace pharos::dns
