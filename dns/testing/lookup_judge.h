// For tests: runs each lookup of a site's programs through the agent and through the reference, and
// judges the two. The figures are the rules' own, so that they do not follow the forwarder's.
#pragma once

#include <array>
#include <deque>
#include <set>

#include "absl/strings/str_replace.h"
#include "dns/testing/simulated_node.h"
#include "dns/testing/simulated_site.h"
#include "dns/testing/stub_resolver.h"

namespace pharos::dns {

struct SimulatedProgram {
  std::string name;  // A `*` stands for a new number in each lookup.
  absl::Duration pause = absl::Seconds(6);
  Stub stub = {};
  absl::Duration from = {};
  bool behind_dnsmasq = false;
  bool overlaps = false;  // The pause counts from a lookup's beginning, not from its end.
};

class LookupJudge {
 public:
  explicit LookupJudge(Site site, uint64_t seed = 0)
      : site_(std::move(site)),
        simulation_({{}, {}, {}}, {}, seed),
        node_(simulation_, {{"web", "198.51.100.1"}, {"files", "files.cloud.example"}}) {
    ResolverOptions& options = simulation_.options();
    ForwardZone& zone = options.forward_zones.emplace_back();
    zone.domain = *Name::FromText("lan.");
    zone.upstreams = {options.upstreams[Site::kZoneServer]};
    options.upstreams.resize(site_.has_second ? 2 : 1);
    options.upstream_timeout = Site::kTimeout;
    options.loop_token = "0123456789abcdef";
    simulation_.forwarder().Configure(options);
    for (const Site::Server server : {Site::kFirst, Site::kSecond, Site::kZoneServer}) {
      simulation_.upstream(server).serve = std::bind_front(&LookupJudge::Serve, this, server);
    }
  }

  // Fails the test once for each rule that is broken. Returns how many lookups found no address.
  int Run(const std::vector<SimulatedProgram>& programs, absl::Duration length) {
    length_ = length;
    for (const SimulatedProgram& program : programs) Schedule(program, program.from);
    while (now() < length || running_ > 0) simulation_.Wait(absl::Seconds(1));
    simulation_.Finish();
    EXPECT_EQ(node_.waiting(), 0u) << "clients without an answer";
    int failed = 0;
    for (const Lookup& lookup : lookups_) {
      Judge(lookup);
      failed += lookup.ours.address.empty();
    }
    return failed;
  }

 private:
  using Fault = Site::Fault;

  // Between the agent and one server.
  struct Contact {
    bool has_replied = false;
    absl::Duration silent_since = absl::InfiniteDuration();
  };

  struct Lookup {
    std::string name;
    absl::Duration began;
    bool was_cached = false;  // The program has resolved the name, with an answer to every query.
    StubLookup::Result ours = {}, reference = {};
    int unanswered = 0;
    bool bridges = false;
    bool has_servfail = false;
    bool may_find_down = false;  // A stall is part of a silence that is long enough for that.
    // The questions on which a stall outlasts the timeout, on each side.
    std::set<std::string> timeouts = {}, reference_timeouts = {};
    absl::Duration case_checks =
        {};  // What it may cost to repeat denials in the client's spelling.
    std::string trace = {};
  };

  void Judge(const Lookup& lookup) {
    const StubLookup::Result &ours = lookup.ours, &reference = lookup.reference;
    const auto require = [&](bool holds, const std::string& rule) {
      if (holds || !broken_.insert(rule).second) return;
      ADD_FAILURE() << "Broken rule: " << rule << "\n"
                    << lookup.name << " at " << lookup.began << " took " << ours.took
                    << ", and with the reference " << reference.took << lookup.trace;
    };
    require(!lookup.was_cached || !ours.address.empty(), "a cached name resolves");
    if (lookup.bridges || lookup.may_find_down || MeetsChange(lookup)) return;
    // The two sides may send a query at different times, so that only ours is too early.
    if (!std::ranges::includes(lookup.reference_timeouts, lookup.timeouts)) return;
    require(reference.address.empty() || ours.address == reference.address,
            "a lookup finds what the reference finds");
    absl::Duration took = ours.took - lookup.case_checks;
    for (const auto& [fault, when] : lost_) {
      if (when + Site::kTimeout >= lookup.began && when <= lookup.began + ours.took)
        took -= Site::kTimeout;
    }
    if (!reference.address.empty()) {
      // After a timeout, glibc skips the rest of its search list. After a quicker SERVFAIL it does
      // not.
      if (lookup.has_servfail && ours.names_tried > reference.names_tried)
        took -= Site::kTimeout * (ours.names_tried - reference.names_tried);
      require(took <= reference.took, "a lookup succeeds no later");
    } else if (ours.address.empty() && ours.names_tried <= reference.names_tried) {
      require(took <= reference.took, "a lookup fails no later");
    }
    require(
        !IsOnlyFirstLongDead(lookup.began) || took <= absl::Milliseconds(550) * ours.names_tried,
        "a dead first recursor costs little");
  }

  // A fault that begins during a lookup may hit only one side. Its effect may outlast it by 5 s,
  // unless it is a stall.
  bool MeetsChange(const Lookup& lookup) const {
    const absl::Duration ended = lookup.began + lookup.ours.took;
    return std::ranges::any_of(site_.faults, [&](const Fault& fault) {
      if (fault.kind == Fault::kLosesPacket) return false;
      if (lookup.began < fault.from && fault.from <= ended) return true;
      return fault.kind != Fault::kStalled &&
             fault.until <= lookup.began + std::max(lookup.ours.took, lookup.reference.took) &&
             lookup.began < fault.until + absl::Seconds(5);
    });
  }

  bool IsOnlyFirstLongDead(absl::Duration when) const {
    bool is_dead = false;
    for (const Fault& fault : site_.faults) {
      if (when < fault.from || when >= fault.until) continue;
      if (fault.server != Site::kFirst && fault.kind != Fault::kForwardsBack) return false;
      is_dead |= fault.is_dead() && when - FailingSince(fault, Name()) >= absl::Seconds(11);
    }
    return is_dead && site_.has_second;
  }

  // A dead server fails as a whole, and any other for a name, or for a domain with three such
  // names.
  using Failure = std::pair<const Fault*, std::string>;
  static Failure FailureOf(const Fault& fault, const Name& qname) {
    return {&fault, fault.is_dead() ? "" : qname.Parent().Lower().ToText()};
  }
  absl::Duration FailingSince(const Fault& fault, const Name& qname) const {
    const auto found = failing_since_.find(FailureOf(fault, qname));
    if (found == failing_since_.end()) return now();
    absl::Duration since = now();
    for (const auto& [name, first] : found->second) {
      if (fault.is_dead() || found->second.size() >= 3 || name == qname)
        since = std::min(since, first);
    }
    return since;
  }

  // Where the reference gives up, the agent may wait for a server that has only just begun to fail.
  void NoteExceptions(Lookup& lookup, const UpstreamQuestion& question) {
    const Site::Reference reference = site_.AskReference(question, now());
    // The waits for an alias and for its target add up, and may outlast the client.
    std::set<std::string> ignored;
    for (const auto& [qname, reply] : reference.replies) {
      if (reply.kind == Site::Reply::kSilence || reply.stall != nullptr)
        ignored.insert(qname.Lower().ToText());
      if (ignored.size() > 1) lookup.was_cached = false;
      if (question.qtype == RrType::kA && reply.kind != Site::Reply::kRecords)
        lookup.case_checks += reply.delay - reply.queued;
      NoteStall(lookup, {qname, question.qtype}, reply);
      if (reply.is_usable() || reference.replies.back().second.is_usable() ||
          reply.fault->kind == Fault::kRefusesNames)
        continue;
      const absl::Duration limit = absl::Seconds(reply.kind == Site::Reply::kSilence ? 12 : 10);
      if (now() - FailingSince(*reply.fault, qname) > limit) continue;
      lookup.bridges = true;
      bridges_until_ = now() + absl::Milliseconds(4500);
    }
  }

  void NoteStall(Lookup& lookup, const UpstreamQuestion& question, const Site::Reply& reply) {
    // The result of a timeout may be given to other clients for 5 s.
    const std::string text = QuestionText(question);
    if (IsStallTimeout(reply)) timed_out_[text] = now();
    if (timed_out_.contains(text) && now() < timed_out_[text] + absl::Seconds(5))
      lookup.timeouts.insert(text);
    if (reply.stall == nullptr) return;
    const Contact& contact = contacts_[reply.stall->server];
    lookup.may_find_down |= reply.stall->until - contact.silent_since >=
                            (contact.has_replied ? absl::Seconds(9) : Site::kTimeout);
  }

  static bool IsStallTimeout(const Site::Reply& reply) {
    return reply.stall != nullptr && reply.fault == reply.stall;
  }

  // An answer of the preferred server is held from the end of its check for letter case until it
  // may be prefetched. That of another server is an effect of a failure.
  void JudgeUpstreamQuery(Site::Server server, const UpstreamQuestion& question,
                          const Site::Reply& reply) {
    // Denials are evicted when a recursor seems to be case-sensitive.
    for (const UpstreamHandle& upstream : simulation_.forwarder().upstreams()) {
      if (upstream->case_sensitivity().IsSensitive(simulation_.now())) return;
    }
    auto& [from, until] = held_[QuestionText(question)];
    if (from < now() && now() < until && broken_.insert("held").second) {
      ADD_FAILURE() << "Broken rule: a held answer is not asked for again\n"
                    << QuestionText(question) << " at " << now() << ", held since " << from;
    }
    if (reply.stall != nullptr && now() <= from) from += Site::kTimeout;  // The check is queued.
    if (now() < until || !reply.is_usable() || server == Site::kSecond) return;
    if (reply.delay >= Site::kTimeout) return;
    if (site_.IsDoubted(server, reply) && reply.answer.rcode == Rcode::kNxDomain) return;
    // A server that stops before it has replied leaves us nothing to hold.
    if (!site_.ReplyOf(server, question, now() + reply.delay).is_usable()) return;
    const absl::Duration ttl = absl::Seconds(site_.ttl_s);
    from = now() + reply.delay * 2;
    if (site_.IsDoubted(server, reply)) from += Site::kTimeout;  // It waits for the second.
    until = now() + ttl - std::max(ttl / 10, absl::Seconds(2));
  }

  // After a server's outage, nobody knows which names were failing for a reason of their own.
  void NoteReply(Site::Server server) {
    const bool ends_outage = std::ranges::any_of(site_.faults, [&](const Fault& fault) {
      const bool hides_server =
          fault.is_dead() || fault.kind == Fault::kStalled || fault.kind == Fault::kNoUplinkNoChaos;
      return fault.server == server && hides_server &&
             contacts_[server].silent_since < fault.until && fault.until <= now();
    });
    if (ends_outage) {
      std::erase_if(failing_since_,
                    [server](const auto& each) { return each.first.first->server == server; });
    }
    contacts_[server] = {.has_replied = true};
  }

  void Serve(Site::Server server, const UpstreamQuestion& question,
             const Simulated::Respond& send) {
    Contact& contact = contacts_[server];
    contact.silent_since = std::min(contact.silent_since, now());
    const auto respond = [this, server, send](const UpstreamAnswer* answer) {
      if (answer != nullptr) NoteReply(server);
      send(answer);
    };
    for (const Fault& fault : site_.faults) {
      const bool may_lose = fault.kind == Fault::kLosesPacket && fault.server == server;
      if (may_lose && now() >= fault.from && lost_.emplace(&fault, now()).second) {
        held_.erase(QuestionText(question));  // It may be the check that is lost.
        return;
      }
    }
    const Site::Reply reply = site_.ReplyOf(server, question, now());
    if (question.qtype == RrType::kA || question.qtype == RrType::kAaaa) {
      JudgeUpstreamQuery(server, question, reply);
      // While a loop is assumed to last, silence is expected and tells nothing.
      const bool is_expected = server == Site::kFirst && reply.fault != nullptr &&
                               reply.fault->kind == Fault::kSilent &&
                               simulation_.forwarder().upstreams()[0]->HasAnyLoop();
      if (reply.fault != nullptr && !is_expected)
        failing_since_[FailureOf(*reply.fault, question.qname)].emplace(question.qname, now());
    }
    if (reply.kind != Site::Reply::kSilence) {
      const bool is_stopped = reply.fault != nullptr && reply.fault->kind == Fault::kStopped;
      simulation_.After(reply.delay, [=] { respond(is_stopped ? nullptr : &reply.answer); });
    } else if (reply.fault->kind == Fault::kForwardsBack) {
      simulation_.After(reply.queued + absl::Milliseconds(1), [=, this] {
        agent_(question, [respond](const UpstreamAnswer& answer) { respond(&answer); });
      });
    }
  }

  void Schedule(const SimulatedProgram& program, absl::Duration delay) {
    if (now() + delay < length_) simulation_.After(delay, [this, &program] { LookUp(program); });
  }

  void LookUp(const SimulatedProgram& program) {
    const std::string name =
        absl::StrReplaceAll(program.name, {{"*", absl::StrCat(lookups_.size())}});
    Lookup& lookup = lookups_.emplace_back(Lookup{name, now(), cached_.contains({&program, name})});
    const auto begin = [&](const NameServer& server, const StubLookup::Done& done) {
      ++running_;
      std::make_shared<StubLookup>(simulation_, program.stub, server, done)->Begin(name);
    };
    begin(ObservedReference(program.behind_dnsmasq ? reference_dnsmasq_ : reference_, lookup),
          [this, &lookup](const auto& result) {
            --running_;
            lookup.reference = result;
          });
    begin(Observed(program.behind_dnsmasq ? agent_dnsmasq_ : agent_, lookup),
          [this, &lookup, &program](const auto& result) {
            --running_;
            lookup.ours = result;
            if (!result.address.empty() && lookup.unanswered == 0)
              cached_.emplace(&program, lookup.name);
            if (!program.overlaps) Schedule(program, program.pause);
          });
    if (program.overlaps) Schedule(program, program.pause);
  }

  NameServer ObservedReference(const NameServer& server, Lookup& lookup) {
    return [this, &server, &lookup](const UpstreamQuestion& question, const Resolver::Done& done) {
      const Site::Reference reference = site_.AskReference(question, now());
      for (const auto& [qname, reply] : reference.replies) {
        const std::string text = QuestionText({qname, question.qtype});
        if (IsStallTimeout(reply)) {
          lookup.reference_timeouts.insert(text);
        } else if (&reply == &reference.replies.front().second) {
          lookup.reference_timeouts.erase(
              text);  // The stub has tried again, this time late enough.
        }
      }
      server(question, done);
    };
  }

  NameServer Observed(const NameServer& server, Lookup& lookup) {
    return [this, &server, &lookup](const UpstreamQuestion& question, const Resolver::Done& done) {
      NoteExceptions(lookup, question);
      ++lookup.unanswered;
      server(question, [=, this, &lookup, asked = now()](const UpstreamAnswer& answer) {
        lookup.unanswered -= IsUsable(answer);
        lookup.has_servfail |= answer.rcode == Rcode::kServFail;
        // The queries that wait have filled dnsmasq.
        if (answer.rcode == Rcode::kRefused && now() <= bridges_until_) {
          lookup.bridges = true;
          lookup.was_cached = false;
        }
        absl::StrAppendFormat(&lookup.trace, "\n  %s from %s to %s: rcode %d, %d records%s",
                              QuestionText(question), absl::FormatDuration(asked),
                              absl::FormatDuration(now()), static_cast<int>(answer.rcode),
                              answer.answer.size(), answer.stale ? ", stale" : "");
        done(answer);
      });
    };
  }

  static std::string QuestionText(const UpstreamQuestion& question) {
    return absl::StrCat(question.qname.Lower().ToText(), "/", static_cast<int>(question.qtype));
  }

  absl::Duration now() const { return simulation_.now() - kStartTime; }

  const Site site_;
  Simulation simulation_;
  SimulatedNode node_;
  NameServer agent_ = std::bind_front(&SimulatedNode::Ask, &node_);
  NameServer reference_ = [this](const UpstreamQuestion& question, const Resolver::Done& done) {
    const Site::Reference result = site_.AskReference(question, now());
    simulation_.After(result.took, std::bind_front(done, result.answer));
  };
  NameServer agent_dnsmasq_ = DnsmasqBefore(agent_), reference_dnsmasq_ = DnsmasqBefore(reference_);
  absl::Duration length_, bridges_until_;
  std::deque<Lookup> lookups_;
  int running_ = 0;
  std::set<std::pair<const SimulatedProgram*, std::string>> cached_;
  std::map<std::string, std::pair<absl::Duration, absl::Duration>> held_;  // By question.
  std::map<Failure, absl::flat_hash_map<Name, absl::Duration>>
      failing_since_;                            // Probes do not count.
  std::map<const Fault*, absl::Duration> lost_;  // When each packet was lost.
  std::map<std::string, absl::Duration>
      timed_out_;  // When each was last asked too early in a stall.
  std::array<Contact, 3> contacts_;
  std::set<std::string> broken_;
};

}  // namespace pharos::dns
