// What few plans say of their pipeline stages beside how many there are: which layers each one
// holds, how microbatches take turns in its chunks, and an order of passes of one's own.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// What a part of the model holds.
struct PartLayers {
  bool embedding = false;
  std::int64_t layers = 0;
  bool head = false;
  bool operator==(const PartLayers&) const = default;
};

/// A part of a model file that has stages of its own, together with the parts before it.
struct Tower {
  std::string part;
  std::int64_t stages = 1;
};

struct ListedSchedule;

struct StagePlan {
  /// Megatron-LM's pipeline_model_parallel_layout as written, and what it says of each part. Empty:
  /// the rules below, or the stack's stage_balance.
  std::string layout;
  std::vector<PartLayers> parts;
  std::vector<Tower> towers;
  std::optional<std::int64_t> first_stage_layers, last_stage_layers;
  bool embedding_as_layer = false, loss_as_layer = false;

  std::int64_t microbatch_group_size = 0;  ///< of schedule interleaved; 0: pp
  /// The optimizer steps before the norm of all gradients is known, and goes back where that was
  /// wrong (Qi et al. 2023, section 4): stages begin the next step when they have ended this one.
  bool post_validation = false;
  /// Where Plan::schedule is a path (listed_schedule.h).
  std::shared_ptr<const ListedSchedule> schedule;

  bool places_layers() const {
    return !parts.empty() || !towers.empty() || first_stage_layers || last_stage_layers ||
           embedding_as_layer || loss_as_layer;
  }
};

/// What of it holds for any number of stages; null where that is nothing.
std::shared_ptr<const StagePlan> for_any_stages(const std::shared_ptr<const StagePlan>& stages);

/// Reads "Et*3|(tt|)*29L": E embedding, t layer, L loss; | begins the next stage, (..)*n and t*n
/// repeat, commas mean nothing. Throws Error(kInput), kUnsupported for parts that no model here
/// has.
std::vector<PartLayers> read_layout(const std::string& text);

/// The parts that the plan lays out, in their order; empty where it leaves that to stage_balance.
/// `why` is filled where they can't be: a problem of the plan.
std::vector<PartLayers> planned_parts(const Model& model, const Plan& plan, Problem& why);

}  // namespace stepcast
