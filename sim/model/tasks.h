// Multi-task training (composition.h): the task of each microbatch, the operators that it runs, and
// its sequence length.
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

/// Assigns `count` microbatches or sites to tasks by their shares, and returns the task of
/// `number`. Each task gets a contiguous range, the first task the last one, so that a sample's
/// task does not depend on the number of replicas.
std::uint32_t task_of(const Model& model, std::int64_t number, std::int64_t count);

/// Returns the numbers of the microbatches in the order in which they run. The last one stays last.
std::vector<std::uint32_t> drawn_order(std::uint64_t seed, std::uint32_t microbatches);

/// Returns the average sequence length over the tasks; `seq_len` is the training's.
double mean_seq_len(const Model& model, std::int64_t seq_len);

}  // namespace stepcast
