#include "http/api/watchers.h"

#include <algorithm>
#include <array>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "base/status_macros.h"
#include "http/api/read_response.h"
#include "http/server/errors.h"

namespace pharos::http {
namespace {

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
                   uint64_t seed)
    : catalog_(catalog),
      cache_marks_(cache_marks),
      feed_(loop, catalog, [this](const std::set<Topic>& topics) { WakeChanged(topics); }),
      wait_list_(loop, seed,
                 {.expired = [this](const std::vector<uint64_t>& ids) { WakeExpired(ids); },
                  .gone = [this](uint64_t id) { Remove(id); }}) {}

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
    const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
    if (options.index > 0) read_index = reading.index(*snapshot);
    if (options.index == 0 || read_index > options.index) {
      Encoded encoded;
      return Respond(*exchange, reading, options, *snapshot, encoded);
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
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
  Encoded encoded;
  for (const uint64_t id : ids) {
    const auto found = waiters_.find(id);
    if (found == waiters_.end()) continue;
    const Waiter& waiter = *found->second;
    const uint64_t index = waiter.reading.index(*snapshot);
    if (index >= waiter.read_index && index <= waiter.index) continue;
    ++counters_.woken;
    const Waiter woken = waiter;
    Remove(id);
    Respond(*woken.exchange, woken.reading, woken.style, *snapshot, encoded);
  }
}

void Watchers::WakeExpired(const std::vector<uint64_t>& ids) {
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
  Encoded encoded;
  for (const uint64_t id : ids) {
    const Waiter waiter = *waiters_.at(id);
    ++counters_.timed_out;
    Remove(id);
    Respond(*waiter.exchange, waiter.reading, waiter.style, *snapshot, encoded);
  }
}

absl::StatusOr<EncodedBody> Watchers::Encode(const Request& request, const Reading& reading,
                                             const ReadStyle& style,
                                             const registry::Snapshot& snapshot, Encoded& encoded) {
  const Access& access = *reading.access;
  // Distances change without a change of the catalog.
  const Sharing sharing = request.HasParameter("near") ? Sharing::kNone : reading.sharing;
  // Only a request with a token is told that something was left out.
  const std::string viewer = sharing == Sharing::kNone ? "token " + access.secret()
                             : access.secret().empty() ? "- " + access.authorizer().fingerprint()
                                                       : "+ " + access.authorizer().fingerprint();
  const std::string key = absl::StrCat(RequestKey(request, style.pretty), " ", viewer);
  if (const auto found = encoded.find(key); found != encoded.end()) return found->second;
  const ResponseCache::Version version =
      sharing == Sharing::kWhileSameIndex
          ? ResponseCache::Version(snapshot.epoch(), reading.index(snapshot))
          : ResponseCache::Version(snapshot.identity(), 0);
  if (const EncodedBody* const cached = cache_.Find(key, version)) return *cached;

  JsonWriter json(style.pretty ? JsonWriter::Style::kIndented : JsonWriter::Style::kCompact);
  RETURN_IF_ERROR(reading.write(snapshot, json));
  ++counters_.encoded;
  const EncodedBody body{std::make_shared<const Body>(json.Take()), access.TakeHasCut()};
  if (sharing != Sharing::kNone) cache_.Insert(key, version, body);
  counters_.cached_bytes = cache_.bytes();
  return encoded[key] = body;
}

void Watchers::Respond(Exchange& exchange, const Reading& reading, const ReadStyle& style,
                       const registry::Snapshot& snapshot, Encoded& encoded) {
  if (const absl::Status known = reading.access->Refresh(snapshot); !known.ok()) {
    return exchange.Respond(ErrorResponse(known));
  }
  const absl::StatusOr<EncodedBody> written =
      Encode(exchange.request(), reading, style, snapshot, encoded);
  // Whoever has heard of no leader since the start cannot say that there is nothing.
  if (!catalog_.has_leader() && !catalog_.freshness().was_current() &&
      (written.ok() ? IsNothing(written->body->plain()) : absl::IsNotFound(written.status()))) {
    return exchange.Respond(ErrorResponse(absl::UnavailableError("No cluster leader")));
  }
  if (!written.ok()) return exchange.Respond(ErrorResponse(written.status()));
  const auto& [body, has_cut] = *written;
  Response response{.status = 200,
                    .content_type = "application/json",
                    .headers = ReadHeaders(style, reading.index(snapshot), catalog_),
                    .body = body};
  if (has_cut) response.headers.emplace_back(kCutHeader, "true");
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
