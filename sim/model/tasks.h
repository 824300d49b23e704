// Multi-task training (composition.h): the task of each microbatch, the operators that it runs, and
// its sequence length.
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

/// Returns which task of a multi-task model is trained by microbatch `number` out of `count` (or by
/// that group of replicas, if each group trains one task). Each task gets a contiguous range of
/// numbers in proportion to Task::share. The first task gets the last range, so that a sample's
/// task does not depend on the number of replicas.
std::uint32_t task_of(const Model& model, std::int64_t number, std::int64_t count);

/// Returns the microbatch indices in a random execution order, determined by `seed`. The last
/// microbatch stays last.
std::vector<std::uint32_t> drawn_order(std::uint64_t seed, std::uint32_t microbatches);

/// Returns the sequence length averaged over the model's tasks, weighted by their shares. Tasks
/// that set no length have `seq_len`.
double mean_seq_len(const Model& model, std::int64_t seq_len);

}  // namespace stepcast
