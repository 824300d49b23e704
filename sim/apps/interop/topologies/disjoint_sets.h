// Boost's union-find structure over the integers 0 to size - 1.
#pragma once

#include <boost/iterator/counting_iterator.hpp>
#include <boost/pending/disjoint_sets.hpp>
#include <cstddef>

namespace stepcast {

using DisjointSets = boost::disjoint_sets_with_storage<>;
using SetMember = boost::counting_iterator<std::size_t>;

inline bool is_one_set(DisjointSets& sets) {
  return sets.count_sets(SetMember(0), SetMember(sets.parents().size())) <= 1;
}

/// Makes each set's smallest element its representative, whatever the order of the unions was.
inline void represent_by_smallest(DisjointSets& sets) {
  sets.compress_sets(SetMember(0), SetMember(sets.parents().size()));
  sets.normalize_sets(SetMember(0), SetMember(sets.parents().size()));
}

}  // namespace stepcast
