#include "http/api/key_watchers.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "base/random.h"
#include "cluster/catalog/key_access.h"
#include "http/api/key_stream.h"
#include "http/api/read_response.h"
#include "http/server/errors.h"
#include "http/server/room.h"

namespace pharos::http {
namespace {

constexpr absl::Duration kLeaderPoll = absl::Milliseconds(500);
constexpr absl::Duration kLoadingPoll = absl::Milliseconds(20);

// As large_reads.h estimates it. Locks depend on reads of one small key, so the loop encodes those.
size_t CostOfKeyRead(const KeyReading& reading, const kv::Store& store) {
  constexpr size_t kEntryBytes = 256, kSampledMax = kLargeReadBytes / kEntryBytes;
  if (reading.is_one_session) return 0;
  if (reading.kind == KeyReading::Kind::kKey) {
    const kv::Entry* const entry = store.keys.Find(reading.name);
    return entry == nullptr ? 0 : entry->bytes();
  }
  if (reading.kind == KeyReading::Kind::kSessions) return store.sessions.size() * kEntryBytes;
  const kv::EntryList::Span span = store.keys.WithPrefix(reading.name);
  const bool has_values = !reading.list || !reading.list->only_names;
  size_t sampled = 0, bytes = 0;
  for (const kv::EntryRef& entry : store.keys.In(span)) {
    bytes += kEntryBytes + (has_values ? entry->bytes() : entry->key().size());
    if (++sampled == kSampledMax) return bytes / sampled * span.size();
  }
  return bytes;
}

// Requests with the same key may share a response, except a refusal, which names the token.
std::string SharingKey(const Exchange& exchange, const ReadStyle& style) {
  const Access& access = *exchange.access();
  return absl::StrCat(RequestKey(exchange.request(), style.pretty), " ",
                      static_cast<int>(style.consistency), access.secret().empty() ? "-" : "+",
                      access.authorizer().fingerprint());
}

Response WithReadHeaders(ReadResult result, const ReadStyle& style,
                         const cluster::CatalogAccess& catalog) {
  Response response = std::move(result.response);
  if (response.status == 429) return response;
  for (auto& header : ReadHeaders(style, result.index, catalog))
    response.headers.push_back(std::move(header));
  if (result.has_cut) response.headers.emplace_back(kCutHeader, "true");
  return response;
}

// A pin, because a long list takes too long for a guard.
std::shared_ptr<const kv::Store> PinStore(const Published<kv::Store>& published) {
  const auto pin =
      std::make_shared<const Published<kv::Store>::Pin>(Published<kv::Store>::ReadGuard(published));
  return {pin, &**pin};
}

struct ReadingState {
  uint64_t index = 0;
  bool is_missing = false;
};

ReadingState StateIn(const kv::Store& store, const KeyReading& reading) {
  if (reading.kind == KeyReading::Kind::kSessions) return {store.sessions_index, false};
  if (reading.kind == KeyReading::Kind::kPrefix)
    return {store.PrefixIndex(reading.name), store.keys.WithPrefix(reading.name).size() == 0};
  const kv::Entry* const entry = store.keys.Find(reading.name);
  return {entry == nullptr ? store.keys_index : entry->modify_index(), entry == nullptr};
}

// In the pool. It reads the current store, because one from when the read was queued would keep all
// values that have been replaced since.
std::optional<ReadResult> ReadInPool(const Published<kv::Store>& published, const Access& access,
                                     const KeyReading& reading, MemoryShare& share) {
  std::shared_ptr<const kv::Store> store = PinStore(published);
  if (store->is_loading) return std::nullopt;
  ReadResult result;
  result.index = StateIn(*store, reading).index;
  const KeyListSize size =
      reading.list ? MeasureKeyList(*reading.list, *store, access) : KeyListSize();
  if (size.bytes == 0 || size.bytes <= WholeKeyListBytesMax()) {
    // The text then gets its memory at once, and is not copied as it grows.
    if (size.bytes > share.bytes()) (void)share.TryResize(size.bytes);
    result.response = reading.respond(*store, access);
  } else {
    result.store = std::move(store);
    result.stream_bytes = KeyStreamBytes(size);
  }
  result.has_cut = access.TakeHasCut();
  return result;
}

}  // namespace

class KeyWatchers::Round {
 public:
  explicit Round(KeyWatchers& owner)
      : owner_(owner), catalog_(owner.catalog_), store_(PinStore(catalog_.keys()->published())) {}

  const kv::Store& store() const { return *store_; }

  ReadingState StateOf(const KeyReading& reading) {
    if (reading.kind != KeyReading::Kind::kPrefix) return StateIn(*store_, reading);
    const auto [known, is_new] = prefixes_.try_emplace(reading.name);
    if (is_new) known->second = StateIn(*store_, reading);
    return known->second;
  }

  void Respond(const std::shared_ptr<Exchange>& exchange, const KeyReading& reading,
               const ReadStyle& style) {
    if (std::optional<Response> response = MakeIfSmall(exchange, reading, style))
      exchange->Respond(*std::move(response));
  }

  // For a request that has waited, during which its token may have changed.
  void RespondShared(const Waiter& waiter) {
    Exchange& exchange = *waiter.exchange;
    Access& access = *exchange.access();
    const absl::Status known =
        access.Refresh(*Published<registry::Snapshot>::ReadGuard(catalog_.published()));
    if (!known.ok()) return exchange.Respond(ErrorResponse(known));
    const std::string key = SharingKey(exchange, waiter.style);
    const auto found = responses_.find(key);
    if (found != responses_.end()) return exchange.Respond(found->second);
    std::optional<Response> response = MakeIfSmall(waiter.exchange, waiter.reading, waiter.style);
    if (!response) return;
    if (response->status != 403) responses_.emplace(key, *response);
    exchange.Respond(*std::move(response));
  }

 private:
  // Without a result, the request has gone to the pool and is answered later.
  std::optional<Response> MakeIfSmall(const std::shared_ptr<Exchange>& exchange,
                                      const KeyReading& reading, const ReadStyle& style) {
    const Access& access = *exchange->access();
    size_t cost = CostOfKeyRead(reading, *store_);
    // Whether a read is refused does not depend on the store.
    if (cost < kLargeReadBytes || reading.respond({}, access).status == 403) {
      Response response = reading.respond(*store_, access);
      if (response.status == 403) return response;
      cost = response.needed_bytes;
      if (cost == 0) {
        return WithReadHeaders(
            {std::move(response), access.TakeHasCut(), StateOf(reading).index, {}}, style,
            catalog_);
      }
    }
    const Waiter reader{exchange, reading, style};
    owner_.large_reads_.Run(
        {.exchange = exchange,
         .key = SharingKey(*exchange, style),
         .version = {store_->restore_index, std::max(store_->keys_index, store_->sessions_index)},
         .cost = cost,
         .make = [&published = catalog_.keys()->published(), access = exchange->access(),
                  share = exchange->response_share(),
                  reading] { return ReadInPool(published, *access, reading, *share); },
         .done =
             [&owner = owner_, reader](const ReadResult& result) {
               if (result.store != nullptr) return owner.RespondWithStream(reader, result);
               reader.exchange->Respond(WithReadHeaders(result, reader.style, owner.catalog_));
             },
         .retry = [&owner = owner_, reader] { owner.RespondToAll({reader}); }});
    return std::nullopt;
  }

  KeyWatchers& owner_;
  cluster::CatalogAccess& catalog_;
  std::shared_ptr<const kv::Store> store_;
  absl::flat_hash_map<std::string, ReadingState> prefixes_;
  absl::flat_hash_map<std::string, Response> responses_;
};

KeyWatchers::KeyWatchers(Loop& loop, cluster::CatalogAccess& catalog, LargeReads& large_reads,
                         absl::Duration hold)
    : catalog_(catalog),
      large_reads_(large_reads),
      hold_(hold),
      wait_list_(loop, SecureRandomU64(),
                 {.expired = [this](const std::vector<uint64_t>& ids) { WakeExpired(ids); },
                  .gone = [this](uint64_t id) { Take(id); }}),
      leader_timer_(loop.uv()),
      retry_timer_(loop.uv()),
      mailbox_(std::make_shared<LoopMailbox>(loop)),
      subscription_(
          catalog.keys()->Subscribe([this](const kv::Changes& changes) { OnChanges(changes); })) {}

KeyWatchers::~KeyWatchers() {
  catalog_.keys()->waiting() -= waiters_.size();
  subscription_.End();
  mailbox_->Close();
}

void KeyWatchers::Answer(const std::shared_ptr<Exchange>& exchange, const ReadOptions& options,
                         KeyReading reading) {
  if (exchange->gone()) return;
  // Before the store is read, so that no change is missed.
  if (options.index != 0) SetWanted(true);
  Round round(*this);
  if (round.store().is_loading) {
    SetWanted(!waiters_.empty());
    return RetrySoon([=, this] { Answer(exchange, options, reading); });
  }
  if (options.index == 0) return round.Respond(exchange, reading, options);
  const ReadingState state = round.StateOf(reading);
  // A restore can take an index back.
  const bool is_from_before_restore =
      options.index < round.store().restore_index && options.index != state.index;
  if (state.index > options.index || is_from_before_restore) {
    SetWanted(!waiters_.empty());
    return round.Respond(exchange, reading, options);
  }
  if (waiters_.empty()) leader_timer_.Every(kLeaderPoll, [this] { EndWithoutLeader(); });
  exchange->ForgetTheRest();
  ++catalog_.keys()->waiting();
  const uint64_t id = wait_list_.Add(*exchange, options.wait);
  IndexOf(reading.kind)[reading.name].insert(id);
  // A higher index is another cluster's, unless this server may be behind.
  const uint64_t index = options.consistency == Consistency::kStale ? options.index : state.index;
  const uint64_t digest = reading.digest ? reading.digest(round.store()) : 0;
  waiters_.emplace(id, Waiter{exchange, std::move(reading), options, index, state.is_missing,
                              round.store().restore_index, digest});
}

void KeyWatchers::WithStore(std::function<void(const kv::Store&)> read) {
  const Round round(*this);
  if (!round.store().is_loading) return read(round.store());
  RetrySoon([this, read = std::move(read)] { WithStore(read); });
}

void KeyWatchers::RetrySoon(std::function<void()> retry) {
  retries_.push_back(std::move(retry));
  if (retries_.size() > 1) return;
  retry_timer_.Once(kLoadingPoll, [this] {
    for (const auto& each : std::exchange(retries_, {})) each();
  });
}

KeyWatchers::ByName& KeyWatchers::IndexOf(KeyReading::Kind kind) {
  if (kind == KeyReading::Kind::kSessions) return of_sessions_;
  return kind == KeyReading::Kind::kKey ? by_key_ : by_prefix_;
}

KeyWatchers::Waiter KeyWatchers::Take(uint64_t id) {
  wait_list_.Remove(id);
  --catalog_.keys()->waiting();
  Waiter waiter = std::move(waiters_.extract(id).mapped());
  ByName& index = IndexOf(waiter.reading.kind);
  const auto named = index.find(waiter.reading.name);
  named->second.erase(id);
  if (named->second.empty()) index.erase(named);
  if (waiters_.empty()) {
    leader_timer_.Cancel();
    SetWanted(false);
  }
  return waiter;
}

void KeyWatchers::SetWanted(bool wanted) {
  const MutexLock lock(mutex_);
  wanted_ = wanted;
}

void KeyWatchers::OnChanges(const kv::Changes& changes) {
  const MutexLock lock(mutex_);
  if (!wanted_ || changes.empty()) return;
  if (changes_.empty()) LoopMailbox::Post(mailbox_, [this] { WakeChanged(); });
  changes_.Append(changes);
}

std::set<uint64_t> KeyWatchers::Concerned(const kv::Changes& changes) const {
  std::set<uint64_t> ids;
  const auto add_below = [&ids](const ByName& index, std::string_view prefix) {
    for (auto at = index.lower_bound(prefix); at != index.end() && at->first.starts_with(prefix);
         ++at) {
      ids.insert(at->second.begin(), at->second.end());
    }
  };
  // From the longest prefix of the name to the shortest, skipping those that cannot be watched.
  const auto add_above = [&](std::string_view name) {
    for (auto at = by_prefix_.upper_bound(name); at != by_prefix_.begin();) {
      const std::string& candidate = (--at)->first;
      if (name.starts_with(candidate)) {
        ids.insert(at->second.begin(), at->second.end());
        continue;
      }
      name = {name.begin(), std::ranges::mismatch(name, candidate).in1};
      at = by_prefix_.upper_bound(name);
    }
  };
  for (const std::string& key : changes.keys) {
    const auto found = by_key_.find(key);
    if (found != by_key_.end()) ids.insert(found->second.begin(), found->second.end());
    add_above(key);
  }
  for (const std::string& tree : changes.many ? std::vector<std::string>(1) : changes.trees) {
    add_below(by_key_, tree);
    add_below(by_prefix_, tree);
    add_above(tree);
  }
  if (changes.sessions || changes.many) add_below(of_sessions_, "");
  return ids;
}

void KeyWatchers::WakeChanged() {
  kv::Changes changes;
  {
    const MutexLock lock(mutex_);
    std::swap(changes, changes_);
  }
  Round round(*this);
  if (round.store().is_loading) return;  // The next publication concerns all waiters.
  for (const uint64_t id : Concerned(changes)) {
    const auto found = waiters_.find(id);
    if (found == waiters_.end()) continue;
    const Waiter& waiter = found->second;
    const ReadingState state = round.StateOf(waiter.reading);
    const bool has_changed =
        state.index > waiter.index && !(waiter.was_missing && state.is_missing) &&
        (!waiter.reading.digest || waiter.reading.digest(round.store()) != waiter.digest);
    if (has_changed || waiter.restore_index != round.store().restore_index) {
      round.RespondShared(Take(id));
    }
  }
}

void KeyWatchers::WakeExpired(const std::vector<uint64_t>& ids) {
  std::vector<Waiter> expired;
  expired.reserve(ids.size());
  for (const uint64_t id : ids) expired.push_back(Take(id));
  RespondToAll(std::move(expired));
}

void KeyWatchers::RespondWithStream(const Waiter& reader, const ReadResult& result) {
  const auto share = std::make_shared<MemoryShare>(reader.exchange->request().client());
  WaitForRoom(mailbox_, share, result.stream_bytes, [=, this](const absl::Status& room) {
    Exchange& exchange = *reader.exchange;
    if (!room.ok()) return exchange.Respond(ErrorResponse(room));
    Response response = WithReadHeaders(result, reader.style, catalog_);
    response.content_type = "application/json";
    response.body = nullptr;
    response.stream = MakeKeyStream(exchange.loop(), catalog_.keys()->published(),
                                    {.list = *reader.reading.list,
                                     .pretty = reader.style.pretty,
                                     .store = result.store,
                                     .access = exchange.access(),
                                     .share = share});
    exchange.Respond(std::move(response));
  });
}

void KeyWatchers::RespondToAll(std::vector<Waiter> waiters) {
  Round round(*this);
  if (round.store().is_loading) {
    return RetrySoon([this, waiters = std::move(waiters)] { RespondToAll(waiters); });
  }
  for (const Waiter& waiter : waiters) round.RespondShared(waiter);
}

void KeyWatchers::EndWithoutLeader() {
  if (catalog_.last_contact() <= hold_) return;
  std::vector<uint64_t> ids;
  for (const auto& [id, waiter] : waiters_) {
    if (waiter.style.consistency != Consistency::kStale) ids.push_back(id);
  }
  for (const uint64_t id : ids) {
    if (waiters_.contains(id)) Take(id).exchange->Respond(TextResponse(500, "No cluster leader"));
  }
}

}  // namespace pharos::http
