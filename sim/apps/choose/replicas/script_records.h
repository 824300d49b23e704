// Holds the records of one script during a search for a cluster, and predicts the script on any
// cluster from the best of them.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "sim/apps/choose/replicas/replica_search.h"
#include "sim/capture/record.h"
#include "sim/workload/recorded_step.h"

namespace stepcast {

/// What a prediction for a script rests on, from the best evidence to the weakest.
enum class ScriptBasis : std::uint8_t {
  /// A record covers the choice, or the choice is known to be impossible.
  kRecord,
  /// A record was converted from another GPU generation or number of shards.
  kEstimate,
  /// No record shows what the script would do, so the prediction is its best case: it adapts to a
  /// GPU that lacks its dtype, or scales linearly with the GPU count. Bounds are never reported.
  kBound,
  /// Nothing can be predicted without a new capture.
  kUnknown,
};

/// A number of GPUs of one cluster.
struct ScriptChoice {
  std::string name;  ///< as in Offer::topology
  const Topology* topology = nullptr;
  std::int64_t gpus = 0;
};

struct ScriptPrediction {
  ScriptBasis basis{};
  /// The prediction. If the script does not fit in memory, `refused` is set beside `best`. A bound
  /// on another GPU count keeps the count and the batch of its record, and scales the step time.
  ClusterAnswer answer;
  /// The factor by which a new capture might turn out to be faster.
  double possible_speedup = 1;
  bool may_fit = false;  ///< whether a new capture might fit in memory even if this does not
};

class ScriptRecords {
 public:
  /// Starts with the record of `question.scenario`. All arguments must outlive the object.
  ScriptRecords(const OfferQuestion& question, const ReplicaOptions& options,
                const Library& library);

  const Scenario& base() const { return base_; }
  ScriptChoice choice(const Offer& offer, std::int64_t gpus);

  /// Predicts the script for `choice` without a new capture. Makes no estimates if the script
  /// cannot be captured again.
  ScriptPrediction predicted(const ScriptChoice& choice);
  /// Returns why a capture for `choice` would fail, if that is known.
  std::optional<std::string> known_failure(const ScriptChoice& choice) const;

  /// Captures the script for `choice`, after which its basis is kRecord. A failure is remembered,
  /// and rejects the other choices that have the same cause. `remaining` is the number of captures
  /// that the search still expects, including this one.
  void capture(const ScriptChoice& choice, std::size_t remaining);
  /// Captures the script once, and returns the error if that fails. Progress messages show `label`.
  std::optional<Error> try_capture(const ScriptChoice& choice, const std::string& label);

 private:
  struct Source {
    RecordOrigin origin;
    std::string generation;
    Record record;
  };

  void add_source(const std::string& file);
  /// Returns the records, with those whose GPU count is nearest to that of `choice` first.
  std::vector<const Source*> sources_near(const ScriptChoice& choice) const;
  std::string next_label(std::size_t remaining);

  std::vector<std::string> changes_for(const ScriptChoice& choice, const Source& source) const;
  ScriptPrediction simulated(const ScriptChoice& choice, Scenario scenario,
                             ScriptBasis basis) const;
  /// Loads the record as `predict` does. The basis is kUnknown if it does not cover `choice`.
  const ScriptPrediction& from_record(const ScriptChoice& choice, const Source& source);
  const ScriptPrediction& from_estimate(const ScriptChoice& choice, const Source& source);
  ScriptPrediction estimated(const ScriptChoice& choice, const Source& source) const;
  /// Returns whether a bound that scales the record of `source` to `gpus` GPUs is worth a capture.
  bool may_scale(const Source& source, std::int64_t gpus) const;

  const OfferQuestion& question_;
  const ReplicaOptions& options_;
  const Library& library_;
  const Scenario base_;
  std::map<std::string, Topology> topologies_;
  std::vector<Source> sources_;
  std::size_t captures_ = 0;

  /// The reasons why captures have failed, by GPU generation and count. An empty generation or a
  /// count of 0 matches any.
  std::map<std::pair<std::string, std::int64_t>, std::string> failures_;
  bool has_failed_count_ = false;
  std::optional<std::string> single_gpu_reason_;  ///< set if the script cannot use several GPUs

  /// Predictions by the cluster's name, the GPU count and the record's file.
  using Cache = std::map<std::tuple<std::string, std::int64_t, std::string>, ScriptPrediction>;
  Cache recorded_, estimated_;
};

}  // namespace stepcast
