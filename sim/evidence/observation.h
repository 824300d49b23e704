// Measured runs in the form that the evidence needs: the regime of a run, and how its measurements
// compare with its simulation.
#pragma once

#include <array>
#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/json_fields.h"
#include "sim/base/json_writer.h"

namespace stepcast {

/// The properties of a run that its prediction error depends on. All figures are doubles, so that
/// one table describes them; a flag is 0 or 1.
struct Regime {
  std::string model, framework, gpu, cluster;
  std::string source;  ///< where the run is published; empty if it is not

  double gpus = 1, parameters = 1, hidden_size = 1, seq_len = 1, micro_batch_size = 1;
  double tp = 1, pp = 1, cp = 1, ep = 1, zero_stage = 0;
  double experts = 0, low_precision = 0, adapters = 0, offload = 0, recompute = 0;

  /// These are shares of the simulated step: three kinds of kernels, and the exposed communication
  /// inside and between nodes.
  double gemm = 0, attention = 0, memory_bound = 0, node_wait = 0, network_wait = 0;
  double network_load = 0;  ///< the utilization of the busiest link between nodes
  double cpu_load = 0;      ///< the share of the step in which the CPU launches work
  /// The share of the step in which a framework that trains on CPUs dispatches operators. It equals
  /// `cpu_load` if the kernels run on the launching core, and is 0 otherwise. It is a source of
  /// error, because the simulation overlaps that work with the kernels, as on a GPU.
  double dispatch = 0;
  double input_sigma = 0;  ///< the relative uncertainty of the inputs (Report::input_sigma)
  /// The share of the reserved memory that is not resident between the passes.
  double transient_memory = 0;

  /// The user has measured this cluster and stack directly, so published runs do not apply.
  bool is_calibrated = false;
};

struct Observation {
  std::string name;  ///< Among the shipped runs, its first word names the team.
  Regime regime;
  /// The measured throughput. It counts samples for a model that has no tokens.
  double tokens_per_gpu_s = 0;
  /// Measured over simulated step time and peak memory; 0 where nothing was measured.
  double time_ratio = 0, memory_ratio = 0;
  /// The measured step time divided by the run's first prediction, made before the model was
  /// adapted to the run; 0 if unknown. `first_commit` is the commit that made that prediction.
  double first_ratio = 0;
  std::string first_commit = {};
};

/// Returns the team of a run with this name or id: the text before the first "-" or "/".
std::string_view team_of(std::string_view name);

/// A regime as a point. Its coordinates are scaled so that a distance of 1 is about as much as the
/// step from a dense model to MoE, or seven times the GPUs. Distances are Euclidean, with a fixed
/// term for another framework or GPU; observation.cpp has the scales.
class RegimePoint {
 public:
  explicit RegimePoint(const Regime& regime);
  double distance_to(const RegimePoint& other) const;
  /// Returns the distance without the coordinates that depend on the plan.
  double workload_distance_to(const RegimePoint& other) const;
  /// Returns the distance between the layers as one GPU runs them, whatever the size of the job.
  double layer_distance_to(const RegimePoint& other) const;

 private:
  /// The coordinates are grouped in two ways, so that each distance can select its own: whether
  /// they describe the whole job or one layer, and whether the workload or the plan sets them.
  std::array<double, 2> job_workload_;
  std::array<double, 5> layer_workload_;
  std::array<double, 4> job_plan_;
  std::array<double, 6> layer_plan_;
  std::size_t framework_, gpu_;  // hashes of the names of the framework and the GPU

  double squared_names_distance(const RegimePoint& other) const;
};

/// A stack holds at most this many measured runs, since weighing them takes cubic time.
inline constexpr std::size_t kMostOwnRuns = 200;

/// Writes and reads the `measured_runs` of a stack.
void write_observations(JsonWriter& json, std::span<const Observation> runs);
std::vector<Observation> read_observations(const JsonValue& list, Problems& problems);
/// These functions convert measured runs to and from a JSON document, in the format of a stack's
/// `measured_runs`. Parsing throws Error(kInput).
std::string to_json(const std::vector<Observation>& runs);
std::vector<Observation> parse_observations(std::string text);

/// Writes and reads the tab-separated table of the shipped runs. A source that repeats that of the
/// row above is left empty.
std::string observation_table(std::span<const Observation> runs);
std::vector<Observation> read_observation_table(std::string_view text);

}  // namespace stepcast
