// Translates the cells of a table of step times ("zero1", "zb-1p") into scenario values, and
// reports why a row cannot be converted. The parsing functions return null or nullopt for
// unrecognized text.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "sim/apps/fit/validation/tables/step_row.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

const Precision* precision_of(const std::string& name);
std::optional<std::int64_t> zero_stage_of(const std::string& sharding);
/// Parses an activation checkpointing mode from a table of step times. Accepts the values of
/// plan.recompute, and the table's names for torchtitan's two selective modes: per-operator
/// checkpointing, and checkpointing of every second layer.
std::optional<RecomputeChoice> recompute_of(const std::string& text);

bool is_interleaved(const std::string& schedule);
/// A pipeline schedule's name in tables of published step times, and its name in a scenario's plan.
struct PublishedSchedule {
  std::string_view name, plan;
  /// Whether published runs of this schedule use optimizer post-validation: the optimizer does not
  /// wait for the global gradient norm.
  bool post_validation = false;
};
const PublishedSchedule* find_published(const std::string& name);

/// Returns why a row of a table of measured step times cannot be predicted, or "" if it can. The
/// text lists the settings that are unsupported, or required but not published. `base` is the
/// model file that the row names, a similar built-in MoE model that supplies the sizes that the row
/// omits, or null.
std::string objections_to(const StepRow& row, const Model* base);

}  // namespace stepcast
