#include "dns/forward/upstreams/ignored_domains.h"

#include <algorithm>

#include "absl/hash/hash.h"

namespace pharos::dns {
namespace {

// A name's domain is its parent, but has two or three labels. That separates corp.example.com from
// example.com, and a search list produces only a few of them.
size_t HashOfDomain(Name name) {
  size_t labels = name.CountLabels();
  const size_t kept = labels > 3 ? 3 : 2;
  for (; labels > kept; --labels) name = name.Parent();
  return absl::HashOf(name);
}

}  // namespace

void IgnoredDomains::NoteTimeout(const Name& qname, MonotonicTime sent) {
  const size_t hash = HashOfDomain(qname), name_hash = absl::HashOf(qname);
  auto domain = std::ranges::find(domains_, hash, &Domain::hash);
  if (domain == domains_.end()) {
    domain = domains_.size() < kDomainsMax ? domains_.emplace(domain)
                                           : std::ranges::min_element(domains_, {}, &Domain::last);
    domain->hash = hash;
    domain->last = sent;
    domain->names.clear();
  }
  auto& names = domain->names;
  if (sent > domain->last + kGapMax) names.clear();
  domain->last = std::max(domain->last, sent);
  if (names.size() < kNamesOfDomain &&
      std::ranges::count(names, name_hash, &IgnoredName::hash) == 0)
    names.push_back({name_hash, sent});
}

void IgnoredDomains::Remove(const Name& qname, MonotonicTime now) {
  std::erase_if(domains_, [hash = HashOfDomain(qname), oldest = now - kGapMax](const Domain& each) {
    return each.hash == hash || each.last < oldest;
  });
}

MonotonicTime IgnoredDomains::Find(const Name& qname, MonotonicTime oldest) const {
  const auto domain = std::ranges::find(domains_, HashOfDomain(qname), &Domain::hash);
  if (domain == domains_.end() || domain->last < oldest) return MonotonicTime::InfiniteFuture();
  if (domain->names.size() == kNamesOfDomain) return domain->names.front().since;
  const auto* const name =
      std::ranges::find(domain->names, absl::HashOf(qname), &IgnoredName::hash);
  return name == domain->names.end() ? MonotonicTime::InfiniteFuture() : name->since;
}

}  // namespace pharos::dns
