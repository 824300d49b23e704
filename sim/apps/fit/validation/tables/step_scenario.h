// Converts a row of a table of step times into a scenario. Missing values get the defaults below,
// which are the same for every row. Each default that is used is recorded as an assumption.
//
//   micro_batch_size    1. For Megatron-LM's SC21 table, the value that its scripts use for the
//                       model's hidden size.
//   sequence_parallel   On if tp > 1 in an MoE model or a tuned NVIDIA recipe; otherwise off.
//   schedule            1F1B, interleaved if vp > 1.
//   vp (interleaved)    The largest of 4, 3 and 2 that divides the layers per stage. It is 1 if
//                       the microbatch count is not a multiple of pp, which Megatron-LM requires.
//   recompute           Selective with unfused attention, and none with fused attention, whose
//                       backward pass already recomputes the scores. With fused attention and
//                       FSDP, software that can recompute single layers recomputes just enough
//                       to fit in memory.
//   dispatcher          by_node for NeMo software, whose recipes use DeepEP or HybridEP.
//   sharding            With pp > 1, zero2 and zero3 communicate once per step, like zero1.
//   stage balance       Uniform. If num_layers does not divide evenly but num_layers + 2 does,
//                       the embedding and the head each replace a layer on the first and last
//                       stage.
//
// step_scenario.cpp and step_stack.h have the defaults for the model and the software.
#pragma once

#include <string>

#include "sim/apps/fit/validation/tables/row_scenario.h"

namespace stepcast {

/// Converts a row of a table of measured step times into a scenario, or returns the reason to skip
/// the row. A non-empty `stack_name` replaces the row's framework. If the row has no `num_layers`,
/// the architecture comes from the model file that its `model` column names. Throws Error if the
/// row names an invalid file.
RowOutcome to_scenario(const StepRow& cells, RowLibrary& library,
                       const std::string& stack_name = "");

}  // namespace stepcast
