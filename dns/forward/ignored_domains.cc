#include "dns/forward/ignored_domains.h"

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
  const Domain added{HashOfDomain(qname), sent, sent};
  const auto known = std::ranges::find(domains_, added.hash, &Domain::hash);
  if (known != domains_.end()) {
    if (sent > known->last + kGapMax) known->first = sent;
    known->last = std::max(known->last, sent);
  } else if (domains_.size() < kDomainsMax) {
    domains_.push_back(added);
  } else {
    *std::ranges::min_element(domains_, {}, &Domain::last) = added;
  }
}

void IgnoredDomains::Remove(const Name& qname, MonotonicTime now) {
  std::erase_if(domains_, [hash = HashOfDomain(qname), oldest = now - kGapMax](const Domain& each) {
    return each.hash == hash || each.last < oldest;
  });
}

MonotonicTime IgnoredDomains::FailingSince(const Name& qname, MonotonicTime now) const {
  const auto known = std::ranges::find(domains_, HashOfDomain(qname), &Domain::hash);
  const bool fails = known != domains_.end() && now <= known->last + kGapMax;
  return fails ? known->first : MonotonicTime::InfiniteFuture();
}

bool IgnoredDomains::Contains(const Name& qname, MonotonicTime since) const {
  const auto known = std::ranges::find(domains_, HashOfDomain(qname), &Domain::hash);
  return known != domains_.end() && known->last >= since;
}

size_t IgnoredDomains::Count(MonotonicTime since) const {
  return std::ranges::count_if(domains_,
                               [since](const Domain& each) { return each.last >= since; });
}

}  // namespace pharos::dns
