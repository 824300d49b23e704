// The rules that fill the fields which the user has left open in a job without a scenario file.
// Those that also apply to a file are in sim/scenario/draft/rules.h.
#pragma once

#include <cstdint>
#include <optional>

#include "sim/question/question.h"
#include "sim/scenario/stack.h"

namespace stepcast {

/// Adds the defaults to `job`, and a note that lists them as flags. `listed_samples` is the number
/// of entries in the user's list of sample lengths, or 0. It serves as the size of the data set
/// but, unlike --samples, does not select the fine-tuning defaults. Throws Error(kUsage) for flags
/// that contradict each other.
void add_defaults(Draft& job, const Question& question, std::int64_t listed_samples,
                  const Library& library, Notes& notes);

/// Adds the defaults of an RL job without a scenario file. They follow verl's examples.
void add_rl_defaults(Draft& job, const Question& question, const Library& library);

/// These functions load the parts of a job without a file. Their errors name the flag.
Model named_model(const Draft& job, const Library& library);
Topology named_topology(const Draft& job, const Library& library);
/// Loads the stack with the overrides inside it. Returns nothing if those are invalid, which the
/// scenario's reader reports later.
std::optional<Stack> changed_stack(const Draft& job, const Library& library);

/// Returns the number of GPUs, and assumes one node if nothing gives it.
std::int64_t choose_gpus(Draft& job, const Question& question, const Topology& topology);

/// Returns whether the user gives the plan as an object with dp, as `stepcast search` prints it.
/// Such a plan gets no defaults, because an option that it omits is meant to be off.
bool has_complete_plan(const Draft& job);

}  // namespace stepcast
