// What the tasks of a model (composition.h) make of a step: which microbatch is for which one, what
// it passes through, and how long its texts are.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "sim/model/composition.h"

namespace stepcast {

/// Returns nothing for a model without tasks.
std::span<const Task> tasks_of(const Model& model);

/// Returns the last piece of the model without the operators of other tasks. Its weights are those
/// of all tasks.
OperatorGraph head_of_task(const Task& task, const OperatorGraph& head);

/// Deals out `count` microbatches or sites by the shares, and returns the task of one of them.
/// Tasks have them one after the other, the first task the last ones, so that a sample keeps its
/// task whatever the number of replicas is.
std::uint32_t task_of(const Model& model, std::int64_t number, std::int64_t count);

/// Returns the numbers of the microbatches in the order in which they run. The last one stays last.
std::vector<std::uint32_t> drawn_order(std::uint64_t seed, std::uint32_t microbatches);

/// Returns the tokens of a sequence in the mean over the tasks; `seq_len` is the training's.
double mean_seq_len(const Model& model, std::int64_t seq_len);

}  // namespace stepcast
