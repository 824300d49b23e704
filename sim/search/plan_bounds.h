// Lower bounds on a plan's step time and memory, computed without lowering it. README.md has the
// formulas and why the simulated step is never below them.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <string_view>
#include <tuple>
#include <vector>

#include "sim/scenario/scenario.h"
#include "sim/scenario/stage_memory.h"
#include "sim/search/boundary_table.h"
#include "sim/search/idle_network.h"
#include "sim/search/idle_pipeline.h"
#include "sim/search/pass_table.h"
#include "sim/search/update_table.h"

namespace stepcast {

/// The resource that determines a bound.
enum class BoundLine : std::uint8_t {
  kPipeline,  ///< kernels, and collectives that they wait for, along the pipeline
  kData,      ///< transfers between replicas, one after the other
  kHost,      ///< the CPU that issues all ops
};
constexpr std::string_view name_of(BoundLine line) {
  constexpr std::string_view kNames[] = {"pipeline", "data", "host"};
  return kNames[static_cast<std::size_t>(line)];
}

struct PlanBound {
  Seconds step_time;
  BoundLine line{};
  Seconds compute{};        ///< mean kernel time over the ranks; a lower bound too
  double memory_share = 0;  ///< fraction of a rank's memory; maximum of the stages examined
  bool may_fit() const { return memory_share <= kDoesNotFitFrom; }
};

class PlanBounds {
 public:
  /// Keeps a reference to `scenario`, whose own plan is ignored.
  explicit PlanBounds(const Scenario& scenario);
  PlanBounds(const PlanBounds&) = delete;

  /// Returns the bound of a canonical plan that check_plan() allows. It is fastest when plans of
  /// one grid follow one another.
  PlanBound of(const Plan& plan);

  /// Returns a tighter bound of the same plan, or `bound`, by evaluating its passes and the
  /// messages between stages one by one. This costs about as much as a hundred calls of of().
  PlanBound sharpened(const Plan& plan, const PlanBound& bound);

 private:
  /// A virtual stage: its layers by kind.
  struct Part {
    std::uint32_t stage = 0, chunk = 0;
    bool embedding = false, head = false;
    std::size_t first_layer = 0, last_layer = 0;  ///< their kinds
    std::vector<double> layers;                   ///< by kind of part
  };
  struct Cut {
    std::vector<Part> parts;
    std::vector<std::uint32_t> first_part;  ///< of each stage
  };
  /// Chunks whose activations a stage holds at its peak, and the chunk whose backward runs next.
  struct InFlight {
    std::vector<double> of_chunk;
    std::uint32_t next = 0;
  };
  /// Times of one kind of module.
  struct Times {
    std::array<double, kNumPasses> followed{}, last{};  ///< as PassStretches
    double data = 0, busy = 0;                          ///< transfers between replicas; kernels
  };
  struct OfPasses {
    std::vector<Times> kinds;
  };

  /// Times of a virtual stage, by Pass.
  using PartTimes = std::array<double, kNumPasses>;

  void enter_grid(const Plan& plan);
  PlanBound of_partly_recomputed(Plan plan);
  PlanBound of_composed_model(Plan plan);
  const Cut& cut_for(const Plan& plan);
  const InFlight& in_flight(const Plan& plan, std::uint32_t stage, std::int64_t microbatches);
  const OfPasses& times_of(const ModelPasses& passes);
  static PartTimes times_of(const Part& part, const OfPasses& kinds);
  /// Time after the last backward pass.
  struct UpdateTime {
    double kernels = 0, issue = 0;
  };
  UpdateTime time_of_update(const Plan& plan, bool last_stage, double layers);
  void add_issue(const Part& part, const ModelPasses& passes, PipelineTimes& times) const;
  PlanBound time_bound(const Plan& plan, const ModelPasses& passes, const Cut& cut, double count);
  double memory_share(const Plan& plan, const ModelPasses& passes, const Cut& cut,
                      std::int64_t count);
  double share_of(double resident, double moving) const;

  const Scenario& scenario_;
  const std::vector<CostModel> models_;
  const std::vector<std::uint32_t> order_;  ///< kinds of the model's parts
  const bool saves_more_;                   ///< the stack may need less transient memory
  PassTable passes_;
  UpdateTable updates_;
  BoundaryTable boundaries_;
  IdleNetwork network_;
  const double per_microbatch_;  ///< CPU time
  std::map<std::tuple<std::int64_t, std::int64_t, bool>, Cut> cuts_;
  std::map<std::tuple<std::string, std::int64_t, std::int64_t, std::uint32_t, std::int64_t>,
           InFlight>
      in_flight_;
  // Caches for the current grid:
  std::map<const ModelPasses*, OfPasses> times_;
  std::map<std::tuple<std::int64_t, bool, bool, bool, double>, UpdateTime> update_times_;
};

}  // namespace stepcast
