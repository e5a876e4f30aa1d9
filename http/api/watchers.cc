#include "http/api/watchers.h"

#include <algorithm>
#include <array>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "http/api/read_response.h"
#include "http/server/errors.h"

namespace pharos::http {
namespace {

// One change can wake many different small reads. Past this cost, the rest go to the pool.
constexpr size_t kRoundCostMax = size_t{2} << 20;

std::atomic<uint64_t> last_round_id = 0;

ResponseCache::Version VersionOf(const Reading& reading, const registry::Snapshot& snapshot,
                                 uint64_t index) {
  if (reading.sharing == Sharing::kWhileSameIndex) return {snapshot.epoch(), index};
  return {snapshot.identity(), 0};
}

// Whether an answer names nothing at all, however it is indented.
bool IsNothing(std::string_view json) {
  constexpr std::array<std::string_view, 4> kNothing = {"[]", "{}", "null",
                                                        R"({"Node":null,"Services":null})"};
  constexpr size_t kOctetsMax = 80;
  if (json.size() > kOctetsMax) return false;
  std::string compact(json);
  absl::StrReplaceAll({{" ", ""}, {"\n", ""}}, &compact);
  return std::find(kNothing.begin(), kNothing.end(), compact) != kNothing.end();
}

}  // namespace

Watchers::Watchers(Loop& loop, cluster::CatalogAccess& catalog, CacheMarks& cache_marks,
                   LargeReads& large_reads, uint64_t seed)
    : catalog_(catalog),
      cache_marks_(cache_marks),
      large_reads_(large_reads),
      feed_(loop, catalog, [this](const std::set<Topic>& topics) { WakeChanged(topics); }),
      wait_list_(loop, seed,
                 {.expired = [this](const std::vector<uint64_t>& ids) { WakeExpired(ids); },
                  .gone = [this](uint64_t id) { Remove(id); }}) {}

WatcherCounters Watchers::counters() const {
  WatcherCounters counters = counters_;
  counters.encoded = encoded_;
  counters.cached_bytes = cache_.bytes();
  return counters;
}

void Watchers::Answer(const std::shared_ptr<Exchange>& exchange, const ReadOptions& options,
                      Reading reading) {
  ++counters_.asked;
  reading.access = exchange->access();
  if (options.index > 0) {
    // From here on changes are told, so none can come between reading the index and waiting.
    feed_.Want(true);
  }
  uint64_t read_index = 0;
  {
    Round round(catalog_);
    if (options.index > 0) read_index = reading.index(*round.snapshot);
    if (options.index == 0 || read_index > options.index) {
      return Respond(exchange, reading, options, round);
    }
  }
  exchange->ForgetTheRest();
  const uint64_t id = wait_list_.Add(*exchange, options.wait);
  for (const Topic& topic : reading.topics) by_topic_[topic].insert(id);
  waiters_.emplace(id, std::make_unique<Waiter>(Waiter{.exchange = exchange,
                                                       .reading = std::move(reading),
                                                       .style = options,
                                                       .index = options.index,
                                                       .read_index = read_index}));
  ++counters_.waiting;
}

void Watchers::Remove(uint64_t id) {
  const auto found = waiters_.find(id);
  if (found == waiters_.end()) return;
  for (const Topic& topic : found->second->reading.topics) {
    const auto ids = by_topic_.find(topic);
    ids->second.erase(id);
    if (ids->second.empty()) by_topic_.erase(ids);
  }
  wait_list_.Remove(id);
  waiters_.erase(found);
  --counters_.waiting;
  if (waiters_.empty()) feed_.Want(false);
}

void Watchers::WakeChanged(const std::set<Topic>& topics) {
  std::set<uint64_t> ids;
  for (const Topic& topic : topics) {
    const auto found = by_topic_.find(topic);
    if (found != by_topic_.end()) ids.insert(found->second.begin(), found->second.end());
  }
  Round round(catalog_);
  for (const uint64_t id : ids) {
    const auto found = waiters_.find(id);
    if (found == waiters_.end()) continue;
    const Waiter& waiter = *found->second;
    const uint64_t index = waiter.reading.index(*round.snapshot);
    if (index >= waiter.read_index && index <= waiter.index) continue;
    ++counters_.woken;
    const Waiter woken = waiter;
    Remove(id);
    Respond(woken.exchange, woken.reading, woken.style, round);
  }
}

void Watchers::WakeExpired(const std::vector<uint64_t>& ids) {
  Round round(catalog_);
  for (const uint64_t id : ids) {
    const Waiter waiter = *waiters_.at(id);
    ++counters_.timed_out;
    Remove(id);
    Respond(waiter.exchange, waiter.reading, waiter.style, round);
  }
}

void Watchers::Respond(const std::shared_ptr<Exchange>& exchange, const Reading& reading,
                       const ReadStyle& style, Round& round) {
  const registry::Snapshot& snapshot = *round.snapshot;
  Access& access = *reading.access;
  if (const absl::Status known = access.Refresh(snapshot); !known.ok()) {
    return exchange->Respond(ErrorResponse(known));
  }
  const Request& request = exchange->request();
  // Only a request with a token is told that something was left out.
  const std::string viewer = reading.sharing == Sharing::kNone ? "token " + access.secret()
                             : access.secret().empty() ? "- " + access.authorizer().fingerprint()
                                                       : "+ " + access.authorizer().fingerprint();
  const std::string key = absl::StrCat(RequestKey(request, style.pretty), " ", viewer);
  const uint64_t index = reading.index(snapshot);
  const ResponseCache::Version version = VersionOf(reading, snapshot, index);
  const auto found = round.encoded.find(key);
  if (const EncodedBody* const known =
          found != round.encoded.end() ? &found->second : cache_.Find(key, version)) {
    // Without room to send it, the read waits below like one that is not cached.
    if (const auto held = known->body->Hold(request.client());
        held != nullptr || known->body->is_small()) {
      return Send(*exchange, style,
                  {{200, "application/json", {}, known->body}, known->has_cut, index, version});
    }
  }

  // Distances change without a change of the catalog.
  const bool may_cache = reading.sharing != Sharing::kNone && !request.HasParameter("near");
  size_t cost = reading.cost == nullptr ? 0 : reading.cost(snapshot);
  if (cost < kLargeReadBytes && round.cost + cost <= kRoundCostMax) {
    round.cost += cost;
    ReadResult result = Encode(reading, style.pretty, snapshot, exchange->response_share());
    if (result.response.status == 200) round.encoded[key] = {result.response.body, result.has_cut};
    if (may_cache) Cache(key, result);
    cost = result.response.needed_bytes;
    if (cost == 0) return Send(*exchange, style, std::move(result));
  }
  if (round.id == 0) round.id = ++last_round_id;
  const auto pin = std::make_shared<const Published<registry::Snapshot>::Pin>(round.snapshot);
  large_reads_.Run(
      {.exchange = exchange,
       .key = absl::StrCat(may_cache ? 0 : round.id, " ", key),
       .version = version,
       .cost = cost,
       .make = [this, reading, pretty = style.pretty, pin,
                share =
                    exchange->response_share()] { return Encode(reading, pretty, **pin, share); },
       .done =
           [this, exchange, style, key, may_cache](const ReadResult& result) {
             if (may_cache) Cache(key, result);
             Send(*exchange, style, result);
           },
       .retry =
           [this, exchange, reading, style] {
             Round next(catalog_);
             Respond(exchange, reading, style, next);
           }});
}

ReadResult Watchers::Encode(const Reading& reading, bool pretty, const registry::Snapshot& snapshot,
                            std::shared_ptr<MemoryShare> share) {
  JsonWriter json(pretty ? JsonWriter::Style::kIndented : JsonWriter::Style::kCompact);
  json.DrawOn(std::move(share));
  const absl::Status written = reading.write(snapshot, json);
  if (written.ok()) ++encoded_;
  const uint64_t index = reading.index(snapshot);
  return {.response = written.ok() ? JsonResponse(json) : ErrorResponse(written),
          .has_cut = reading.access->TakeHasCut(),
          .index = index,
          .version = VersionOf(reading, snapshot, index)};
}

void Watchers::Cache(const std::string& key, const ReadResult& result) {
  if (result.response.status != 200) return;
  cache_.Insert(key, result.version, {result.response.body, result.has_cut});
}

void Watchers::Send(Exchange& exchange, const ReadStyle& style, ReadResult result) {
  Response& response = result.response;
  // Whoever has heard of no leader since the start cannot say that there is nothing.
  if (!catalog_.has_leader() && !catalog_.freshness().was_current() &&
      (response.status == 200 ? IsNothing(response.body->plain()) : response.status == 404)) {
    return exchange.Respond(ErrorResponse(absl::UnavailableError("No cluster leader")));
  }
  if (response.status != 200) return exchange.Respond(std::move(response));
  response.headers = ReadHeaders(style, result.index, catalog_);
  if (result.has_cut) response.headers.emplace_back(kCutHeader, "true");
  if (style.cached) {
    const bool cut_off = !catalog_.has_leader();
    const std::string key = RequestKey(exchange.request(), style.pretty);
    const bool hit = (cache_marks_.WasAsked(key) || cut_off) && !style.must_revalidate;
    response.headers.emplace_back("X-Cache", hit ? "HIT" : "MISS");
    const int64_t age_s = cut_off ? absl::ToInt64Seconds(catalog_.last_contact()) : 0;
    if (hit) response.headers.emplace_back("Age", absl::StrCat(age_s));
  }
  exchange.Respond(std::move(response));
}

}  // namespace pharos::http
