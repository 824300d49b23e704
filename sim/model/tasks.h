// Helpers for multi-task training (composition.h). They determine which task each microbatch
// trains, which operators a task runs, and the average sequence length.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "sim/model/composition.h"

namespace stepcast {

/// Returns the tasks of a multi-task model, or an empty span for any other model.
std::span<const Task> tasks_of(const Model& model);

/// Returns the last subgraph of a multi-task model (`head`), reduced to the operators that `task`
/// needs. The result keeps the weights of all tasks.
OperatorGraph head_of_task(const Task& task, const OperatorGraph& head);

/// Returns the index of the task that microbatch `number` of `count` belongs to. If each group of
/// replicas trains one task, `number` and `count` refer to these groups instead.
///
/// Each task gets a contiguous range of numbers in proportion to Task::share, so that a sample's
/// task does not depend on the number of replicas. The ranges are in reverse task order: task 0
/// gets the highest numbers.
std::uint32_t task_of(const Model& model, std::int64_t number, std::int64_t count);

/// Returns the microbatch indices in a random execution order, determined by `seed`. The last
/// microbatch stays last.
std::vector<std::uint32_t> drawn_order(std::uint64_t seed, std::uint32_t microbatches);

/// Returns the mean sequence length over the model's tasks, weighted by each task's fraction of the
/// microbatches. A task without its own length uses `seq_len`.
double mean_seq_len(const Model& model, std::int64_t seq_len);

}  // namespace stepcast
