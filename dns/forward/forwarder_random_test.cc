// The forwarder among random clients and recursors, on simulated time. Each seed is a test of its
// own, so --gtest_filter repeats a failure. PHAROS_FORWARDER_SEEDS sets the number of seeds.
#include <gtest/gtest.h>

#include <cstdlib>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "base/log.h"
#include "dns/testing/forwarder_simulation.h"

namespace pharos::dns {
namespace {

enum class Weather : uint8_t {
  kHealthy,
  kSlow,  // Every reply is late, but within the timeout.
  kLossy,
  kStray,    // A NAT sends the queries from some ports back to the agent.
  kLooping,  // It forwards one domain to the agent.
  kSilent,
  kRefusing,
  kFailing,  // SERVFAIL.
};
constexpr std::array kWeatherNames = {"healthy", "slow",   "lossy",    "stray",
                                      "looping", "silent", "refusing", "failing"};

constexpr std::string_view kLoopingDomain = "site0.example.";

struct SimulatedName {
  enum Kind : uint8_t {
    kPublic,
    kMissing,
    kInternal,  // Only the first recursor knows it.
    kLarge,     // It needs TCP.
    kDead,      // No recursor ever replies.
  };

  Kind kind = kPublic;
  uint32_t ttl_s = 0;
  absl::Duration interval;  // Between its queries.
  UpstreamQuestion question;
  MonotonicTime next_query;
  // When a client last got an answer that the cache must keep, and one with the preferred records.
  MonotonicTime cached = MonotonicTime::InfinitePast();
  MonotonicTime had_records = MonotonicTime::InfinitePast();
  MonotonicTime heard = MonotonicTime::InfinitePast();  // A recursor's reply.
  size_t heard_from = 0;
  MonotonicTime denied = MonotonicTime::InfinitePast();  // By a recursor.
};

class RandomWorld {
 public:
  explicit RandomWorld(uint64_t seed) : random_(seed) {
    options_.upstream_timeout = absl::Seconds(Pick({1, 2, 2, 4}));
    options_.deadline =
        std::max(options_.deadline, options_.upstream_timeout * 2 + absl::Seconds(1));
    options_.strategy = Pick(
        {RecursorStrategy::kSequential, RecursorStrategy::kSequential, RecursorStrategy::kRandom});
    options_.loop_token = "0123456789abcdef";
    std::vector<Simulated> upstreams(Pick<size_t>({1, 1, 2, 3}));
    for (Simulated& upstream : upstreams) upstream.tls = random_.Below(3) == 0;
    weather_.resize(upstreams.size());
    simulation_.emplace(upstreams, options_, seed);
    simulation_->on_arrival = [this](const Arrival& arrival) { OnArrival(arrival); };
    for (int i = 0; i < 10; ++i) AddName(i);
  }

  void Run() {
    for (int phase = 0; phase < 8 && !testing::Test::HasFailure(); ++phase) {
      ChangeWeather(phase == 0);
      RunPhase();
    }
    simulation_->Run();
    EXPECT_EQ(waiting_, 0) << "clients without an answer";
    EXPECT_GT(checked_, 0);
    EXPECT_EQ(simulation_->open(), 0u) << "a socket is left open";
    EXPECT_EQ(simulation_->forwarder().in_flight(), 0u);
  }

 private:
  // What was true when a client asked.
  struct Asked {
    MonotonicTime when;
    bool cached, had_records, all_down, outage_known, reliable;
  };

  template <typename T>
  T Pick(std::initializer_list<T> choices) {
    return choices.begin()[random_.Below(static_cast<uint32_t>(choices.size()))];
  }
  MonotonicTime now() const { return simulation_->now(); }

  void AddName(int number) {
    using Name = SimulatedName;
    const std::string text = absl::StrFormat("n%d.site%d.example.", number, number % 3);
    Name& name = names_[text];
    name.kind = Pick({Name::kPublic, Name::kPublic, Name::kPublic, Name::kMissing, Name::kInternal,
                      Name::kLarge, Name::kDead});
    if (name.kind == Name::kInternal && options_.strategy == RecursorStrategy::kRandom) {
      name.kind = Name::kPublic;
    }
    name.ttl_s = Pick<uint32_t>({0, 1, 2, 3, 10, 60, 3600});
    name.interval = Pick({absl::Hours(1), absl::Minutes(1), absl::Seconds(7), absl::Seconds(1),
                          absl::Milliseconds(200)});
    name.question = Ask(text);
    name.next_query = now();
  }

  Does Zone(size_t upstream, const std::string& qname, Transport transport, uint32_t& ttl_s) const {
    const auto found = names_.find(qname);
    if (found == names_.end()) return qname == "." ? Does::kAnswer : Does::kNxDomain;
    const SimulatedName& name = found->second;
    ttl_s = name.ttl_s;
    switch (name.kind) {
      case SimulatedName::kPublic:
        return Does::kAnswer;
      case SimulatedName::kMissing:
        return Does::kNxDomain;
      case SimulatedName::kInternal:
        return upstream == 0 ? Does::kAnswer : Does::kNxDomain;
      case SimulatedName::kLarge:
        return transport == Transport::kUdp ? Does::kTruncate : Does::kAnswer;
      case SimulatedName::kDead:
        break;
    }
    return Does::kNothing;
  }

  void ChangeWeather(bool healthy) {
    const auto any = [&] { return static_cast<Weather>(random_.Below(kWeatherNames.size())); };
    // Often the same for all, as when the agent's own link is to blame.
    const Weather common = healthy ? Weather::kHealthy : Pick({any(), Weather::kSilent});
    const bool shared = healthy || random_.Below(2) == 0;
    history_ += absl::StrFormat("\n%s:", absl::FormatDuration(now() - kStartTime));
    for (size_t i = 0; i < weather_.size(); ++i) SetWeather(i, shared ? common : any());
    const bool reliable = weather_[0] == Weather::kHealthy || weather_[0] == Weather::kSlow;
    if (!reliable) {
      reliable_from_ = MonotonicTime::InfiniteFuture();
    } else if (healthy) {
      reliable_from_ = now();
    } else if (reliable_from_ == MonotonicTime::InfiniteFuture()) {
      // Failures may be cached that long, and a loop remembered.
      reliable_from_ = std::max(now() + kLateAnswers + options_.deadline + kFailureLifetimeMax,
                                looped_until_ + UpstreamHealth::kLoopingZoneLifetime);
    }
    changed_ = now();
  }

  void SetWeather(size_t index, Weather weather) {
    Simulated& upstream = simulation_->upstream(index);
    const bool tls = upstream.tls;
    // The agent's own answers would return as the fallback's, which the checks cannot follow.
    if (index > 0 && (weather == Weather::kStray || weather == Weather::kLooping)) {
      weather = Weather::kLossy;
    }
    if (weather_[index] == Weather::kLooping) looped_until_ = now();
    upstream = {.tcp = Does::kAnswer, .delay = absl::Milliseconds(Pick({1, 10, 40})), .tls = tls};
    upstream.zone = [this, index](const std::string& qname, Transport transport, uint32_t& ttl_s) {
      return Zone(index, qname, transport, ttl_s);
    };
    switch (weather) {
      case Weather::kHealthy:
        if (tls && random_.Below(2) == 0) simulation_->StallConnection(index);
        break;
      case Weather::kSlow:
        // Leaves room for a TLS handshake.
        upstream.delay = options_.upstream_timeout * Pick({0.2, 0.5, 0.75});
        upstream.jitter = options_.upstream_timeout * Pick({0.0, 0.1});
        break;
      case Weather::kLossy:
        upstream.loss_percent = Pick<uint32_t>({5, 30, 70});
        break;
      case Weather::kStray:
        upstream.stray_percent = 35;
        break;
      case Weather::kLooping:
        upstream.loops_below = kLoopingDomain;
        looped_until_ = MonotonicTime::InfiniteFuture();
        break;
      case Weather::kSilent:
        upstream.udp = upstream.tcp = Does::kNothing;
        break;
      case Weather::kRefusing:
        upstream.udp = upstream.tcp = Does::kRefuseConnection;
        break;
      case Weather::kFailing:
        upstream.udp = upstream.tcp = Does::kServFail;
        break;
    }
    weather_[index] = weather;
    history_ += absl::StrFormat(" %s %s %s;", tls ? "TLS" : "UDP",
                                kWeatherNames[static_cast<size_t>(weather)],
                                absl::FormatDuration(upstream.delay));
  }

  // A long phase is a quiet night with only the rare names. In a short one, a name may get
  // thousands of queries a second.
  void RunPhase() {
    const absl::Duration length = Pick(
        {absl::Seconds(2), absl::Seconds(8), absl::Seconds(40), absl::Seconds(70), absl::Hours(1)});
    const bool night = length >= absl::Hours(1);
    const SimulatedName* burst = nullptr;
    if (length <= absl::Seconds(2)) burst = &std::next(names_.begin(), random_.Below(10))->second;
    const MonotonicTime end = now() + length;
    busy_ = !night;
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
      const absl::Duration interval = &name == burst ? absl::Microseconds(400) : name.interval;
      name.next_query = now() + interval * (50 + random_.Below(101)) / 100;
      simulation_->TakeSent();
    }
    simulation_->Run(end);
  }

  bool AreAllDown() {
    return std::ranges::all_of(simulation_->forwarder().upstreams(), &UpstreamHealth::down);
  }
  bool AreAllAway() const {
    return std::ranges::all_of(weather_, [](Weather weather) {
      return weather == Weather::kSilent || weather == Weather::kRefusing;
    });
  }

  void Query(SimulatedName& name) {
    const bool all_down = AreAllDown();
    // Clients keep the forwarder's knowledge of an outage current.
    const bool outage_known =
        all_down && AreAllAway() && last_slow_path_ > changed_ &&
        now() > last_slow_path_ + std::max(options_.upstream_timeout, kTlsProbePatience) &&
        now() < last_slow_path_ + kProbingLasts;
    const Asked asked{.when = now(),
                      .cached = now() < name.cached + kStaleLifetime,
                      .had_records = now() < name.had_records + kStaleLifetime,
                      .all_down = all_down && AreAllAway(),
                      .outage_known = outage_known,
                      .reliable = now() >= reliable_from_};
    const uint64_t misses = simulation_->forwarder().cache_counters().misses.value();
    ++waiting_;
    simulation_->Ask(name.question, [this, &name, asked](const UpstreamAnswer& answer) {
      --waiting_;
      ++checked_;
      Check(name, asked, answer);
      Remember(name, answer);
    });
    const bool missed = simulation_->forwarder().cache_counters().misses.value() > misses;
    if (!all_down) {
      last_slow_path_ = MonotonicTime::InfinitePast();
    } else if (missed && !outage_known &&
               (last_slow_path_ <= changed_ || now() >= last_slow_path_ + kProbingLasts)) {
      last_slow_path_ = now();
    }
  }

  void Check(const SimulatedName& name, const Asked& asked, const UpstreamAnswer& answer) {
    const absl::Duration waited = now() - asked.when;
    const bool failed = answer.rcode == Rcode::kServFail;
    const bool denied = answer.rcode == Rcode::kNxDomain;
    const auto expect = [&](bool holds, const char* rule) {
      if (holds || testing::Test::HasFailure()) return;
      ADD_FAILURE() << rule << ": " << name.question.qname.ToText() << " kind " << int{name.kind}
                    << " TTL " << name.ttl_s << ", asked at " << asked.when - kStartTime
                    << ", got rcode " << static_cast<int>(answer.rcode)
                    << (answer.stale ? " (stale)" : "") << " after " << waited << "; timeout "
                    << options_.upstream_timeout << history_;
    };
    expect(waited <= options_.deadline, "every client is answered by the deadline");
    if (asked.cached && now() < name.cached + kStaleLifetime) {
      expect(!failed, "a cached name does not fail");
      expect(waited <= kStalePatience, "a cached name waits for the stale patience at most");
      expect(!asked.all_down || waited <= kReturnPatience, "it hardly waits if all are down");
      expect(!asked.outage_known || waited == absl::ZeroDuration(),
             "it does not wait in a known outage");
    }
    const bool may_loop = name.question.qname.ToText().ends_with(kLoopingDomain) &&
                          now() < looped_until_ + UpstreamHealth::kLoopingZoneLifetime;
    expect(!denied || name.denied != MonotonicTime::InfinitePast() || may_loop,
           "NXDOMAIN comes only from a recursor or a loop");
    expect(simulation_->forwarder().counters().loops.value() == 0 ||
               looped_until_ != MonotonicTime::InfinitePast(),
           "a loop is found only where there is one");
    expect(!denied || !asked.had_records, "a fallback recursor's denial replaces no records");
    // The first recursor replies to everything within the timeout, and has done so all along.
    if (asked.reliable && asked.when >= reliable_from_ && name.kind != SimulatedName::kDead) {
      const bool overflow = waited == absl::ZeroDuration() && waiting_ >= int{kWaitersMax};
      expect(!failed || overflow, "a recursor that replies in time is enough");
      expect(!denied || answer.stale || name.kind == SimulatedName::kMissing,
             "the first recursor's reply is waited for");
    }
    const bool recovered = weather_[0] == Weather::kHealthy && busy_ && asked.reliable &&
                           asked.when > changed_ + kStaleRecheck + options_.deadline;
    expect(!recovered || !answer.stale, "stale answers end with the outage");
  }

  void Remember(SimulatedName& name, const UpstreamAnswer& answer) {
    if (answer.stale || answer.truncated || name.ttl_s == 0) return;
    if (answer.rcode == Rcode::kNoError) {
      name.cached = now() - absl::Seconds(name.ttl_s);
      if (answer.answer.at(0).rdata.back() == 1) name.had_records = name.cached;
    } else if (answer.rcode == Rcode::kNxDomain && weather_.size() == 1) {
      if (answer.authority.at(0).ttl_s > 0) name.cached = now() - absl::Seconds(name.ttl_s);
    }
  }

  void OnArrival(const Arrival& arrival) {
    const auto found = names_.find(arrival.qname);
    if (found == names_.end()) return;
    SimulatedName& name = found->second;
    if (arrival.heard) {
      if (arrival.denies) name.denied = now();
      name.heard = now();
      name.heard_from = arrival.upstream;
      return;
    }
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
  std::optional<Simulation> simulation_;
  std::map<std::string, SimulatedName> names_;
  std::vector<Weather> weather_;  // Of each recursor.
  std::string history_;
  MonotonicTime changed_;
  MonotonicTime reliable_from_;
  MonotonicTime last_slow_path_ = MonotonicTime::InfinitePast();
  MonotonicTime looped_until_ = MonotonicTime::InfinitePast();
  bool busy_ = false;
  int waiting_ = 0;
  int checked_ = 0;
};

int SeedCount() {
  const char* const given = std::getenv("PHAROS_FORWARDER_SEEDS");
  int count = 0;
  return given != nullptr && absl::SimpleAtoi(given, &count) ? count : 16;
}

class ForwarderSeed : public testing::TestWithParam<int> {};

TEST_P(ForwarderSeed, KeepsItsPromisesWhateverRecursorsDo) {
  SetLogLevel(LogLevel::kError);
  RandomWorld(static_cast<uint64_t>(GetParam())).Run();
  SetLogLevel(LogLevel::kInfo);
}

INSTANTIATE_TEST_SUITE_P(Random, ForwarderSeed, testing::Range(0, SeedCount()));

}  // namespace
}  // namespace pharos::dns
