// Caches the channels (communicators and point-to-point connections) of jobs simulated on one
// fabric, for later jobs with the same communicators. Plans with the same rank grid differ in what
// they send but not in who sends to whom, so link loads and rank equivalence are computed once for
// all of them.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "sim/engine/channels.h"

namespace stepcast {

class KnownChannels {
 public:
  /// Returns the job's communicators and connections with their link loads, from the cache if
  /// possible. All calls must use the same fabric, and options that differ only in what is
  /// reported.
  std::shared_ptr<const JobChannels> find(const Job& job, const std::vector<ProgramIndex>& programs,
                                          const JobOps& ops, const Fabric& fabric,
                                          const SimulateOptions& options);

 private:
  /// Cache key that encodes who communicates with whom in a job. Jobs with equal keys get equal
  /// results from find_channels().
  using Key = std::vector<std::uint32_t>;
  static Key key_of(const Job& job, const std::vector<ProgramIndex>& programs, const JobOps& ops);

  std::map<Key, std::shared_ptr<const JobChannels>> known_;
  std::size_t size_ = 0;  ///< total size of the cache, in stored numbers
};

}  // namespace stepcast
