// Caches the channels (communicators and point-to-point connections) of jobs simulated on one
// fabric, for later jobs with the same communicators. Plans with the same rank grid differ in what
// they send but not in who sends to whom, so link loads and rank equivalence are computed once for
// all of them.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "sim/engine/channels.h"

namespace stepcast {

class KnownChannels {
 public:
  /// Returns the fabric of the first `num_gpus` GPUs of `topology`, with the channels that earlier
  /// simulations have found on it. The latest few fabrics are kept, because searches, fits and the
  /// predictions of their results simulate the same ranks many times. It is for one thread only.
  static std::shared_ptr<KnownChannels> of(const Topology& topology, std::int64_t num_gpus);

  /// `scale` is that of all jobs, if they are tiles of larger ones.
  explicit KnownChannels(Fabric fabric, GroupScale scale = {})
      : fabric_(std::move(fabric)), scale_(scale) {}

  const Fabric& fabric() const { return fabric_; }

  /// Returns the job's channels from the cache, or computes them with find_channels(). The cache is
  /// bypassed if `fabric` is not the object that fabric() returns.
  std::shared_ptr<const JobChannels> find(const Job& job, const std::vector<ProgramIndex>& programs,
                                          const JobOps& ops, const Fabric& fabric,
                                          const SimulateOptions& options);

 private:
  /// Cache key that encodes who communicates with whom in a job. Jobs with equal keys get equal
  /// results from find_channels().
  using Key = std::vector<std::uint32_t>;
  static Key key_of(const Job& job, const std::vector<ProgramIndex>& programs, const JobOps& ops,
                    const SimulateOptions& options);

  Fabric fabric_;
  std::optional<FabricCache> cache_;
  GroupScale scale_;
  Bytes size_{};
  std::map<Key, std::shared_ptr<const JobChannels>> known_;
};

}  // namespace stepcast
