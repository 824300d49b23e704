// Rarely used pipeline settings: the layers of each stage, how microbatches are interleaved across
// its chunks, and a custom schedule.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// The contents of a virtual stage.
struct PartLayers {
  bool embedding = false;
  std::int64_t layers = 0;
  bool head = false;
  bool operator==(const PartLayers&) const = default;
};

/// A part of a model file that, together with the parts before it, has dedicated stages.
struct Tower {
  std::string part;
  std::int64_t stages = 1;
};

struct ListedSchedule;

struct StagePlan {
  /// Megatron-LM's pipeline_model_parallel_layout, as written and parsed. If it is empty, the
  /// fields below or the stack's stage_balance apply.
  std::string layout;
  std::vector<PartLayers> parts;
  std::vector<Tower> towers;
  std::optional<std::int64_t> first_stage_layers, last_stage_layers;
  bool embedding_as_layer = false, loss_as_layer = false;

  std::int64_t microbatch_group_size = 0;  ///< for schedule interleaved; 0: pp
  /// The optimizer steps before the global gradient norm is known, and rolls back if necessary (Qi
  /// et al. 2023, section 4), so each stage begins the next step as soon as it finishes this one.
  bool post_validation = false;
  /// Set if Plan::schedule is a path (listed_schedule.h).
  std::shared_ptr<const ListedSchedule> schedule;

  bool places_layers() const {
    return !parts.empty() || !towers.empty() || first_stage_layers || last_stage_layers ||
           embedding_as_layer || loss_as_layer;
  }
};

/// Returns the settings that do not depend on the number of stages, or null if there are none.
std::shared_ptr<const StagePlan> for_any_stages(const std::shared_ptr<const StagePlan>& stages);

/// Parses "Et*3|(tt|)*29L": E is the embedding, t a layer and L the loss; | begins the next stage,
/// (..)*n and t*n repeat, and commas are ignored. Throws Error(kInput), or Error(kUnsupported) for
/// layer types that are not supported.
std::vector<PartLayers> read_layout(const std::string& text);

/// Returns the virtual stages that the plan lays out, in order, or nothing if it leaves that to
/// stage_balance. Sets `why` if the layout is invalid.
std::vector<PartLayers> planned_parts(const Model& model, const Plan& plan, Problem& why);

}  // namespace stepcast
