// Handles training steps that differ because some blocks of ops run only every N steps
// (Block::period). Such a program contains the blocks of all steps, and these functions extract the
// program of a single step.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/program/job.h"

namespace stepcast {

/// Returns whether the op sequence `block`, which may run only periodically, runs in training step
/// `step`, counted from 1.
inline bool runs_in(const Block& block, std::int64_t step) {
  return step % block.period == block.turn && step >= block.first &&
         (block.last == 0 || step <= block.last);
}

/// A class of training steps that run identical ops, in a program whose steps repeat periodically.
struct AlikeSteps {
  std::int64_t first = 1;  ///< number of the first step in the class
  std::int64_t times = 1;  ///< number of steps of the class in one period
};

/// Groups the job's training steps by the set of blocks that they run, and returns the groups
/// ordered by their first step. There is one group if all steps are identical. Initial steps are
/// ignored until every block has become active (Block::first).
std::vector<AlikeSteps> kinds_of_steps(const Job& job);

/// These two functions return the program or the job for training step `step`, by removing the
/// calls of periodic blocks that do not run in that step.
Program program_of_step(Program program, std::int64_t step);
Job job_of_step(Job job, std::int64_t step);
/// Returns the job that runs in training step `step`, by emptying the periodic op sequences
/// (blocks) that this step skips. Unlike job_of_step(), it does not renumber the remaining calls
/// and ops.
Job job_with_blocks_of_step(Job job, std::int64_t step);
/// Returns whether training step `step` executes all of the job's op sequences (blocks), including
/// those that run only periodically.
bool runs_all_blocks(const Job& job, std::int64_t step);

}  // namespace stepcast
